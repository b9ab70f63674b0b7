// Publishes reports in batches, and the worker's status. Both are expendable: what overflows the buffer or is refused is dropped.
// It has a channel, and so a connection, only while there are jobs or news, or the worker is kept for short jobs.
'use strict';
const { randomBytes } = require('node:crypto');
const { hostname } = require('node:os');
const { isOpen } = require('./library.js');
const { Status } = require('./status.js');
const { ignore, warnOnce } = require('./warnings.js');

/** @import { Report, Usage } from './ledger.js' */
/** @import { Link } from './link.js' */
/** @import { Channel } from './types' */
/** @typedef {{ usages(): Usage[] | undefined }} Source a channel of the application; undefined means that it has closed */

const BATCH_DELAY_MS = 200;
const BATCH_SIZE = 100;
const MAX_BUFFERED = 10000;
const FIRST_RETRY_MS = 5000;
const LAST_RETRY_MS = 60000;
const FIRST_STATUS_MS = 20; // a waiting job arrives meanwhile, and a starting fleet has few second connections at once
const STATUS_INTERVAL_MS = 1000;
const STATUS_EXPIRATION_MS = 5000;

class Reporter {
  #link;
  #exchange;
  #hasRoom = true;
  #isClosed = false;
  #isLeaving = false;
  #reopenAt = 0;
  #retryPauseMs = 0;
  /** @type {Report[]} */
  #buffer = [];
  /** @type {Channel | undefined} */
  #channel;
  /** @type {Promise<void> | undefined} */
  #opening;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  /** @type {NodeJS.Timeout | undefined} */
  #statusTimer;
  /** @type {Set<Source>} */
  #sources = new Set();
  #status;
  #hasReported = false; // until then, a failure costs no report and gets no warning

