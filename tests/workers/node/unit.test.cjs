// The parts of the package that need no broker.
'use strict';
const assert = require('node:assert/strict');
const { EventEmitter } = require('node:events');
const { test } = require('node:test');
const timers = require('node:timers/promises');
const { Ledger } = require('../../../deploy/clients/node/lib/ledger.js');
const { Pace, Trip } = require('../../../deploy/clients/node/lib/pace.js');
const { ChannelTap } = require('../../../deploy/clients/node/lib/tap.js');
const { Reporter } = require('../../../deploy/clients/node/lib/reporter.js');
const { restoreForwarded, restoreReturned } = require('../../../deploy/clients/node/lib/restore.js');
const { parseSettings } = require('../../../deploy/clients/node/lib/settings.js');
const { Status } = require('../../../deploy/clients/node/lib/status.js');

const nextTurn = timers.setImmediate;

const ROUTE = { queue: 'jobs', work: 'work' };

/** Returns a function that picks from an array, with Park and Miller's generator. */
function picker(seed) {
  return (choices) => {
    seed = seed * 48271 % 2147483647;
    return choices[seed % choices.length];
  };
}

/** Jobs 1 to `count` have arrived at time 0. */
function ledgerWith(count, prefetch = 0) {
  const ledger = new Ledger();
  const window = ledger.openWindow(prefetch);
  for (let tag = 1; tag <= count; tag++) {
    ledger.hold(window, { tag, id: `id${tag}` });
    ledger.release(0);
  }
  return { ledger, window, ack: (deliveryTag, now = 0, multiple = false) => ledger.settle({ deliveryTag, multiple }, 'ok', now) };
}

test('settings are trimmed, and an empty variable is unset', () => {
  assert.deepEqual(parseSettings({}, { HARBINGER_WORKER_QUEUES: ' a,, b = c ,a', HARBINGER_WORKER_PREFETCH: '' }),
    { workQueues: new Map([['a', 'harbinger.work.a'], ['b', 'c']]), prefetch: 0, reports: 'harbinger.reports', only: undefined });
});

test('an option overrides its variable', () => {
  const environment = { HARBINGER_WORKER_QUEUES: '=', HARBINGER_WORKER_PREFETCH: 'x', HARBINGER_WORKER_REPORTS: 'other' };
  environment.HARBINGER_WORKER_ONLY = 'x';
  assert.deepEqual(parseSettings({ queues: ['a=b'], prefetch: 65535, reports: 'r', only: 'short' }, environment),
    { workQueues: new Map([['a', 'b']]), prefetch: 65535, reports: 'r', only: 'short' });
});

test('an error names the variable and the value', () => {
  const invalid = {
    HARBINGER_WORKER_QUEUES: ['a=', '=b', 'a=b,a=c', 'a=c,b=c', 'a=b,b', 'a=a', `${'é'.repeat(128)}=b`, 'q'.repeat(250)],
    HARBINGER_WORKER_PREFETCH: ['0', '-1', '65536', '1.5', '1e2', '0x10', 'many'],
    HARBINGER_WORKER_REPORTS: ['r'.repeat(256)],
    HARBINGER_WORKER_ONLY: ['long', 'Short', '1'],
  };
  for (const [variable, values] of Object.entries(invalid)) {
    for (const value of values) {
      assert.throws(() => parseSettings({}, { [variable]: value }), ({ message }) => message.includes(variable) && message.includes(value));
    }
  }
  for (const options of [null, 'jobs', ['jobs'], { queue: 'jobs' }, { queues: [1] }, { prefetch: 0 }, { reports: 1 }, { only: true }]) {
    assert.throws(() => parseSettings(options, {}), /harbinger-worker: /);
  }
});

test('a random list of queues is refused, or has only distinct names', () => {
  const pick = picker(1);
  for (let round = 0; round < 3000; round++) {
    const queues = Array.from({ length: round % 10 }, () => pick([...'ab=, \né'])).join('');
    let names = [];
    try {
      names = [...parseSettings({ queues }, {}).workQueues].flat();
    } catch (error) {
      assert.match(error.message, /HARBINGER_WORKER_QUEUES/);
    }
    assert.equal(new Set(names.filter((name) => name.trim())).size, names.length, queues);
  }
});

