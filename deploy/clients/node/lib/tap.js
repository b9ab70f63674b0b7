// Sits between one of the application's channels and RabbitMQ, and gives each consumer of a listed queue a twin on the work queue.
//
// A channel without such a consumer is only observed. It may get one later, and then its prefetch and unsettled deliveries matter.
'use strict';
const { AsyncResource } = require('node:async_hooks');
const { Ledger } = require('./ledger.js');
const { isOpen } = require('./library.js');
const { Pace } = require('./pace.js');
const { GLOBAL_PREFETCH, Pair, isShortTag, limited } = require('./pair.js');
const { isDead, restoreForwarded, restoreReturned } = require('./restore.js');
const { Sender, before } = require('./sender.js');
const { warnOnce, warnUnordered } = require('./warnings.js');

/** @import { Context } from './pair.js' */
/** @import { Session } from './session.js' */
/** @import { BaseChannel, Fields, Message, Reply, Wire } from './types' */

const INTERNAL_ERROR = 541;

/** @implements {Wire} */
class ChannelTap {
  #channel;
  #session;
  #wire;
  #defs;
  #sender;
  /** @type {Context} */
  #context;
  #ledger = new Ledger();
  #hasSuggestedLimit = false;
  #awaitsEndOfTurn = false;
  /** @type {Map<string, Pair>} by each of their consumer tags */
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
    this.#sender = new Sender(channel, wire, this.#defs);
    this.#context = {
      channel, session, ledger: this.#ledger, sender: this.#sender, pairs: this.#pairs,
      onTwin: () => session.reporter.watch(this),
      releaseSoon: () => this.#releaseSoon(),
    };
  }

  usages() {
    if (!isOpen(this.#channel)) return undefined;
    const subscribed = [...new Set(this.#pairs.values())].filter(({ hasTwin }) => hasTwin);
    return this.#ledger.usages().map((usage) => {
      const twins = subscribed.filter(({ queue }) => queue === usage.queue);
      return { ...usage, twins: twins.length, shortTwins: twins.filter(({ isShort }) => isShort).length };
    });
  }

  beforeConnectionClose() {
    this.#sender.flushDeferred();
  }

  /** @type {Wire['sendOrEnqueue']} */
  sendOrEnqueue(method, fields, reply) {
    this.#sender.sendDeferred(); // the reply tells the application that RabbitMQ has its earlier acks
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
    if (method === this.#defs.ChannelClose) this.#sender.sendDeferred();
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
    if (!this.#ledger.isRecovering && isOpen(this.#channel)) this.#sender.reject([deliveryTag], false);
  }

  /**
   * @param {Fields} fields
   * @param {Reply} reply
   */
  #setPrefetch(fields, reply) {
    if (fields.global && fields.prefetchCount > 0) this.#pairs.forEach((pair) => pair.stopForGlobalPrefetch());
    this.#sender.setPrefetch(fields, reply);
  }

  /** Measures again when the worker runs out of jobs. The request precedes the ack, so its reply precedes the next job. */
  #timeTrip() {
    if (this.#isNarrow() && this.#ledger.isIdle) this.#sender.timeTripIfDue();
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
    return this.#sender.hasGlobalPrefetch ? GLOBAL_PREFETCH : undefined;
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
    this.#sender.usePrefetch(this.#sender.askedPrefetch);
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
    const prefetch = limited(this.#sender.askedPrefetch, limit === 'auto' ? 0 : limit);
    this.#sender.usePrefetch(prefetch);
    if (limit === 'auto') this.#sender.timeCalls(3); // before a job can delay a reply
    this.#wire.sendOrEnqueue(this.#defs.BasicConsume, fields, before(reply, (frame) => {
      const pair = new Pair(this.#context, fields, { tag: frame.fields.consumerTag, work, prefetch });
      if (limit === 'auto') pair.window.pace = new Pace();
      pair.start();
    }));
  }

  /**
   * @param {Fields} fields
   * @param {Reply} reply
   */
  #cancel(fields, reply) {
    const known = this.#pairs.get(fields.consumerTag);
    if (known) {
      this.#ledger.drainWindow(known.window);
      known.stopTwin();
    }
    this.#wire.sendOrEnqueue(this.#defs.BasicCancel, fields, before(reply, () => {
      this.#forgetUnpaired(fields.consumerTag);
      const pair = this.#pairs.get(fields.consumerTag);
      if (pair && pair === known) pair.forget();
      else pair?.retire(); // the application cancelled before RabbitMQ had confirmed the consumer
    }));
  }

  /**
   * @param {Pair} pair
   * @param {Fields} fields
   */
  #onServerCancel(pair, fields) {
    if (fields.consumerTag === pair.tag) {
      pair.retire();
      this.#wire.dispatchMessage(fields, null);
    } else {
      pair.onTwinCancel(fields.consumerTag);
    }
  }

  /**
   * @param {Pair} pair
   * @param {Message} message
   */
  #onDelivery(pair, message) {
    const { fields } = message;
    if (fields.consumerTag === pair.tag && isDead(message, pair.route)) {
      this.#rejectDead(message);
      return;
    }
    const consumer = fields.consumerTag;
    const candidate = consumer === pair.tag ? undefined : pair.window.aside.noteArrival(message, performance.now(), isShortTag(consumer));
    let id;
    if (consumer !== pair.tag) id = restoreForwarded(message, pair.route);
    else restoreReturned(message, pair.route);
    fields.consumerTag = pair.tag;
    const messageId = message.properties.messageId || message.properties.correlationId;
    const arrival = new AsyncResource('harbinger-worker'); // a held job must not inherit the context of the job that makes room for it
    const deliver = (/** @type {number} */ shownTag) => {
      fields.deliveryTag = shownTag;
      arrival.runInAsyncScope(this.#wire.dispatchMessage, undefined, fields, message);
    };
    this.#sender.trip.noteDelivery(performance.now());
    const { deliveryTag: tag, redelivered: isRedelivered } = fields;
    this.#ledger.hold(pair.window, { tag, consumer, id, messageId, isRedelivered, candidate, deliver });
    pair.returns.tend();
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
    for (const pair of this.#pairs.values()) {
      if (pair.window.pace && pair.window.used > 0) pair.window.pace.isConcurrent = true;
      pair.followPace();
    }
  }

  /**
   * @param {number} method
   * @param {Fields} fields
   */
  #settle(method, fields) {
    const outcome = method === this.#defs.BasicAck ? 'ok' : 'error';
    const isRejection = method === this.#defs.BasicReject;
    const frame = { deliveryTag: fields.deliveryTag, multiple: fields.multiple, requeue: fields.requeue, isRejection };
    const { singles, report } = this.#ledger.settle(frame, outcome, performance.now());
    const frames = singles?.map((deliveryTag) => ({ ...fields, deliveryTag, multiple: false })) ?? [fields];
    if (outcome === 'ok') this.#timeTrip();
    frames.forEach((each) => this.#sender.settle(method, each));
    if (this.#ledger.canRelease) this.#releaseSoon();
    for (const pair of this.#pairs.values()) {
      pair.followPace();
      pair.returns.tend();
    }
    if (!report) return;
    this.#session.reporter.add(report);
    if (this.#ledger.isCrowded) this.#suggestLimit();
  }

  /** amqplib never calls a handler from within ack(). */
  #releaseSoon() {
    setImmediate(() => this.#releaseHeld());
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

exports.ChannelTap = ChannelTap;
