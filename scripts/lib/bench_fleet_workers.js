// The workers and the producer of bench_fleet.py:  node bench_fleet_workers.js URI PUBLISHED CONSUMED QUEUES WORKERS
//
// Each worker has a connection of its own, and consumes one of the queues CONSUMED0, CONSUMED1, ... with a prefetch of 1.
// The program prints a line when all of them consume. For each line "COUNT WINDOW MS CONFIRMS" on its input, it then publishes COUNT
// jobs of MS milliseconds to PUBLISHED0, PUBLISHED1, ... in turn, with at most WINDOW of them unfinished, and prints the seconds that
// they took. If CONFIRMS is 1, it asks RabbitMQ for confirms.
'use strict';
const readline = require('node:readline');
const amqp = require('amqplib');

const [uri, published, consumed] = process.argv.slice(2);
const [queues, workers] = process.argv.slice(5).map(Number);
const body = Buffer.alloc(256, 'x');
let onDone = () => {}, jobMs = 0;

async function startWorker(queue) {
  const channel = await (await amqp.connect(uri, { noDelay: true })).createChannel();
  await channel.prefetch(1);
  await channel.consume(queue, (message) => {
    const finish = () => {
      channel.ack(message);
      onDone();
    };
    if (jobMs > 0) setTimeout(finish, jobMs);
    else finish();
  });
}

function run(channel, count, window) {
  let sent = 0, done = 0;
  const send = () => channel.sendToQueue(published + (sent++ % queues), body, { persistent: true, type: 'job' });
  return new Promise((resolve) => {
    onDone = () => {
      if (sent < count) send();
      if (++done === count) resolve();
    };
    while (sent < Math.min(window, count)) send();
  });
}

async function main() {
  for (let number = 0; number < workers; number++) await startWorker(consumed + (number % queues));
  const producer = await amqp.connect(uri, { noDelay: true });
  const channels = [await producer.createChannel(), await producer.createConfirmChannel()];
  console.log('ready');
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [count, window, ms, confirms] = line.split(' ').map(Number);
    jobMs = ms;
    const started = performance.now();
    await run(channels[confirms], count, window);
    console.log((performance.now() - started) / 1000);
  }
  process.exit(0);
}

main();
