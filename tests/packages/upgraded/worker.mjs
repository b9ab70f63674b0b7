// worker.mjs URI QUEUE: a worker that knows nothing of Harbinger. It does the same as pika_worker.py.
import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import amqp from 'amqplib';

async function handle(channel, message) {
  const [[name, seconds]] = JSON.parse(message.content);
  appendFileSync('started', `${name}\n`);
  while (name.startsWith('gate') && existsSync('closed')) {
    await sleep(20);
  }
  await sleep(1000 * seconds);
  if (message.properties.headers.task === 'bad') {
    channel.reject(message, false);
  } else {
    channel.ack(message);
  }
}

const [uri, queue] = process.argv.slice(2);
amqp.connect(uri).then(async (connection) => {
  const channel = await connection.createChannel();
  await channel.prefetch(1);
  await channel.consume(queue, (message) => handle(channel, message));
});
