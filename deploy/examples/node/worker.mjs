#!/usr/bin/env node
// An ordinary amqplib worker, which runs the jobs that ../python/send.py sends. It has no code for Harbinger.
//
//     HARBINGER_WORKER_QUEUES=jobs node --require harbinger-worker/register worker.mjs [AMQP-URI [QUEUE]]
//
// The variable and the flag connect it to the sidecar, if the package harbinger-worker is installed. QUEUE is `jobs` by default.
// SIGTERM stops it after the current job. A lost connection or queue ends it, and its supervisor starts it again.
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import amqp from 'amqplib';

// The work itself: yours goes here. These jobs carry the milliseconds to sleep.
async function handle(body) {
  await sleep(JSON.parse(body).ms);
}

// Creates the application's queue, unless it exists, perhaps with other arguments.
async function declare(connection, queue) {
  const channel = await connection.createChannel();
  channel.on('error', () => {}); // a refusal closes the channel
  try {
    await channel.checkQueue(queue);
    await channel.close();
  } catch {
    const another = await connection.createChannel();
    await another.assertQueue(queue, { durable: true });
    await another.close();
  }
}

async function run(channel, message) {
  try {
    await handle(message.content);
    channel.ack(message);
  } catch (error) {
    console.error(error);
    channel.reject(message, false); // without a dead-letter exchange, RabbitMQ drops the job
  }
}

function fail() {
  console.error(`RabbitMQ has ended the subscription to '${queue}'.`);
  process.exit(1);
}

const [uri = 'amqp://guest:guest@127.0.0.1:5672/%2f', queue = 'jobs'] = process.argv.slice(2);
let isStopping = false;
let currentJob;
const stopped = once(process, 'SIGTERM').then(() => { isStopping = true; });

const connection = await amqp.connect(uri);
await declare(connection, queue);
const channel = await connection.createChannel();
channel.on('close', fail);
await channel.prefetch(1);
await channel.consume(queue, (message) => {
  if (message === null) fail();
  else if (!isStopping) currentJob = run(channel, message); // otherwise RabbitMQ requeues the job when the channel closes
});

await stopped;
await currentJob;
channel.off('close', fail);
await channel.close();
await connection.close();
