// A series of probes for one queue, which ends when the queue is usable.
'use strict';
const timers = require('node:timers/promises');
const { warnOnce } = require('./warnings.js');

/** @import { Refusal, Session } from './session.js' */
/**
 * @typedef {object} Seeker
 * @property {() => boolean} isWanted
 * @property {() => void} onUsable
 * @property {(refusal: Refusal) => void} onRefusal
 */

// Probes become rarer, because each takes a connection and leaves lines in RabbitMQ's log. A pause is a share of the wait so far.
const PROBE_DELAY_SHARE = 1 / 6;
const MIN_PROBE_DELAY_MS = 1000;
const MAX_PROBE_DELAY_MS = 30000;
// A quorum queue cancels its consumers before its deletion is complete. Until then it passes a probe, but a real consumer would
// close the connection. So after such a cancel, this many successful probes are ignored, unless one fails first.
const DOUBTED_PROBES = 5;
const FRESH_PROBE_MS = 5000; // a twin that RabbitMQ has not cancelled is replaced or moved without a new probe, if the last is no older

/**
 * Waits between two questions to RabbitMQ, without keeping the process alive.
 * @param {number} waitedMs
 */
function pause(waitedMs) {
  const delay = Math.max(PROBE_DELAY_SHARE * waitedMs, MIN_PROBE_DELAY_MS);
  return timers.setTimeout(Math.min(delay, MAX_PROBE_DELAY_MS), undefined, { ref: false });
}

class Search {
  /** RabbitMQ has cancelled a consumer of the queue, and the probes have yet to tell why. */
  isDoubting = false;
  /** The latest probe of the running series has failed. */
  isRefused = false;
  #session;
  #seeker;
  #probedAt = -Infinity; // when the latest successful probe ended
  /** @type {symbol | undefined} identifies the running series */
  #series;

  /**
   * @param {Session} session
   * @param {string} queue
   * @param {Seeker} seeker
   */
  constructor(session, queue, seeker) {
    this.#session = session;
    this.#seeker = seeker;
    this.queue = queue;
  }

  /** Like renew(), it does nothing while a series runs. */
  start() {
    if (!this.#series) this.#begin(0, false);
  }

  /** Does without a probe if the last one is fresh. */
  renew() {
    if (!this.#series) this.#begin(0, performance.now() < this.#probedAt + FRESH_PROBE_MS);
  }

  /** For a consumer that RabbitMQ has cancelled. */
  doubt() {
    this.#probedAt = -Infinity;
    this.#begin(DOUBTED_PROBES, false);
  }

  stop() {
    this.#series = undefined;
    this.isDoubting = this.isRefused = false;
  }

  /**
   * @param {number} doubts how many successful probes to ignore
   * @param {boolean} isFresh whether the last probe still counts
   */
  #begin(doubts, isFresh) {
    this.stop();
    this.isDoubting = doubts > 0;
    this.#run(doubts, isFresh).catch((error) => warnOnce(`cannot consume the queue '${this.queue}'`, error));
  }

  /**
   * @param {number} doubts
   * @param {boolean} isFresh
   */
  async #run(doubts, isFresh) {
    const beganAt = performance.now();
    const series = Symbol(this.queue);
    this.#series = series;
    const isWanted = () => this.#series === series && this.#seeker.isWanted();
    while (isWanted()) {
      const refusal = await (isFresh ? undefined : this.#session.probe(this.queue));
      if (!isWanted()) return;
      if (!refusal && !isFresh) this.#probedAt = performance.now();
      if (!refusal && doubts === 0) {
        this.stop();
        this.#seeker.onUsable();
        return;
      }
      doubts = refusal ? 0 : doubts - 1;
      if (refusal) {
        this.#probedAt = -Infinity;
        this.isDoubting = false;
        this.isRefused = true;
        this.#seeker.onRefusal(refusal);
      }
      await pause(performance.now() - beganAt);
    }
  }
}

exports.Search = Search;
exports.pause = pause;
