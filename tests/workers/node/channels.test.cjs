// The calls that are particular to amqplib, with three versions of it in one process.
'use strict';
const assert = require('node:assert/strict');
const { AsyncLocalStorage } = require('node:async_hooks');
const { once } = require('node:events');
const { test } = require('node:test');
const { promisify } = require('node:util');
const { instrument } = require('../../../deploy/clients/node');
const { BROKER, LIMIT_MS, until, withScene } = require('./scene.cjs');

function scenario(name, play, options) {
  test(name, { timeout: 2 * LIMIT_MS }, (context) => withScene((scene) => {
    instrument({ queues: [`${scene.queue}=${scene.work}`], reports: scene.exchange, ...options });
    return play(scene, context);
  }));
}

/** The worker has a confirm channel, and its handler only collects the messages in `got`. */
function workerScenario(name, play, options) {
  for (const library of ['amqplib-0.8', 'amqplib-0.10', 'amqplib']) {
    scenario(`${library}: ${name}`, async (scene, context) => {
      const connection = await require(library).connect(BROKER, { noDelay: true });
      const [channel, got] = [await connection.createConfirmChannel(), []];
      const bodies = () => got.map((message) => message && String(message.content));
      try {
        await play({ ...scene, library, connection, channel, got, bodies, collect: (message) => got.push(message) }, context);
      } finally {
        await connection.close();
      }
    }, options);
  }
}

/** Leaves the worker with the job 'first', while the package holds 'held' back. */
async function holdOneBack({ channel, queue, work, send, collect }, handler = collect) {
  let deliveries = 0;
  channel.on('delivery', () => deliveries++);
  await channel.prefetch(1);
  await channel.consume(queue, handler, { consumerTag: 'mine' });
  await send(queue, 'first');
  await until(() => deliveries === 1);
  await send(work, 'held');
  await until(() => deliveries === 2);
}

for (const [name, settle] of Object.entries({
  ackAll: (channel) => channel.ackAll(),
  nackAll: (channel) => channel.nackAll(false),
  'a multiple ack': (channel, last) => channel.ack(last, true),
})) {
  workerScenario(`${name} covers a polled message, but not a held job`, async (s) => {
    await holdOneBack(s);
    await s.send(s.other, 'polled');
    settle(s.channel, await s.channel.get(s.other));
    assert.deepEqual(s.bodies(), ['first']);
    await until(() => s.got.length === 2);
    await s.channel.close();
    await until(async () => await s.ready(s.work) === 1);
    assert.deepEqual([await s.ready(s.queue), await s.ready(s.other)], [0, 0]);
  });
}

workerScenario('a second ack of a polled message closes the channel, and spares the held job whose tag it had', async (s) => {
  await holdOneBack(s);
  await s.send(s.other, 'polled');
  const polled = await s.channel.get(s.other);
  assert.equal(polled.fields.deliveryTag, 2);
  s.channel.ack(polled);
  s.channel.ack(polled);
  const [error] = await once(s.channel, 'error');
  assert.equal(error.code, 406);
  await until(async () => await s.ready(s.work) === 1);
  assert.equal(await s.ready(s.other), 0);
});

workerScenario('a held job does not inherit the context of the job that makes room for it', async (s) => {
  const [storage, stores] = [new AsyncLocalStorage(), []];
  await holdOneBack(s, (message) => {
    stores.push(storage.getStore());
    s.collect(message);
  });
  storage.run('first', () => s.channel.ack(s.got[0]));
  await until(() => s.got.length === 2);
  assert.deepEqual(stores, [undefined, undefined]);
});

workerScenario('recover delivers each job once more', async (s) => {
  await holdOneBack(s);
  await s.channel.recover();
  for (const index of [1, 2]) {
    await until(() => s.got[index]);
    assert.equal(s.got.length, index + 1);
    s.channel.ack(s.got[index]);
  }
  await s.channel.checkQueue(s.queue);
  assert.deepEqual(s.bodies().sort(), ['first', 'first', 'held']);
});

workerScenario('an ack right after a cancel brings no other job', async (s) => {
  await holdOneBack(s);
  await Promise.all([s.channel.cancel('mine'), s.channel.ack(s.got[0]), s.channel.cancel('mine')]);
  await until(async () => await s.ready(s.work) === 1);
  assert.deepEqual([s.bodies(), await s.consumers(s.work)], [['first'], 0]);
});

workerScenario('a tag can be cancelled and reused without waiting', async (s) => {
  const consume = () => s.channel.consume(s.queue, s.collect, { consumerTag: 'mine' });
  await Promise.all([consume(), s.channel.cancel('mine'), consume()]);
  await s.send(s.work, 'job');
  await until(() => s.got.length === 1);
  assert.deepEqual([s.got[0].fields.consumerTag, await s.consumers(s.work)], ['mine', 1]);
});

