// worker.mjs URI QUEUE: a worker with the copied module harbinger.mjs. Its handler does the same as job.py.
import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { consume } from './harbinger.mjs';

async function handle(body) {
  const [[name, seconds]] = JSON.parse(body);
  appendFileSync('started', `${name}\n`);
  while (name.startsWith('gate') && existsSync('closed')) {
    await sleep(20);
  }
  await sleep(1000 * seconds);
}

const [uri, queue] = process.argv.slice(2);
consume(uri, queue, handle);
