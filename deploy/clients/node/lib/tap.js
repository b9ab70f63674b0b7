// Sits between one of the application's channels and RabbitMQ, and gives each consumer of a listed queue a twin on the work queue.
//
// A channel without such a consumer is only observed. It may get one later, and then its prefetch and unsettled deliveries matter.
// amqplib sends a channel's requests one at a time and in order, so a request that is added here needs no waiting.
'use strict';
const { AsyncResource } = require('node:async_hooks');
const { randomUUID } = require('node:crypto');
const timers = require('node:timers/promises');
const { TICK_MS } = require('./aside.js');
const { Ledger } = require('./ledger.js');
const { cancelsOnTimeout, isOpen, writeBuffered } = require('./library.js');
const { Pace, Trip } = require('./pace.js');
const { isDead, restoreForwarded, restoreReturned } = require('./restore.js');
const { ignore, warnOnce, warnUnordered } = require('./warnings.js');

/** @import { Window } from './ledger.js' */
/** @import { Session } from './session.js' */
/** @import { BaseChannel, Fields, Message, Reply, Wire } from './types' */
/**
 * @typedef {object} Pair a consumer and its twin
 * @property {string} queue
 * @property {string} work
 * @property {string} tag
 * @property {string} twinTag
 * @property {'probing' | 'subscribed' | 'stopped'} twin 'stopped' is final
 * @property {number} probedAt when the latest successful probe ended
 * @property {boolean} [awaitsTick]
 * @property {symbol} [search] identifies the running series of probes
 * @property {string} [suspect] the tag of a twin that a consumer timeout may have cancelled, until the probes have decided
 * @property {Fields} fields the application's basic.consume
 * @property {number} prefetch
 * @property {Window} window
 */

// Probes become rarer, because each takes a connection and leaves lines in RabbitMQ's log. A pause is a share of the wait so far.
const PROBE_DELAY_SHARE = 1 / 6;
const MIN_PROBE_DELAY_MS = 1000;
const MAX_PROBE_DELAY_MS = 30000;
// A quorum queue cancels its consumers before its deletion is complete. Until then it passes a probe, but a real consumer would
// close the connection. So after such a cancel, this many successful probes are ignored, unless one fails first.
const DOUBTED_PROBES = 5;
const FRESH_PROBE_MS = 5000; // a twin that RabbitMQ has not cancelled is replaced without a new probe, if the last is no older
const ACCESS_REFUSED = 403;
const INTERNAL_ERROR = 541;

// A quorum queue refuses a consumer on such a channel by closing the connection, and a probe does not reveal a queue's type.
const GLOBAL_PREFETCH = 'the channel has a global prefetch';

/**
 * @param {number} asked 0 means unlimited
 * @param {number} limit likewise
 */
function limited(asked, limit = 0) {
  return limit ? Math.min(asked || limit, limit) : asked;
}

/**
 * @param {Reply} reply
 * @param {(frame: Parameters<Reply>[1]) => void} onSuccess runs before `reply`
 * @returns {Reply}
 */
function before(reply, onSuccess) {
  return (failure, frame) => {
    if (!failure) onSuccess(frame);
    return reply(failure, frame);
  };
}

/** @implements {Wire} */
class ChannelTap {
  #channel;
  #session;
  #wire;
  #defs;
  #ledger = new Ledger();
  #askedPrefetch = 0; // by the application
  #sentPrefetch = 0; // the latest, which RabbitMQ gives to the next consumer
  #hasGlobalPrefetch = false;
  #hasSuggestedLimit = false;
  #trip = new Trip();
  #awaitsEndOfTurn = false;
  /** @type {[number, Fields][] | undefined} the acks that wait while a twin is replaced */
  #deferred;
  #hasReplacedTwin = false;
  /** @type {Map<string, Pair>} by both consumer tags */
  #pairs = new Map();
  /** @type {Set<string>} */
  #noAckTags = new Set();
  /** @type {Map<string, { queue: string, work: string }>} the consumers of listed queues that must not get a twin, by tag */
  #unpaired = new Map();

