// Publishes reports in batches. Reports are expendable: those that overflow the buffer or that RabbitMQ refuses are dropped.
'use strict';
const { ignore, warnOnce } = require('./warnings.js');

/** @import { Report } from './ledger.js' */
/** @import { Link } from './link.js' */
/** @import { Channel } from './types' */

const BATCH_DELAY_MS = 200;
const BATCH_SIZE = 100;
const MAX_BUFFERED = 10000;
const REOPEN_DELAY_MS = 5000;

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

  /**
   * @param {Link} link
   * @param {string} exchange
   */
  constructor(link, exchange) {
    this.#link = link;
    this.#exchange = exchange;
    link.on('blocked', () => this.#warn(new Error('RabbitMQ has an alarm')));
  }

  /** Starts to open the channel, so that flush() finds it ready even if the worker exits after its first job. */
  prepare() {
    if (this.#channel || this.#opening || performance.now() < this.#reopenAt) return;
    this.#opening = this.#open().catch((error) => this.#fail(error)).finally(() => { this.#opening = undefined; });
  }

  /** @param {Report} report */
  add(report) {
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
    this.prepare();
    this.#schedule();
  }

  /** Publishes the last reports, and waits until RabbitMQ has read them. */
  async close() {
    this.flush();
    this.#isClosed = true;
    clearTimeout(this.#timer);
    await this.#opening;
    this.flush();
    await this.#channel?.close().catch(ignore);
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
    this.#reopenAt = performance.now() + REOPEN_DELAY_MS;
    this.#warn(error);
  }

  /** @param {unknown} error */
  #warn(error) {
    warnOnce(`cannot publish to the exchange '${this.#exchange}', so no durations are learned until that works again`, error);
  }
}

module.exports = { Reporter };
