// What OpenTelemetry's instrumentation of amqplib records in a worker with the package.
'use strict';
const assert = require('node:assert/strict');
const { execFile } = require('node:child_process');
const path = require('node:path');
const { test } = require('node:test');
const { BROKER, LIMIT_MS, until, withScene } = require('./scene.cjs');

const PACKAGE = path.join(__dirname, '../../../deploy/clients/node/register.js');
const AGENT = path.join(__dirname, 'tracing-agent.cjs');

// It acks the first job only once the second has arrived, so the package holds that one. It ends when its stdin does.
const WORKER = `require('amqplib').connect(process.env.BROKER).then(async (connection) => {
  const channel = await connection.createChannel();
  let deliveries = 0;
  const bothArrived = new Promise((resolve) => channel.on('delivery', () => ++deliveries === 2 && resolve()));
  await channel.prefetch(1);
  await channel.consume(process.env.QUEUE, async (message) => {
    await bothArrived;
    channel.sendToQueue(process.env.RESULTS, message.content);
    channel.ack(message);
  });
  process.stdin.resume().on('end', () => channel.close().then(() => connection.close()));
});`;

for (const [order, modules] of Object.entries({ before: [AGENT, PACKAGE], after: [PACKAGE, AGENT] })) {
  test(`an agent that is loaded ${order} the package sees only the application's messages`, (context) => withScene(async (s) => {
    const env = {
      BROKER, QUEUE: s.queue, RESULTS: s.other, NODE_PATH: process.env.NODE_PATH,
      HARBINGER_WORKER_QUEUES: `${s.queue}=${s.work}`, HARBINGER_WORKER_REPORTS: s.exchange,
    };
    await s.send(s.queue, 'first');
    await s.send(s.work, 'held');
    let worker;
    const ended = new Promise((resolve) => {
      const args = [...modules.map((file) => `--require=${file}`), '--eval', WORKER];
      worker = execFile(process.execPath, args, { env, timeout: LIMIT_MS }, (...results) => resolve(results));
    });
    context.after(() => worker.kill());
    await until(async () => s.reports.length > 0 && await s.ready(s.other) === 2);
    worker.stdin.end();
    const [error, stdout, stderr] = await ended;
    assert.deepEqual([error, stderr], [null, '']);
    const spans = JSON.parse(stdout);
    const job = [{ kind: 'PRODUCER', routingKey: s.other }, { kind: 'CONSUMER', routingKey: s.queue }];
    assert.deepEqual(spans.map(({ kind, routingKey }) => ({ kind, routingKey })), [...job, ...job]);
    for (const [result, consumer] of [spans.slice(0, 2), spans.slice(2)]) {
      assert.ok(consumer.name.includes(s.queue), consumer.name);
      assert.deepEqual([consumer.parent, result.parent], [undefined, consumer.id]);
    }
  }));
}
