// The queues of one live test. The test plays the daemon, by publishing to the work queue and reading the reports.
'use strict';
const assert = require('node:assert/strict');
const { randomUUID } = require('node:crypto');
const { setTimeout: sleep } = require('node:timers/promises');
const amqp = require('amqplib');

const BROKER = `${process.env.HARBINGER_TEST_AMQP}?frameMax=131072`; // RabbitMQ 4.1 and later refuse the default of old amqplibs
const LIMIT_MS = 30000;

async function until(condition) {
  const deadline = performance.now() + LIMIT_MS;
  while (!await condition()) {
    assert.ok(performance.now() < deadline, `timed out: ${condition}`);
    await sleep(10);
  }
}

async function withScene(play) {
  const connection = await amqp.connect(BROKER, { noDelay: true });
  const admin = await connection.createConfirmChannel();
  const [queue, work, other, exchange] = ['jobs', 'work', 'other', 'reports'].map((name) => `${name}.${randomUUID()}`);
  const reports = [];
  for (const name of [queue, work, other, exchange]) await admin.assertQueue(name);
  await admin.assertExchange(exchange, 'fanout', { autoDelete: true });
  await admin.bindQueue(exchange, exchange, '');
  await admin.consume(exchange, (message) => message && reports.push(...JSON.parse(message.content)), { noAck: true });
  try {
    await play({
      admin, queue, work, other, exchange, reports,
      consumers: async (name) => (await admin.checkQueue(name)).consumerCount,
      ready: async (name) => (await admin.checkQueue(name)).messageCount,
      send(name, body) {
        admin.sendToQueue(name, Buffer.from(body), name === work ? { headers: { 'x-harbinger-id': body } } : {});
        return admin.waitForConfirms();
      },
    });
    for (const name of [queue, work, other, exchange]) await admin.deleteQueue(name);
  } finally {
    await connection.close();
  }
}

module.exports = { BROKER, LIMIT_MS, until, withScene };