test("a returned job gets the producer's priority, unless it was given a new one", () => {
  for (const [priority, expected] of [[5, 1], [9, 9]]) {
    const properties = { priority, headers: { 'x-harbinger-priority': '1/5' } };
    restoreReturned({ fields: {}, properties }, ROUTE);
    assert.equal(properties.priority, expected);
  }
});

test('deaths in both queues are added up', () => {
  const death = (queue, count, reason = 'rejected') => ({ queue, count, reason });
  const headers = { 'x-death': [death('retry', 5), death('work', 2), death('jobs', 3), death('work', 1, 'expired')] };
  restoreReturned({ fields: {}, properties: { headers } }, ROUTE);
  assert.deepEqual(headers['x-death'], [death('retry', 5), death('jobs', 5), death('jobs', 1, 'expired')]);
});

test('random headers yield a well-formed message', () => {
  const pick = picker(2);
  const values = [undefined, null, 7, '', '3/4', '999/1', 'x'.repeat(2000), Buffer.from('1/2'), {}, [null, 1, { queue: 'work' }]];
  const names = ['x-death', ...['id', 'exchange', 'routing-key', 'priority', 'user-id', 'cc'].map((name) => `x-harbinger-${name}`)];
  for (let round = 0; round < 2000; round++) {
    const fields = { exchange: pick(['', 'harbinger.to.work', 'harbinger.back.jobs']) };
    const properties = { headers: Object.fromEntries(names.map((name) => [name, structuredClone(pick(values))])) };
    assert.ok([undefined, '3/4', '999/1'].includes(restoreForwarded({ fields, properties }, ROUTE)));
    assert.ok([undefined, 3].includes(properties.priority));
    assert.ok([fields.exchange, fields.routingKey, properties.userId ?? ''].every((value) => typeof value === 'string'));
  }
});

test('a duration excludes the wait behind older jobs', () => {
  const { ack } = ledgerWith(3);
  assert.deepEqual([ack(1, 400), ack(2, 410), ack(3, 810)].map(({ report }) => report.durationMs), [400, 10, 400]);
});

test('an ack that overtakes adds a slot', () => {
  const { ack } = ledgerWith(3);
  assert.deepEqual([ack(2, 10), ack(1, 400), ack(3, 410)].map(({ report }) => report.durationMs), [10, 400, 400]);
});

test('an ack for several jobs gives no report, and a nack gives an error', () => {
  const { ledger, ack } = ledgerWith(3);
  assert.deepEqual(ack(2, 10, true), { singles: undefined, report: undefined });
  assert.deepEqual(ledger.settle({ deliveryTag: 3 }, 'error', 15).report, { id: 'id3', durationMs: 5, outcome: 'error', endedAt: 15 });
});

test('an ack during a cancel releases nothing', () => {
  const { ledger, window, ack } = ledgerWith(2, 1);
  ledger.drainWindow(window);
  ack(1);
  assert.equal(ledger.release(0), undefined);
  assert.deepEqual([ledger.closeWindow(window), ledger.closeWindow(window)], [[2], []]);
});

test('what a recover requeues is neither released nor requeued again', () => {
  const { ledger, window, ack } = ledgerWith(2, 1);
  ack(1);
  ledger.beginRecover();
  assert.deepEqual([ledger.release(0), ledger.closeWindow(window)], [undefined, []]);
});

test('a large prefetch crowds a sequential worker, but not a concurrent one', () => {
  const [sequential, concurrent] = [ledgerWith(100), ledgerWith(100)];
  concurrent.ack(100);
  for (let tag = 1; tag < 100; tag++) [sequential, concurrent].forEach(({ ack }) => ack(tag));
  assert.deepEqual([sequential.ledger.isCrowded, concurrent.ledger.isCrowded], [true, false]);
});

test('deliveries have their own tags again once the held ones have gone', () => {
  const recover = (ledger) => [ledger.beginRecover(), ledger.endRecover()];
  for (const end of [(ledger, window) => ledger.closeWindow(window), recover]) {
    const { ledger, window } = ledgerWith(3, 1);
    assert.equal(ledger.pass(4, 0), 2);
    end(ledger, window);
    assert.equal(ledger.pass(5, 0), 5);
  }
});

