// The amqplib counterpart of worker.py.
import {createInterface} from 'node:readline';
import amqp from 'amqplib';

async function main() {
  const input = createInterface({input: process.stdin})[Symbol.asyncIterator]();
  const connection = await amqp.connect(process.env.URL);
  const channel = await connection.createChannel();
  await channel.assertQueue('jobs', {durable: true});
  await channel.prefetch(1);
  await channel.consume('jobs', async (message) => {
    process.stdout.write(`${message.properties.type}\n`);
    await input.next();
    channel.ack(message);
  });
}

main();