  /**
   * @param {Link} link
   * @param {string} exchange
   * @param {string} [only] the setting
   */
  constructor(link, exchange, only) {
    const name = `${hostname().slice(0, 64)}:${process.pid}/${randomBytes(3).toString('hex')}`; // containers can share the first two
    this.#status = new Status(name, only);
    this.#link = link;
    this.#exchange = exchange;
    link.on('blocked', () => this.#warn(new Error('RabbitMQ has an alarm')));
  }

  /**
   * Includes a channel in the status. It keeps the probe's connection for the first status.
   * @param {Source} source
   */
  watch(source) {
    this.#sources.add(source);
    this.#status.renew();
    this.#statusTimer ??= setTimeout(() => this.#tick(), FIRST_STATUS_MS).unref();
    this.#prepare();
  }

  /** @param {Report} report */
  add(report) {
    this.#hasReported = true;
    this.#status.noteJob(report.endedAt);
    if (this.#buffer.length < MAX_BUFFERED) this.#buffer.push(report);
    this.#prepare();
    this.#schedule();
  }

  /** Publishes what can be published without waiting, and leaves the rest for later. It never throws. */
  flush() {
    try {
      while (this.#buffer.length > 0 && this.#channel && this.#hasRoom && !this.#link.isBlocked) this.#publishBatch(this.#channel);
    } catch (error) {
      this.#fail(error);
    }
    if (this.#buffer.length === 0 || this.#isClosed) return;
    if (this.#link.isBlocked) this.#warn(new Error('RabbitMQ has an alarm'));
    this.#prepare();
    this.#schedule();
  }

  /** Like flush(), but also tells the daemon that the worker has gone. */
  leave() {
    this.#isLeaving = true;
    this.flush();
    clearTimeout(this.#statusTimer);
    this.#sources.clear();
    if (this.#isReady) this.#publishStatus(this.#status.take([], performance.now()));
    else if (this.#status.isListed) this.#prepare();
  }

  /** Publishes the last reports, and waits until RabbitMQ has read them. */
  async close() {
    this.leave();
    this.#isClosed = true;
    clearTimeout(this.#timer);
    await this.#opening;
    if (this.#channel) this.leave();
    await this.#channel?.close().catch(ignore);
  }

  get #isReady() {
    return Boolean(this.#channel) && this.#hasRoom && !this.#link.isBlocked;
  }

  #prepare() {
    if (this.#channel || this.#opening || performance.now() < this.#reopenAt) return;
    this.#opening = this.#open().catch((error) => this.#fail(error)).finally(() => { this.#opening = undefined; });
  }

  #usages() {
    return [...this.#sources].flatMap((source) => {
      const usages = source.usages();
      if (!usages) this.#sources.delete(source);
      return usages ?? [];
    });
  }

  async #tick() {
    await this.#updateStatus().catch(ignore); // the channel has closed, and its listeners deal with that
    if (!this.#isLeaving) this.#statusTimer = setTimeout(() => this.#tick(), STATUS_INTERVAL_MS).unref();
  }

  async #updateStatus() {
    await this.#opening;
    const now = performance.now();
    const mayConnect = this.#status.mayRetry(now) && now >= this.#reopenAt && !this.#link.isBlocked;
    if (this.#isLeaving || !(this.#channel ? this.#isReady : mayConnect)) return;
    const text = this.#status.take(this.#usages(), now);
    if (text) {
      this.#prepare();
      await this.#opening;
      this.#publishStatus(text);
    }
    const channel = this.#channel;
    const isIdle = () => !this.#status.isActive(now) && this.#buffer.length === 0 && !this.#isLeaving;
    if (!channel || !(text || isIdle())) return;
    await channel.prefetch(0); // a round trip reveals a refusal, which closing the channel would hide
    if (text) {
      this.#status.resume();
      this.#retryPauseMs = 0;
    }
    if (!isIdle()) return;
    this.#channel = undefined;
    await channel.close();
  }

  /** @param {string | undefined} text */
  #publishStatus(text) {
    if (!text || !this.#channel) return;
    try {
      const options = { headers: { 'x-harbinger-worker': text }, expiration: STATUS_EXPIRATION_MS };
      this.#hasRoom = this.#channel.publish(this.#exchange, '', Buffer.from('[]'), options);
    } catch (error) {
      this.#fail(error);
    }
  }

  #schedule() {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.flush();
    }, BATCH_DELAY_MS).unref();
  }

  async #open() {
    const channel = await this.#link.openChannel((error) => this.#fail(error));
    this.#channel = channel;
    this.#hasRoom = true;
    channel.on('drain', () => { this.#hasRoom = true; });
    channel.once('close', () => {
      if (this.#channel === channel) this.#channel = undefined;
    });
  }

  /** @param {Channel} channel */
  #publishBatch(channel) {
    const now = performance.now();
    const batch = this.#buffer.splice(0, BATCH_SIZE).map(({ id, durationMs, outcome, endedAt }) => (
      { id, duration_ms: durationMs, outcome, ended_ago_ms: now - endedAt }));
    this.#hasRoom = channel.publish(this.#exchange, '', Buffer.from(JSON.stringify(batch)), { contentType: 'application/json' });
  }

  /**
   * Drops the reports, so that an idle worker does not retry for ever.
   * @param {unknown} error
   */
  #fail(error) {
    const channel = this.#channel;
    queueMicrotask(() => { // amqplib emits RabbitMQ's refusal before it marks the channel as closed
      if (channel && isOpen(channel)) channel.close().catch(ignore);
    });
    this.#channel = undefined;
    this.#buffer = [];
    this.#status.backOff(performance.now());
    if (this.#hasReported) {
      this.#retryPauseMs = Math.min(2 * this.#retryPauseMs || FIRST_RETRY_MS, LAST_RETRY_MS);
      this.#reopenAt = performance.now() + this.#retryPauseMs;
    }
    this.#warn(error);
  }

  /** @param {unknown} error */
  #warn(error) {
    if (!this.#hasReported) return;
    warnOnce(`cannot publish to the exchange '${this.#exchange}', so no durations are learned until that works again`, error);
  }
}

exports.Reporter = Reporter;