test('in random histories, windows hold, tags rise and RabbitMQ settles exactly what the application means', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const [pick, ledger] = [picker(seed), new Ledger()];
    const windows = [ledger.openWindow(1), ledger.openWindow(3)];
    const unacked = new Map(); // RabbitMQ's view: the window of each tag
    let received = [];
    const shown = new Map(); // the application's tags, by RabbitMQ's
    const receive = (tag, shownTag) => {
      assert.ok(shownTag > Math.max(...shown.values()), `seed ${seed}`);
      shown.set(tag, shownTag);
      received.push(tag);
    };
    for (let step = 1; step <= 200; step++) {
      if (received.length === 0 || pick([true, true, false])) {
        const window = pick([...windows, undefined]);
        unacked.set(step, window);
        if (window) ledger.hold(window, { tag: step, id: 'id' });
        else receive(step, ledger.pass(step, step));
      } else {
        const named = pick([0, ...received]);
        const deliveryTag = named && shown.get(named);
        const multiple = deliveryTag === 0 || pick([true, false]);
        const meant = multiple ? received.slice(0, received.indexOf(named) + 1 || Infinity) : [named];
        const { singles } = ledger.settle({ deliveryTag, multiple }, pick(['ok', 'error']), step);
        const settled = singles ?? [...unacked.keys()].filter((tag) => (multiple ? tag <= (deliveryTag || Infinity) : tag === deliveryTag));
        assert.deepEqual([...settled].sort(), [...meant].sort(), `seed ${seed}`);
        settled.forEach((tag) => unacked.delete(tag));
        received = received.filter((tag) => unacked.has(tag));
      }
      while (ledger.canRelease) {
        const { delivery, shownTag } = ledger.release(step);
        receive(delivery.tag, shownTag);
      }
      for (const window of windows) {
        const count = (tags) => [...tags].filter((tag) => unacked.get(tag) === window).length;
        assert.equal(count(received), Math.min(window.size, count(unacked.keys())), `seed ${seed}`);
      }
    }
  }
});

test('the reporter keeps 10,000 reports, and sends batches that the daemon accepts', async () => {
  const bodies = [];
  const channel = Object.assign(new EventEmitter(), { publish: (exchange, key, body) => bodies.push(body) > 0, close: async () => {} });
  const reporter = new Reporter(Object.assign(new EventEmitter(), { openChannel: async () => channel }), 'reports');
  for (let count = 0; count < 10500; count++) reporter.add({ id: '"'.repeat(1024), durationMs: 1, outcome: 'ok', endedAt: 0 });
  await reporter.close();
  assert.equal(bodies.flatMap((body) => JSON.parse(body)).length, 10000);
  assert.ok(bodies.every((body) => body.length <= 256 * 1024));
});

test("a queue's slots keep to its prefetch, and outlast a cancel", () => {
  const ledger = new Ledger();
  const [narrow, wide] = [ledger.openWindow(1, 'narrow'), ledger.openWindow(0, 'wide')];
  const usages = () => ledger.usages().map(({ queue, slots, jobs }) => [queue, slots, jobs.map(({ since }) => since)]);
  ledger.pass(1, 0);
  [narrow, wide, wide, wide].forEach((window, index) => {
    ledger.hold(window, { tag: index + 2 });
    ledger.release(0);
  });
  ledger.settle({ deliveryTag: 3 }, 'ok', 7);
  assert.deepEqual(usages(), [['narrow', 1, [0]], ['wide', 3, [7]]]);
  ledger.settle({ deliveryTag: 2 }, 'ok', 8);
  [narrow, wide].forEach((window) => ledger.closeWindow(window));
  assert.deepEqual(usages(), [['wide', 2, [7, 8]]]);
});

const usage = (queue, ...jobs) => (
  { queue, twins: 1, slots: 3, prefetch: 40000, jobs: jobs.map(([id, since]) => ({ id, since, messageId: 'é'.repeat(65) })) });

test('a status adds up channels, and lists the longest jobs that fit', () => {
  const encode = (usages) => new Status('w').take(usages, 10000);
  const text = encode([usage('q', ['young', 9500], [undefined, 0], ['b', 9000]), usage('q', ['é'.repeat(2000), 0], ['"', 2000])]);
  const running = [{ id: '"', running_ms: 8000 }, { id: 'b', running_ms: 1000 }];
  assert.deepEqual(JSON.parse(text).queues, [{ queue: 'q', consumers: 2, slots: 6, prefetch: 65535, busy: 5, running }]);
  assert.equal(encode(Array(40).fill(usage('q', ['a', 0]))).match(/running_ms/g).length, 32);
  const size = Buffer.byteLength(encode(Array.from({ length: 200 }, (_, i) => usage(`ééé${i}`, ['a', 0]))));
  assert.ok(size > 3000 && size < 3500, `${size} bytes`);
});

