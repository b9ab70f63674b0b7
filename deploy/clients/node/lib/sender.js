// Sends the package's own frames on one of the application's channels, and knows which prefetch RabbitMQ gives the next consumer.
//
// amqplib sends a channel's requests one at a time and in order, so a request that is added here needs no waiting.
'use strict';
const { isOpen, writeBuffered } = require('./library.js');
const { Trip } = require('./pace.js');
const { ignore } = require('./warnings.js');

/** @import { BaseChannel, Fields, Library, Reply, Wire } from './types' */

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

class Sender {
  askedPrefetch = 0; // by the application
  hasGlobalPrefetch = false;
  trip = new Trip();
  #channel;
  #wire;
  #defs;
  #sentPrefetch = 0; // the latest, which RabbitMQ gives to the next consumer
  /** @type {[number, Fields][] | undefined} the acks that wait while a twin is replaced */
  #deferred;
  #hasEverDeferred = false;

  /**
   * @param {BaseChannel} channel
   * @param {Wire} wire the channel's original methods
   * @param {Library['defs']} defs
   */
  constructor(channel, wire, defs) {
    this.#channel = channel;
    this.#wire = wire;
    this.#defs = defs;
  }

  /**
   * Passes on the application's basic.qos.
   * @param {Fields} fields
   * @param {Reply} reply
   */
  setPrefetch(fields, reply) {
    if (fields.global) this.usePrefetch(this.askedPrefetch); // doing so later would make RabbitMQ lift the global limit
    this.#wire.sendOrEnqueue(this.#defs.BasicQos, fields, reply);
    if (fields.global) this.hasGlobalPrefetch = fields.prefetchCount > 0;
    else this.askedPrefetch = this.#sentPrefetch = fields.prefetchCount;
  }

  /** @param {number} prefetchCount for the next consumer */
  usePrefetch(prefetchCount) {
    if (prefetchCount === this.#sentPrefetch) return;
    this.#wire.sendOrEnqueue(this.#defs.BasicQos, { prefetchCount, prefetchSize: 0, global: false }, ignore);
    this.#sentPrefetch = prefetchCount;
  }

  /** @param {number} count of requests that change nothing; amqplib sends each when the last has been answered */
  timeCalls(count) {
    const fields = { prefetchCount: this.#sentPrefetch, prefetchSize: 0, global: false };
    this.trip.begin(performance.now());
    for (let number = 1; number <= count; number++) {
      this.#wire.sendOrEnqueue(this.#defs.BasicQos, fields, before(ignore, () => {
        this.trip.end(performance.now());
        if (number < count) this.trip.begin(performance.now());
      }));
    }
  }

  timeTripIfDue() {
    if (!this.#deferred && !this.hasGlobalPrefetch && this.trip.isDue(performance.now())) this.timeCalls(1);
  }

  /** @param {Fields} fields */
  consume(fields) {
    this.#wire.sendOrEnqueue(this.#defs.BasicConsume, fields, ignore);
  }

  /**
   * @param {string} consumerTag
   * @param {() => void} onCancelled RabbitMQ also answers if there is no such consumer
   */
  cancel(consumerTag, onCancelled) {
    this.#wire.sendOrEnqueue(this.#defs.BasicCancel, { consumerTag, nowait: false }, before(ignore, onCancelled));
  }

  /**
   * @param {number[]} tags
   * @param {boolean} requeue
   */
  reject(tags, requeue) {
    for (const deliveryTag of tags) this.#wire.sendImmediately(this.#defs.BasicReject, { deliveryTag, requeue });
  }

  /** @param {number[]} tags are requeued; unlike a reject, that does not count as a failed delivery from RabbitMQ 4.3 on */
  nack(tags) {
    for (const deliveryTag of tags) this.#wire.sendImmediately(this.#defs.BasicNack, { deliveryTag, multiple: false, requeue: true });
  }

  /**
   * Passes on the application's ack, nack or reject.
   * @param {number} method
   * @param {Fields} fields
   */
  settle(method, fields) {
    if (this.#deferred) this.#deferred.push([method, fields]);
    else this.#wire.sendImmediately(method, fields);
  }

  /** Makes the application's acks wait for sendDeferred(). */
  defer() {
    this.#hasEverDeferred = true;
    this.#deferred ??= [];
  }

  sendDeferred() {
    const frames = this.#deferred ?? [];
    this.#deferred = undefined;
    if (isOpen(this.#channel)) frames.forEach((frame) => this.#wire.sendImmediately(...frame));
  }

  /** Without the package, the acks that have waited would be in the socket by now. */
  flushDeferred() {
    if (!this.#hasEverDeferred) return;
    this.sendDeferred();
    writeBuffered(this.#channel);
  }
}

exports.Sender = Sender;
exports.before = before;
