// What is particular to amqplib in the short role. Deleting the short queue is the quickest way out of that role.
'use strict';
const assert = require('node:assert/strict');
const { execFile } = require('node:child_process');
const { once } = require('node:events');
const { test } = require('node:test');
const { promisify } = require('node:util');
const { instrument } = require('../../../deploy/clients/node');
const { BROKER, LIMIT_MS, until, withScene } = require('./scene.cjs');

/** The marker is open. */
function scenario(name, play) {
  test(name, { timeout: 2 * LIMIT_MS }, (context) => withScene(async (s) => {
    const [short, marker] = [`${s.work}.only-short`, `${s.work}.only-short.open`];
    instrument({ queues: [`${s.queue}=${s.work}`], reports: 'amq.fanout', only: 'short' });
    for (const queue of [short, marker]) await s.admin.assertQueue(queue);
    await s.admin.consume(marker, () => {});
    const got = [];
    await play({
      ...s, short, got,
      collect: (message) => got.push(message),
      bodies: () => got.map((message) => message && String(message.content)),
      untilShort: () => until(async () => await s.consumers(short) === 1 && await s.consumers(s.queue) + await s.consumers(s.work) === 0),
    }, context);
    for (const queue of [short, marker]) await s.admin.deleteQueue(queue);
  }));
}

for (const library of ['amqplib-0.8', 'amqplib-0.10', 'amqplib']) {
  scenario(`${library}: the callback API keeps its consumer through both changes of role`, async (s, context) => {
    const connection = await promisify(require(`${library}/callback_api`).connect)(BROKER, { noDelay: true });
    context.after(() => { connection.close(); });
    const channel = await promisify((done) => connection.createChannel(done))();
    const [confirmations, cancels] = [[], []];
    channel.on('cancel', ({ consumerTag }) => cancels.push(consumerTag));
    channel.consume(s.queue, s.collect, {}, (error, ok) => confirmations.push(error ?? ok.consumerTag));
    await s.untilShort();
    await s.send(s.short, 'short');
    await until(() => s.got.length === 1);
    await s.admin.deleteQueue(s.short);
    await s.send(s.queue, 'long');
    await until(() => s.got.length === 2);
    const [tag] = confirmations;
    assert.deepEqual([confirmations, s.got.map(({ fields }) => fields.consumerTag), cancels.includes(tag)], [[tag], [tag, tag], false]);
    await promisify((done) => channel.cancel(tag, done))();
    assert.deepEqual([await s.consumers(s.queue), await s.consumers(s.work)], [0, 0]);
  });
}

scenario('amqp-connection-manager, which NestJS uses, reconnects into the short role and cancels in it', async (s, context) => {
  const manager = require('amqp-connection-manager').connect([BROKER], { reconnectTimeInSeconds: 0.01 });
  context.after(() => manager.close());
  let cancel;
  const wrapper = manager.createChannel({
    async setup(channel) { // as in NestJS, which consumes on amqplib's own channel
      const { consumerTag } = await channel.consume(s.queue, s.collect);
      cancel = () => channel.cancel(consumerTag);
    },
  });
  await s.untilShort();
  await s.send(s.work, 'long');
  manager.reconnect();
  await once(wrapper, 'connect');
  await s.send(s.short, 'short');
  await until(() => s.got.length > 0);
  await s.untilShort();
  await cancel();
  assert.deepEqual([s.bodies(), await s.consumers(s.short), await s.ready(s.work)], [['short'], 0, 1]);
});

scenario('a process exits by itself once it has closed its connection in the short role', async (s) => {
  await s.send(s.short, 'short');
  const worker = `require('amqplib').connect(process.env.BROKER).then(async (connection) => {
    const channel = await connection.createChannel();
    await channel.consume(process.env.QUEUE, (message) => {
      console.log(String(message.content));
      connection.close();
    });
  });`;
  const settings = { HARBINGER_WORKER_QUEUES: `${s.queue}=${s.work}`, HARBINGER_WORKER_REPORTS: s.exchange };
  const env = { BROKER, QUEUE: s.queue, NODE_PATH: process.env.NODE_PATH, HARBINGER_WORKER_ONLY: 'short', ...settings };
  const args = ['--require', require.resolve('../../../deploy/clients/node/register.js'), '--eval', worker];
  assert.deepEqual(await promisify(execFile)(process.execPath, args, { env, timeout: LIMIT_MS }), { stdout: 'short\n', stderr: '' });
});
