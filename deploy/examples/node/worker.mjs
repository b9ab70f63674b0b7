#!/usr/bin/env node
// An amqplib worker for Harbinger's sidecar.
//
//     worker.mjs [AMQP-URI [QUEUE [WORK-QUEUE]]]
//
// It needs harbinger.mjs in the same folder. SIGTERM stops it after the current job.
import { setTimeout as sleep } from 'node:timers/promises';
import { consume } from './harbinger.mjs';

// The work itself: yours goes here. These jobs carry the milliseconds to sleep.
async function handle(body) {
  await sleep(JSON.parse(body).ms);
}

const [uri = 'amqp://guest:guest@127.0.0.1:5672/%2f', queue = 'harbinger.intake', work] = process.argv.slice(2);
await consume(uri, queue, handle, { work });