test('a status is sent on a change, then repeated, and withdrawn once', () => {
  const status = new Status('w');
  const channels = [0, 1, 2, 2, 2, 2, 2, 0, 0, 0, 0, 0, 0];
  assert.deepEqual([...channels.keys()].filter((i) => status.take(Array(channels[i]).fill(usage('q', [])), 1000 * i)), [1, 2, 6, 7]);
});

test('a worker for short jobs never rests, and is short only while all its twins are', () => {
  const status = new Status('w', 'short');
  const take = (now, ...counts) => JSON.parse(status.take(counts.map((shortTwins) => ({ ...usage('q'), shortTwins })), now));
  for (const [now, counts, isShort] of [[0, [1, 0], undefined], [1000, [1, 1], true], [60000, [1, 1], true]]) {
    const { rests, queues: [entry] } = take(now, ...counts);
    assert.deepEqual([rests, entry.only, entry.is_short, status.isActive(now)], [undefined, 'short', isShort, true]);
  }
  assert.deepEqual([take(61000).queues, status.isActive(61000)], [[], false]);
});

test('a worker rests from its start, and ten seconds after a job', () => {
  const [status, resting, active] = [new Status('w'), [], []];
  for (let second = 0; second < 100; second++) {
    if (second === 50) status.noteJob(1000 * second);
    if (second === 90) status.renew();
    const text = status.take([second === 20 ? usage('q', []) : usage('q')], 1000 * second);
    if (text) (JSON.parse(text).rests ? resting : active).push(second);
  }
  assert.deepEqual([resting, active], [[0, 30, 60, 90], [20, 21, 25, 29, 50, 54, 58]]);
});

test('a refused status is tried ever more rarely', () => {
  const [status, attempts] = [new Status('w'), []];
  for (let now = 0; now < 2000000; now += 1000) {
    if (!status.mayRetry(now) || !status.take([usage('q')], now)) continue;
    attempts.push(now / 1000);
    status.backOff(now);
  }
  assert.deepEqual(attempts, [0, 5, 25, 105, 425, 1025, 1625]);
});

function limitAfter(pace, second, trip, count, ms) {
  for (let i = 0; i < count; i++) pace.noteJob(ms);
  pace.update(trip, 1000 * second);
  return pace.limit;
}

test('the pace starts narrow, widens at once and narrows slowly', () => {
  const pace = new Pace();
  for (const step of [[0, 5, 15, 1, 2], [0, 5, 1, 9000, 1], [1, 5, 256, 260, 1], [2, 5, 256, 240, 2], [3, 5, 256, 2, 4],
    [4, 200, 256, 100, 4], [5, 200, 256, 20, 16], [9, 5, 256, 400, 16], [10, 5, 256, 300, 2], [11, 5, 256, 330, 1],
    [12, 5, 256, 0, 2 ** 15]]) {
    assert.equal(limitAfter(pace, ...step), step.at(-1), `after ${step}`);
  }
});

test('concurrency restores the prefetch for good, and a repeated failure for a minute', () => {
  for (const [isRedelivered, requeue, limits] of [[true, true, [0, 1]], [false, true, [1, 1]], [true, false, [1, 1]]]) {
    const ledger = new Ledger();
    const window = Object.assign(ledger.openWindow(8), { pace: new Pace() });
    ledger.hold(window, { tag: 1, isRedelivered });
    ledger.release(0);
    ledger.settle({ deliveryTag: 1, requeue }, 'error', 0);
    assert.deepEqual([59, 60].map((second) => limitAfter(window.pace, second, 1, 16, 300)), limits);
    assert.equal(ledger.usages()[0].prefetch, 1);
    window.pace.isConcurrent = true;
    assert.deepEqual([limitAfter(window.pace, 1000, 1, 256, 300), ledger.usages()[0].prefetch], [0, 8]);
  }
});