workerScenario('a deleted intake ends the twin and requeues the held job', async (s) => {
  await holdOneBack(s);
  await s.admin.deleteQueue(s.queue);
  await until(async () => await s.ready(s.work) === 1);
  assert.deepEqual([s.bodies(), await s.consumers(s.work)], [['first', null], 0]);
});

workerScenario('the deletion of a quorum work queue leaves the connection open', async (s, context) => {
  const warn = context.mock.method(console, 'warn', () => {});
  const errors = [];
  s.connection.on('error', (error) => errors.push(error));
  await s.admin.deleteQueue(s.work);
  await s.admin.assertQueue(s.work, { arguments: { 'x-queue-type': 'quorum' } });
  await s.channel.consume(s.queue, s.collect);
  await until(() => s.consumers(s.work));
  await s.admin.deleteQueue(s.work);
  await until(() => warn.mock.callCount() + errors.length > 0);
  assert.deepEqual([errors, await s.consumers(s.queue)], [[], 1]);
});

workerScenario('a handler that throws on a held job closes the channel, as on any other', async (s) => {
  await holdOneBack(s, (message) => {
    if (s.collect(message) === 2) throw new Error('no database');
  });
  s.channel.ack(s.got[0]);
  const [error] = await once(s.channel, 'error');
  assert.deepEqual([error.message, error.code], ['no database', 541]);
  await until(async () => await s.ready(s.work) === 1);
});

workerScenario("the limit spares the channel's other consumers", async (s) => {
  await s.channel.consume(s.queue, s.collect);
  await s.channel.consume(s.other, s.collect);
  for (const name of [s.work, s.work, s.other, s.other]) await s.send(name, 'job');
  await until(() => s.got.length === 3);
  assert.deepEqual([await s.ready(s.work), await s.ready(s.other)], [1, 0]);
}, { prefetch: 1 });

workerScenario('a later global prefetch ends the twin, with one warning', async (s, context) => {
  const warn = context.mock.method(console, 'warn', () => {});
  await s.channel.consume(s.queue, s.collect);
  await until(() => s.consumers(s.work));
  await s.channel.prefetch(1, true);
  assert.deepEqual([await s.consumers(s.queue), await s.consumers(s.work), warn.mock.callCount()], [1, 0, 1]);
});

workerScenario('closing the connection keeps the acks that wait for a new twin', async (s) => {
  const connection = await require(s.library).connect(BROKER, { noDelay: true });
  const channel = await connection.createChannel();
  const { BasicConsumeOk } = require(`${process.env.NODE_PATH}/${s.library}/lib/defs.js`);
  const { accept } = connection.connection;
  let [subscriptions, acks] = [0, 0];
  connection.connection.accept = function (frame) { // the answer for the second twin never arrives
    if (frame.id !== BasicConsumeOk || ++subscriptions < 3) accept.call(this, frame);
  };
  try {
    await channel.prefetch(50);
    await channel.consume(s.queue, async (message) => {
      await new Promise(setImmediate);
      channel.ack(message);
      acks++;
    });
    await s.send(s.work, 'shows that jobs can overlap');
    await until(() => subscriptions === 3);
    for (let i = 0; i < 3; i++) await s.send(s.queue, 'its ack waits');
    await until(() => acks === 4);
  } finally {
    await connection.close();
  }
  await until(async () => await s.consumers(s.queue) === 0);
  assert.equal(await s.ready(s.queue), 0);
}, { prefetch: 'auto' });

workerScenario('the callback API gets jobs and reports them', async (s) => {
  const connection = await promisify(require(`${s.library}/callback_api`).connect)(BROKER);
  try {
    const channel = await promisify((done) => connection.createConfirmChannel(done))();
    channel.prefetch(1);
    channel.consume(s.queue, (message) => channel.sendToQueue(s.other, message.content, {}, () => channel.ack(message)));
    await s.send(s.work, 'job');
    await until(() => s.reports.length > 0);
    assert.deepEqual([s.reports[0].id, s.reports[0].outcome, await s.ready(s.other)], ['job', 'ok', 1]);
  } finally {
    connection.close();
  }
});

scenario('the twin follows amqp-connection-manager through a reconnect', async (s, context) => {
  const manager = require('amqp-connection-manager').connect([BROKER], { reconnectTimeInSeconds: 0.01 });
  context.after(() => manager.close());
  const channel = manager.createChannel();
  await channel.consume(s.queue, (message) => channel.ack(message), { prefetch: 1 });
  await until(() => s.consumers(s.work));
  manager.reconnect();
  await once(channel, 'connect');
  await s.send(s.work, 'job');
  await until(() => s.reports.length > 0);
  assert.equal(await s.consumers(s.work), 1);
  await manager.close();
});