  /**
   * @param {BaseChannel} channel
   * @param {Session} session
   * @param {Wire} wire the channel's original methods
   */
  constructor(channel, session, wire) {
    this.#channel = channel;
    this.#session = session;
    this.#wire = wire;
    this.#defs = session.library.defs;
  }

  usages() {
    if (!isOpen(this.#channel)) return undefined;
    const subscribed = [...new Set(this.#pairs.values())].filter(({ twin }) => twin === 'subscribed');
    return this.#ledger.usages().map((usage) => ({ ...usage, twins: subscribed.filter(({ queue }) => queue === usage.queue).length }));
  }

  /** Without the package, the acks that have waited for a new twin would be in the socket by now. */
  beforeConnectionClose() {
    if (!this.#hasReplacedTwin) return;
    this.#sendDeferred();
    writeBuffered(this.#channel);
  }

  /** @type {Wire['sendOrEnqueue']} */
  sendOrEnqueue(method, fields, reply) {
    this.#sendDeferred(); // the reply tells the application that RabbitMQ has its earlier acks
    switch (method) {
      case this.#defs.BasicConsume:
        return this.#consume(fields, reply);
      case this.#defs.BasicCancel:
        return this.#cancel(fields, reply);
      case this.#defs.BasicQos:
        return this.#setPrefetch(fields, reply);
      case this.#defs.BasicRecover:
        this.#ledger.beginRecover();
        return this.#wire.sendOrEnqueue(method, fields, before(reply, () => this.#ledger.endRecover()));
      case this.#defs.BasicGet:
        return this.#wire.sendOrEnqueue(method, fields, before(reply, (frame) => {
          if (frame.id === this.#defs.BasicGetOk && !fields.noAck) this.#pass(frame.fields);
        }));
      default:
        return this.#wire.sendOrEnqueue(method, fields, reply);
    }
  }

  /** @type {Wire['sendImmediately']} */
  sendImmediately(method, fields) {
    const { BasicAck, BasicNack, BasicReject } = this.#defs;
    const settles = method === BasicAck || method === BasicNack || method === BasicReject;
    if (method === this.#defs.ChannelClose) this.#sendDeferred();
    return settles && isOpen(this.#channel) ? this.#settle(method, fields) : this.#wire.sendImmediately(method, fields);
  }

  /** @type {Wire['dispatchMessage']} */
  dispatchMessage(fields, message) {
    const pair = this.#pairs.get(fields.consumerTag);
    if (pair) return message ? this.#onDelivery(pair, message) : this.#onServerCancel(pair, fields);
    if (message) return this.#onUnpairedDelivery(fields, message);
    this.#forgetUnpaired(fields.consumerTag);
    return this.#wire.dispatchMessage(fields, message);
  }

  /**
   * A dead job that was acked automatically cannot be rejected. Hiding it would lose it, so the application gets it.
   * @param {Fields} fields
   * @param {Message} message
   */
  #onUnpairedDelivery(fields, message) {
    const route = this.#unpaired.get(fields.consumerTag);
    const isAcked = this.#noAckTags.has(fields.consumerTag);
    if (route && !isAcked && isDead(message, route)) return this.#rejectDead(message);
    if (route) restoreReturned(message, route);
    if (!isAcked) this.#pass(message.fields);
    return this.#wire.dispatchMessage(fields, message);
  }

  /** @param {Fields} fields of a delivery that is never held back; they get the tag that the application must see */
  #pass(fields) {
    fields.deliveryTag = this.#ledger.pass(fields.deliveryTag, performance.now());
  }

  /** @param {string} tag */
  #forgetUnpaired(tag) {
    this.#noAckTags.delete(tag);
    this.#unpaired.delete(tag);
  }

  /**
   * The ledger never sees a dead job. Its rejection precedes the ack of any later delivery, so no multiple ack can cover it.
   * A pending basic.recover requeues the job instead, after which RabbitMQ does not know its tag.
   * @param {Message} message
   */
  #rejectDead({ fields: { deliveryTag } }) {
    if (this.#ledger.isRecovering || !isOpen(this.#channel)) return;
    this.#wire.sendImmediately(this.#defs.BasicReject, { deliveryTag, requeue: false });
  }

  /**
   * @param {Fields} fields
   * @param {Reply} reply
   */
  #setPrefetch(fields, reply) {
    if (fields.global) this.#usePrefetch(this.#askedPrefetch); // doing so later would make RabbitMQ lift the global limit
    if (fields.global && fields.prefetchCount > 0) {
      for (const pair of this.#pairs.values()) {
        warnUnordered([pair.queue], GLOBAL_PREFETCH);
        this.#stopTwin(pair);
      }
    }
    this.#wire.sendOrEnqueue(this.#defs.BasicQos, fields, reply);
    if (fields.global) this.#hasGlobalPrefetch = fields.prefetchCount > 0;
    else this.#askedPrefetch = this.#sentPrefetch = fields.prefetchCount;
  }

  /** @param {number} prefetchCount for the next consumer */
  #usePrefetch(prefetchCount) {
    if (prefetchCount === this.#sentPrefetch) return;
    this.#wire.sendOrEnqueue(this.#defs.BasicQos, { prefetchCount, prefetchSize: 0, global: false }, ignore);
    this.#sentPrefetch = prefetchCount;
  }

  /** @param {number} count of requests that change nothing; amqplib sends each when the last has been answered */
  #timeCalls(count) {
    const fields = { prefetchCount: this.#sentPrefetch, prefetchSize: 0, global: false };
    this.#trip.begin(performance.now());
    for (let number = 1; number <= count; number++) {
      this.#wire.sendOrEnqueue(this.#defs.BasicQos, fields, before(ignore, () => {
        this.#trip.end(performance.now());
        if (number < count) this.#trip.begin(performance.now());
      }));
    }
  }

  /** Measures again when the worker runs out of jobs. The request precedes the ack, so its reply precedes the next job. */
  #timeTrip() {
    if (!this.#isNarrow() || !this.#ledger.isIdle || this.#deferred || this.#hasGlobalPrefetch) return;
    if (this.#trip.isDue(performance.now())) this.#timeCalls(1);
  }

  #isNarrow() {
    return this.#session.settings.prefetch === 'auto' && [...this.#pairs.values()].some(({ window }) => window.pace?.limit);
  }

  /**
   * @param {Fields} fields
   * @returns {string | undefined} why this consumer must not get a twin
   */
  #obstacle(fields) {
    if (fields.noAck) return 'the consumer uses automatic acks (noAck)';
    if (fields.exclusive) return 'the consumer is exclusive';
    return this.#hasGlobalPrefetch ? GLOBAL_PREFETCH : undefined;
  }

  /**
   * @param {Fields} fields
   * @param {Reply} reply
   */
  #consume(fields, reply) {
    const work = this.#session.settings.workQueues.get(fields.queue);
    const obstacle = work && this.#obstacle(fields);
    if (work && !obstacle) return this.#consumeWithTwin(fields, work, reply);
    if (obstacle) warnUnordered([fields.queue], obstacle);
    this.#usePrefetch(this.#askedPrefetch);
    return this.#wire.sendOrEnqueue(this.#defs.BasicConsume, fields, before(reply, (frame) => {
      if (fields.noAck) this.#noAckTags.add(frame.fields.consumerTag);
      if (work) this.#unpaired.set(frame.fields.consumerTag, { queue: fields.queue, work });
    }));
  }

  /**
   * @param {Fields} fields
   * @param {string} work
   * @param {Reply} reply
   */
  #consumeWithTwin(fields, work, reply) {
    const limit = this.#session.settings.prefetch;
    const prefetch = limit === 'auto' ? this.#askedPrefetch : limited(this.#askedPrefetch, limit);
    this.#usePrefetch(prefetch);
    if (limit === 'auto') this.#timeCalls(3); // before a job can delay a reply
    this.#wire.sendOrEnqueue(this.#defs.BasicConsume, fields, before(reply, (frame) => {
      /** @type {Pair} */
      const pair = {
        queue: fields.queue, work, tag: frame.fields.consumerTag, twinTag: `harbinger.${randomUUID()}`, twin: 'probing',
        probedAt: -Infinity, fields, prefetch, window: this.#ledger.openWindow(prefetch, fields.queue),
      };
      if (limit === 'auto') pair.window.pace = new Pace();
      this.#pairs.set(pair.tag, pair).set(pair.twinTag, pair);
      this.#startTwin(pair);
    }));
  }

  /**
   * @param {Pair} pair
   * @param {number} doubts how many successful probes to ignore
   */
  #startTwin(pair, doubts = 0) {
    pair.twin = 'probing';
    this.#search(pair, doubts);
  }

  /**
   * @param {Pair} pair
   * @param {number} doubts
   */
  #search(pair, doubts) {
    this.#probeAndSubscribe(pair, doubts).catch((error) => warnOnce(`cannot consume the work queue '${pair.work}'`, error));
  }

  /**
   * @param {Pair} pair
   * @param {number} doubts
   */
  async #probeAndSubscribe(pair, doubts) {
    const beganAt = performance.now();
    const search = Symbol(pair.work);
    pair.search = search;
    const isWanted = () => pair.search === search && pair.twin !== 'stopped' && isOpen(this.#channel);
    while (isWanted()) {
      const isFresh = pair.twin === 'subscribed' && performance.now() < pair.probedAt + FRESH_PROBE_MS;
      const refusal = await (isFresh ? undefined : this.#session.probe(pair.work));
      if (!isWanted()) return;
      if (!refusal && !isFresh) pair.probedAt = performance.now();
      if (!refusal && doubts === 0) {
        pair.search = undefined;
        if (pair.suspect) this.#onTimeout(pair, pair.suspect);
        else this.#subscribeTwin(pair);
        return;
      }
      doubts = refusal ? 0 : doubts - 1;
      if (refusal) {
        if (pair.suspect) this.#ruleOutTimeout(pair);
        const state = refusal.code === ACCESS_REFUSED ? 'forbidden to this user' : 'missing or unavailable';
        warnOnce(`the jobs of '${pair.queue}' are not ordered while the work queue '${pair.work}' is ${state}`, refusal);
      }
      const delay = Math.max(PROBE_DELAY_SHARE * (performance.now() - beganAt), MIN_PROBE_DELAY_MS);
      await timers.setTimeout(Math.min(delay, MAX_PROBE_DELAY_MS), undefined, { ref: false });
    }
  }

  /** @param {Pair} pair its work queue has gone, so the parked jobs exist only here */
  #ruleOutTimeout(pair) {
    pair.suspect = undefined;
    this.#ledger.unpark(pair.window);
    setImmediate(() => this.#releaseHeld());
  }

  /**
   * The work queue was there all along. If the application still has a job of that twin, its consumer ends as without the package.
   * @param {Pair} pair
   * @param {string} twinTag
   */
  #onTimeout(pair, twinTag) {
    this.#requeueParked(pair);
    if (!this.#ledger.hasJobOf(twinTag)) {
      this.#subscribeTwin(pair);
      return;
    }
    pair.twin = 'stopped';
    this.#ledger.blockWindow(pair.window);
    const fields = { consumerTag: pair.tag, nowait: false };
    this.#wire.sendOrEnqueue(this.#defs.BasicCancel, fields, before(ignore, () => {
      if (this.#pairs.get(pair.tag) !== pair) return; // RabbitMQ has cancelled it meanwhile, and the application knows
      this.#forget(pair);
      this.#channel.accept({ id: this.#defs.BasicCancel, fields: { ...fields, nowait: true } });
    }));
  }

  /** @param {Pair} pair RabbitMQ ignores the rejection of a job that it has requeued already */
  #requeueParked(pair) {
    pair.suspect = undefined;
    this.#requeue(this.#ledger.dropParked(pair.window));
  }

  /** @param {number[]} tags */
  #requeue(tags) {
    for (const deliveryTag of tags) this.#wire.sendImmediately(this.#defs.BasicReject, { deliveryTag, requeue: true });
  }

  /** @param {Pair} pair the old tag stays known, for the deliveries that are on their way */
  #renewTwinTag(pair) {
    pair.twinTag = `harbinger.${randomUUID()}`;
    this.#pairs.set(pair.twinTag, pair);
  }

  /** @param {Pair} pair */
  #subscribeTwin(pair) {
    if (this.#hasGlobalPrefetch) { // it was set before RabbitMQ had confirmed the consumer
      warnUnordered([pair.queue], GLOBAL_PREFETCH);
      this.#stopTwin(pair);
      return;
    }
    const oldTag = pair.twin === 'subscribed' && pair.twinTag;
    if (oldTag) this.#renewTwinTag(pair);
    pair.twin = 'subscribed';
    this.#session.reporter.watch(this);
    this.#usePrefetch(limited(pair.prefetch, pair.window.pace?.limit));
    this.#wire.sendOrEnqueue(this.#defs.BasicConsume, { ...pair.fields, queue: pair.work, consumerTag: pair.twinTag }, ignore);
    if (!oldTag) return;
    this.#hasReplacedTwin = true;
    this.#deferred ??= []; // a quorum queue requeues a delivery that crosses a cancel, so no ack should make room for one
    this.#wire.sendOrEnqueue(this.#defs.BasicCancel, { consumerTag: oldTag, nowait: false }, before(ignore, () => {
      this.#pairs.delete(oldTag);
      this.#sendDeferred();
    }));
  }

  #sendDeferred() {
    const frames = this.#deferred ?? [];
    this.#deferred = undefined;
    if (isOpen(this.#channel)) frames.forEach((frame) => this.#wire.sendImmediately(...frame));
  }

  /** A new prefetch needs a new twin. The old one serves until a probe has succeeded. */
  #followPaces() {
    for (const pair of this.#pairs.values()) {
      const { pace } = pair.window;
      if (!pace) return;
      const prefetch = limited(pair.prefetch, pace.limit);
      pace.update(this.#trip.ms, performance.now());
      if (limited(pair.prefetch, pace.limit) !== prefetch && !pair.search) this.#search(pair, 0);
    }
  }

  /** A new twin frees the prefetch of the jobs that are set aside. */
  #tendAside() {
    for (const pair of this.#pairs.values()) {
      if (pair.window.aside.entries.length === 0 || !isOpen(this.#channel)) continue;
      if (!pair.search && this.#ledger.isBlocked(pair.window, pair.twinTag)) this.#search(pair, 0);
      if (pair.awaitsTick) continue;
      pair.awaitsTick = true;
      setTimeout(() => this.#tick(pair), TICK_MS).unref();
    }
  }

  /** @param {Pair} pair */
  #tick(pair) {
    const { aside, used, held, size } = pair.window;
    const hasRoom = pair.twin === 'subscribed' && !this.#deferred && used + held.size + aside.count(pair.twinTag) < size;
    pair.awaitsTick = false;
    if (aside.entries.length > 0) this.#returnAside(aside.tick(hasRoom, performance.now()));
    this.#tendAside();
  }

  /** @param {number[]} tags a pending basic.recover requeues them instead */
  #returnAside(tags) {
    if (this.#ledger.isRecovering || !isOpen(this.#channel)) return;
    for (const deliveryTag of tags) this.#wire.sendImmediately(this.#defs.BasicNack, { deliveryTag, multiple: false, requeue: true });
  }

  /** @param {Pair} pair */
  #stopTwin(pair) {
    if (pair.twin === 'subscribed') this.#cancelTwin(pair, ignore);
    pair.twin = 'stopped';
    this.#requeueParked(pair);
  }

  /**
   * @param {Pair} pair
   * @param {Reply} reply RabbitMQ also answers if there is no such consumer
   */
  #cancelTwin(pair, reply) {
    pair.twin = 'stopped';
    this.#wire.sendOrEnqueue(this.#defs.BasicCancel, { consumerTag: pair.twinTag, nowait: false }, reply);
  }

  /**
   * @param {Fields} fields
   * @param {Reply} reply
   */
  #cancel(fields, reply) {
    const known = this.#pairs.get(fields.consumerTag);
    if (known) {
      this.#ledger.drainWindow(known.window);
      this.#stopTwin(known);
    }
    this.#wire.sendOrEnqueue(this.#defs.BasicCancel, fields, before(reply, () => {
      this.#forgetUnpaired(fields.consumerTag);
      const pair = this.#pairs.get(fields.consumerTag);
      if (pair && pair === known) this.#forget(pair);
      else if (pair) this.#retire(pair); // the application cancelled before RabbitMQ had confirmed the consumer
    }));
  }

  /**
   * @param {Pair} pair
   * @param {Fields} fields
   */
  #onServerCancel(pair, fields) {
    if (fields.consumerTag === pair.tag) {
      this.#retire(pair);
      this.#wire.dispatchMessage(fields, null);
    } else if (pair.twin === 'subscribed' && fields.consumerTag === pair.twinTag) {
      this.#onTwinCancel(pair);
    }
  }

  /**
   * The cancel does not say whether the work queue has gone or a job is overdue. In the second case RabbitMQ has requeued that job,
   * which may be a held one, and keeps the consumer until the client cancels it too.
   * @param {Pair} pair
   */
  #onTwinCancel(pair) {
    const consumerTag = pair.twinTag;
    this.#renewTwinTag(pair);
    this.#wire.sendOrEnqueue(this.#defs.BasicCancel, { consumerTag, nowait: false }, before(ignore, () => this.#pairs.delete(consumerTag)));
    if (cancelsOnTimeout(this.#channel.connection)) {
      pair.suspect = consumerTag;
      this.#ledger.park(pair.window, consumerTag);
    }
    this.#startTwin(pair, DOUBTED_PROBES);
  }

  /**
   * Ends a pair whose consumer has gone while its twin may still get deliveries. The application may reuse its tag at once.
   * @param {Pair} pair
   */
  #retire(pair) {
    this.#pairs.delete(pair.tag);
    this.#ledger.blockWindow(pair.window);
    this.#cancelTwin(pair, before(ignore, () => this.#forget(pair)));
  }

  /** @param {Pair} pair RabbitMQ has confirmed the end of both consumers */
  #forget(pair) {
    if (this.#pairs.get(pair.tag) === pair) this.#pairs.delete(pair.tag);
    this.#pairs.delete(pair.twinTag);
    this.#requeue(this.#ledger.closeWindow(pair.window));
    this.#returnAside(pair.window.aside.takeAll());
  }

  /**
   * @param {Pair} pair
   * @param {Message} message
   */
  #onDelivery(pair, message) {
    const { fields } = message;
    if (fields.consumerTag === pair.tag && isDead(message, pair)) {
      this.#rejectDead(message);
      return;
    }
    const consumer = fields.consumerTag;
    const { aside } = pair.window;
    const place = consumer === pair.tag ? undefined : aside.noteArrival(message.properties);
    if (aside.entries.length > 0) this.#returnAside(aside.takeDue());
    let id;
    if (consumer !== pair.tag) id = restoreForwarded(message, pair);
    else restoreReturned(message, pair);
    fields.consumerTag = pair.tag;
    const messageId = message.properties.messageId || message.properties.correlationId;
    const arrival = new AsyncResource('harbinger-worker'); // a held job must not inherit the context of the job that makes room for it
    const deliver = (/** @type {number} */ shownTag) => {
      fields.deliveryTag = shownTag;
      arrival.runInAsyncScope(this.#wire.dispatchMessage, undefined, fields, message);
    };
    this.#trip.noteDelivery(performance.now());
    const { deliveryTag: tag, redelivered: isRedelivered } = fields;
    this.#ledger.hold(pair.window, { tag, consumer, id, messageId, isRedelivered, place, deliver });
    this.#releaseOne();
  }

  #releaseOne() {
    if (this.#session.settings.prefetch === 'auto' && !this.#awaitsEndOfTurn) {
      this.#awaitsEndOfTurn = true;
      // A tick that a microtask has queued runs after all promise callbacks, and before any timer or I/O.
      queueMicrotask(() => process.nextTick(() => this.#onEndOfTurn()));
    }
    const released = this.#ledger.release(performance.now());
    released?.delivery.deliver(released.shownTag);
  }

  #onEndOfTurn() {
    this.#awaitsEndOfTurn = false;
    for (const { window } of this.#pairs.values()) {
      if (window.pace && window.used > 0) window.pace.isConcurrent = true;
    }
    this.#followPaces();
  }

  /**
   * @param {number} method
   * @param {Fields} fields
   */
  #settle(method, fields) {
    const outcome = method === this.#defs.BasicAck ? 'ok' : 'error';
    const frame = { deliveryTag: fields.deliveryTag, multiple: fields.multiple, requeue: fields.requeue };
    const { singles, report } = this.#ledger.settle(frame, outcome, performance.now());
    const frames = singles?.map((deliveryTag) => ({ ...fields, deliveryTag, multiple: false })) ?? [fields];
    if (outcome === 'ok') this.#timeTrip();
    for (const each of frames) {
      if (this.#deferred) this.#deferred.push([method, each]);
      else this.#wire.sendImmediately(method, each);
    }
    if (this.#ledger.canRelease) setImmediate(() => this.#releaseHeld()); // amqplib never calls a handler from within ack()
    this.#followPaces();
    this.#tendAside();
    if (!report) return;
    this.#session.reporter.add(report);
    if (this.#ledger.isCrowded) this.#suggestLimit();
  }

  /** This runs outside amqplib's read loop, so it must treat a handler's exception as that loop does. */
  #releaseHeld() {
    while (this.#ledger.canRelease && isOpen(this.#channel)) {
      try {
        this.#releaseOne();
      } catch (thrown) {
        if (this.#channel.emit('handler-error', thrown, 'delivery') || !isOpen(this.#channel)) continue;
        const error = thrown instanceof Error ? thrown : new Error(String(thrown));
        this.#channel.closeWithError(undefined, 'Error while processing message', INTERNAL_ERROR, error);
      }
    }
  }

  #suggestLimit() {
    const { prefetch } = this.#session.settings;
    if (this.#hasSuggestedLimit || (prefetch && ![...this.#pairs.values()].some(({ window }) => window.pace?.isConcurrent))) return;
    const value = !prefetch && this.#ledger.slots === 1 ? 'auto' : 'the number of jobs that it runs at once';
    this.#hasSuggestedLimit = true;
    for (const { queue } of this.#pairs.values()) {
      warnOnce(`the worker seems to prefetch far more jobs of '${queue}' than it runs at once, and those cannot be ordered. `
        + `Unless it gathers batches, set HARBINGER_WORKER_PREFETCH to ${value}`);
    }
  }
}

module.exports = { ChannelTap };