test('the trip rises with three slow calls, unless jobs have delayed them', () => {
  const trip = new Trip();
  const call = (now, ms, delivery) => {
    assert.ok(trip.isDue(now));
    trip.begin(now);
    assert.ok(!trip.isDue(now + 9000));
    if (delivery !== undefined) trip.noteDelivery(now + delivery);
    trip.end(now + ms);
    return trip.ms;
  };
  assert.deepEqual([call(0, 1), trip.isDue(900)], [1.5, false]);
  assert.deepEqual([1000, 2000, 3000].map((now) => call(now, 200, 0.0625)), [1.5, 1.5, 1.5]);
  assert.deepEqual([call(4000, 200), call(4200, 200), call(4400, 200, 50), trip.isDue(4600)], [1.5, 1.5, 200.5, false]);
  assert.deepEqual([call(6000, 200, 0), call(7000, 1)], [200.5, 1.5]);
});

const redelivery = (tag, arrivedAt = 0) => ({
  tag, consumer: 'twin', isRedelivered: true,
  candidate: { tag, consumer: 'twin', place: { instance: 'a', sequence: 5, priority: 8 }, arrivedAt, isCounted: false },
});

test('jobs that are set aside are bounded, and no ack reaches them', () => {
  const ledger = new Ledger();
  const window = ledger.openWindow(2);
  const settle = (tag, requeue) => {
    ledger.hold(window, redelivery(tag));
    ledger.release(0);
    return ledger.settle({ deliveryTag: tag, multiple: true, requeue }, requeue ? 'error' : 'ok', 0).singles;
  };
  for (let tag = 1; tag <= 256; tag++) assert.deepEqual([settle(tag, true), ledger.isBlocked(window, 'twin')], [[], tag > 1]);
  assert.deepEqual([settle(1000, true), settle(1001, false)], [[1000], [1001]]);
  assert.deepEqual(ledger.settle({ deliveryTag: 1 }, 'ok', 0).singles, [Number.MAX_SAFE_INTEGER]);
});

test('a job that goes aside unseen takes no place, and no ack reaches it', () => {
  const ledger = new Ledger();
  const window = ledger.openWindow(1);
  ledger.hold(window, redelivery(1));
  ledger.release(0);
  ledger.settle({ deliveryTag: 1, requeue: true }, 'error', 10000);
  ledger.hold(window, redelivery(2, 10000));
  ledger.hold(window, { tag: 3 });
  assert.equal(ledger.release(10000).shownTag, 3);
  assert.deepEqual([2, 3].map((deliveryTag) => ledger.settle({ deliveryTag, multiple: true }, 'ok', 11000).singles),
    [[Number.MAX_SAFE_INTEGER], [3]]);
  assert.deepEqual(window.aside.takeAll(), [1, 2]);
});

test("the application's request does not overtake an ack that waits for a new twin", async () => {
  const [sent, received] = [[], []];
  const session = {
    settings: { prefetch: 'auto', workQueues: new Map([['jobs', 'work']]) },
    library: { defs: new Proxy({}, { get: (_, name) => name }) },
    reporter: { watch() {} },
    probe: async () => undefined,
  };
  const tap = new ChannelTap({ connection: {} }, session, {
    sendOrEnqueue(method, fields, reply) {
      sent.push(method);
      if (method !== 'BasicCancel') reply(null, { fields });
    },
    sendImmediately: (method) => sent.push(method),
    dispatchMessage: (fields) => received.push(fields.deliveryTag),
  });
  const run = (deliveryTag) => {
    const fields = { consumerTag: 'app', deliveryTag };
    tap.dispatchMessage(fields, { fields, properties: {} });
    tap.sendImmediately('BasicAck', { deliveryTag: received.pop() });
  };
  tap.sendOrEnqueue('BasicConsume', { queue: 'jobs', consumerTag: 'app', arguments: {} }, () => {});
  await nextTurn();
  const unsettled = { consumerTag: 'app', deliveryTag: 1 };
  tap.dispatchMessage(unsettled, { fields: unsettled, properties: {} }); // restores the application's prefetch
  await nextTurn();
  run(2);
  assert.equal(sent.at(-1), 'BasicCancel');
  tap.sendOrEnqueue('BasicRecover', {}, () => {});
  assert.deepEqual(sent.slice(-2), ['BasicAck', 'BasicRecover']);
});

