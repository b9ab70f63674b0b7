// Publishes reports in batches, and the worker's status. Both are expendable: what overflows the buffer or is refused is dropped.
'use strict';
const { randomBytes } = require('node:crypto');
const { hostname } = require('node:os');
const { Status } = require('./status.js');
const { ignore, warnOnce } = require('./warnings.js');

/** @import { Report, Usage } from './ledger.js' */
/** @import { Link } from './link.js' */
/** @import { Channel } from './types' */
/** @typedef {{ usages(): Usage[] | undefined }} Source a channel of the application; undefined means that it has closed */

const BATCH_DELAY_MS = 200;
const BATCH_SIZE = 100;
const MAX_BUFFERED = 10000;
const REOPEN_DELAY_MS = 5000;
const STATUS_INTERVAL_MS = 1000;
const STATUS_EXPIRATION_MS = 5000;

class Reporter {
  #link;
  #exchange;
  #hasRoom = true;
  #isClosed = false;
  #reopenAt = 0;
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
  #status = new Status(`${hostname().slice(0, 64)}:${process.pid}/${randomBytes(3).toString('hex')}`); // containers can share the first two
  #hasReported = false; // until then, a failure costs no report and gets no warning

  /**
   * @param {Link} link
   * @param {string} exchange
   */
  constructor(link, exchange) {
    this.#link = link;
    this.#exchange = exchange;
    link.on('blocked', () => this.#warn(new Error('RabbitMQ has an alarm')));
  }

  /**
   * Includes a channel in the status. It connects now, so that flush() is ready even if the worker exits after its first job.
   * @param {Source} source
   */
  watch(source) {
    this.#sources.add(source);
    this.#statusTimer ??= setInterval(() => this.#sendStatus(), STATUS_INTERVAL_MS).unref();
    this.#prepare();
  }

  /** @param {Report} report */
  add(report) {
    this.#hasReported = true;
    if (this.#buffer.length < MAX_BUFFERED) this.#buffer.push(report);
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
    this.flush();
    clearInterval(this.#statusTimer);
    this.#sources.clear();
    this.#sendStatus();
  }

  /** Publishes the last reports, and waits until RabbitMQ has read them. */
  async close() {
    this.leave();
    this.#isClosed = true;
    clearTimeout(this.#timer);
    await this.#opening;
    this.flush();
    await this.#channel?.close().catch(ignore);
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

  #sendStatus() {
    const usages = this.#usages();
    if (usages.length > 0 && this.#status.mayRetry(performance.now())) this.#prepare();
    if (!this.#channel || !this.#hasRoom || this.#link.isBlocked) return;
    const text = this.#status.take(usages, performance.now());
    if (!text) return;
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
    this.#channel = await this.#link.openChannel((error) => this.#fail(error));
    this.#hasRoom = true;
    this.#channel.on('drain', () => { this.#hasRoom = true; });
    this.#channel.once('close', () => { this.#channel = undefined; });
  }

  /** @param {Channel} channel */
  #publishBatch(channel) {
    const now = performance.now();
    const batch = this.#buffer.splice(0, BATCH_SIZE).map(({ id, durationMs, outcome, endedAt }) => (
      { id, duration_ms: durationMs, outcome, ended_ago_ms: now - endedAt }));
    this.#hasRoom = channel.publish(this.#exchange, '', Buffer.from(JSON.stringify(batch)), { contentType: 'application/json' });
  }

  /** @param {unknown} error */
  #fail(error) {
    this.#channel = undefined;
    this.#status.backOff(performance.now());
    if (this.#hasReported) this.#reopenAt = performance.now() + REOPEN_DELAY_MS;
    this.#warn(error);
  }

  /** @param {unknown} error */
  #warn(error) {
    if (!this.#hasReported) return;
    warnOnce(`cannot publish to the exchange '${this.#exchange}', so no durations are learned until that works again`, error);
  }
}

module.exports = { Reporter };