/** A consumer with a prefetch of 1 has the job 1 from `first`, and the job 2 from the other queue is held. RabbitMQ cancels the twin. */
async function cancelTwin(context, version, first) {
  context.mock.method(timers, 'setTimeout', async () => {});
  context.mock.method(console, 'warn', () => {});
  const [sent, received, twins] = [[], [], []];
  let answerProbe;
  const session = {
    settings: { prefetch: 0, workQueues: new Map([['jobs', 'work']]) },
    library: { defs: new Proxy({}, { get: (_, name) => name }) },
    reporter: { watch() {} },
    probe: () => new Promise((resolve) => { answerProbe = resolve; }),
  };
  const channel = { connection: { serverProperties: { version } }, accept: ({ fields }) => tap.dispatchMessage(fields, null) };
  const tap = new ChannelTap(channel, session, {
    sendOrEnqueue(method, fields, reply) {
      if (fields.queue === 'work') twins.push(fields.consumerTag);
      sent.push(`${method} ${fields.consumerTag === 'app' ? 'app' : `twin ${twins.indexOf(fields.consumerTag)}`}`);
      reply(null, { fields });
    },
    sendImmediately: (method, fields) => sent.push(`${method} ${fields.deliveryTag}${fields.multiple ? ' multiple' : ''}`),
    dispatchMessage: (fields, message) => received.push(message && fields.deliveryTag),
  });
  const deliver = (consumerTag, deliveryTag) => {
    const fields = { consumerTag, deliveryTag, exchange: '' };
    tap.dispatchMessage(fields, { fields, properties: {} });
  };
  const probe = async (count, refusal) => {
    for (let i = 0; i < count; i++) {
      answerProbe(refusal);
      await nextTurn();
    }
    await nextTurn();
  };
  tap.sendOrEnqueue('BasicQos', { prefetchCount: 1 }, () => {});
  tap.sendOrEnqueue('BasicConsume', { queue: 'jobs', consumerTag: 'app', arguments: {} }, () => {});
  await probe(1);
  (first === 'work' ? [twins[0], 'app'] : ['app', twins[0]]).forEach((tag, index) => deliver(tag, index + 1));
  sent.length = 0;
  tap.dispatchMessage({ consumerTag: twins[0] }, null);
  assert.deepEqual(sent.splice(0), ['BasicCancel twin 0']);
  const ack = async (deliveryTag, multiple) => {
    tap.sendImmediately('BasicAck', { deliveryTag, multiple });
    await nextTurn();
  };
  return { sent, received, deliver, probe, ack };
}

for (const version of ['4.3.0', '4.10.1', '5.0.0-beta.1']) {
  test(`on RabbitMQ ${version}, an overdue job of the twin cancels the application's consumer`, async (context) => {
    const s = await cancelTwin(context, version, 'work');
    await s.probe(5);
    assert.deepEqual(s.received, [1]);
    await s.probe(1);
    assert.deepEqual([s.sent, s.received], [['BasicCancel app', 'BasicReject 2'], [1, null]]);
  });
}

for (const [name, version, play] of [
  ['before RabbitMQ 4.3', '4.2.6', (s) => s.probe(6)],
  ['after a failed probe', '4.3.0', (s) => s.probe(2).then(() => s.probe(1, { code: 404 })).then(() => s.probe(1))],
  ['once its job is settled', '4.3.0', (s) => s.ack(1).then(() => s.probe(6))],
]) {
  test(`a cancelled twin is silently replaced ${name}`, async (context) => {
    const s = await cancelTwin(context, version, 'work');
    await play(s);
    assert.deepEqual([s.sent.at(-1), s.received.includes(null)], ['BasicConsume twin 1', false]);
  });
}

test('a held job that may have timed out is requeued, and neither runs nor is acked', async (context) => {
  const s = await cancelTwin(context, '4.3.0', 'jobs');
  await s.ack(1);
  s.deliver('app', 3);
  await s.ack(s.received[1], true);
  await s.probe(6);
  assert.deepEqual([s.sent, s.received], [['BasicAck 1', 'BasicAck 3', 'BasicReject 2', 'BasicConsume twin 1'], [1, 2]]);
});

test('a held job of a deleted work queue still runs', async (context) => {
  const s = await cancelTwin(context, '4.3.0', 'jobs');
  await s.ack(1);
  await s.probe(1, { code: 404 });
  assert.deepEqual(s.received, [1, 2]);
});
