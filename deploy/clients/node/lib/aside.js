// The jobs that one consumer has set aside. It does no I/O, and the caller supplies the time in milliseconds.
//
// A requeued job returns to the head of its priority. If it has overtaken the job that it waits for, it would come back for ever, or
// until a quorum queue drops it. So when such a job fails again, its nack is delayed, and other jobs take its place.
//
// Its turn has come once plain RabbitMQ would have delivered it: when a younger job of the last level arrives, or nothing does. From
// then on its nacks are passed on. The worker may see neither sign, so the jobs also return at a deadline. That is short at first, for
// a passing failure, and then longer, because each return counts towards a delivery limit.
//
// A sign can be wrong: RabbitMQ may have stalled, or another worker may requeue the older job later. So the turns are forgotten when only
// jobs that have had theirs keep coming.
'use strict';

/** @import { Message } from './types' */
/** @typedef {{ instance: string, sequence: number, priority: number }} Place only the jobs of one daemon's instance can be compared */
/** @typedef {{ tag: number, place: Place, consumer?: string, since: number }} Entry `since` is the time of the application's nack */

const TICK_MS = 250;
const MAX_JOBS = 256;
const QUIET_TICKS = 4;
const FIRST_WAIT_MS = 2000;
const LAST_WAIT_MS = 30000;
const DEFAULT_LAST_LEVEL = 2;
const MAX_TURNS = 64;
const MAX_REPEATS = 10;
const ID = /^([0-9a-f]{1,16})-([0-9a-f]{1,15})-([0-9a-f]{1,2})-/;

class Aside {
  /** @type {Entry[]} */
  entries = [];
  #lastLevel = DEFAULT_LAST_LEVEL;
  /** @type {Place[]} up to this sequence, no job waits at this priority or above */
  #turns = [];
  #quietTicks = 0;
  #repeats = 0;
  #waitMs = FIRST_WAIT_MS;
  /** @type {number | undefined} */
  #deadline;
  #expiredAt = -Infinity;

  /**
   * @param {Message['properties']} properties of a delivery of the twin, before they are restored
   * @returns {Place | undefined} its place, if it may have overtaken
   */
  noteArrival({ priority = 0, headers }) {
    this.#quietTicks = 0;
    const { 'x-harbinger-id': id, 'x-harbinger-level': given, 'x-harbinger-reason': reason } = headers ?? {};
    const match = typeof id === 'string' && ID.exec(id);
    if (!match || reason === 'shadow' || reason === 'producer_priority') return undefined;
    const place = { instance: match[1], sequence: parseInt(match[2], 16), priority };
    const level = typeof given === 'number' && Number.isInteger(given) ? given : parseInt(match[3], 16);
    this.#lastLevel = Math.max(this.#lastLevel, level);
    if (priority === 0 || level === this.#lastLevel) {
      this.#noteTurn(place);
      this.#repeats = 0;
      return undefined;
    }
    this.#repeats = this.#hasHadTurn(place) ? this.#repeats + 1 : 0;
    if (this.#repeats === MAX_REPEATS) this.#turns = [];
    return place;
  }

  /** @param {Place} place */
  admits(place) {
    return this.entries.length < MAX_JOBS && !this.#hasHadTurn(place);
  }

  /** @param {Entry} entry */
  add(entry) {
    this.entries.push(entry);
    this.#quietTicks = 0;
  }

  /** @param {string} consumer returns how much of this twin's prefetch the jobs use up */
  count(consumer) {
    return this.entries.filter((entry) => entry.consumer === consumer).length;
  }

  /** Like tick() and takeAll(), it returns the delivery tags to requeue. */
  takeDue() {
    const due = this.entries.filter(({ place }) => this.#hasHadTurn(place));
    if (due.length > 0) this.entries = this.entries.filter((entry) => !due.includes(entry));
    if (this.entries.length === 0) this.#deadline = undefined;
    return due.map(({ tag }) => tag);
  }

  /**
   * Needs an entry. Silence is counted in ticks, because a handler that blocks keeps deliveries from being read.
   * @param {boolean} hasRoom
   * @param {number} now
   */
  tick(hasRoom, now) {
    this.#quietTicks = hasRoom ? this.#quietTicks + 1 : 0;
    if (this.#quietTicks >= QUIET_TICKS) this.entries.forEach(({ place }) => this.#noteTurn({ ...place, priority: 0 }));
    if (this.#deadline === undefined) {
      this.#waitMs = now < this.#expiredAt + LAST_WAIT_MS ? Math.min(4 * this.#waitMs, LAST_WAIT_MS) : FIRST_WAIT_MS;
      this.#deadline = this.entries[0].since + this.#waitMs;
    }
    if (now < this.#deadline) return this.takeDue();
    this.#expiredAt = now;
    return this.takeAll();
  }

  takeAll() {
    this.#deadline = undefined;
    return this.entries.splice(0).map(({ tag }) => tag);
  }

  /** @param {Place} place */
  #noteTurn(place) {
    const known = this.#turns.find(({ instance, priority }) => instance === place.instance && priority === place.priority);
    if (known) known.sequence = Math.max(known.sequence, place.sequence);
    else this.#turns = this.#turns.length === MAX_TURNS ? [place] : [...this.#turns, place];
  }

  /** @param {Place} place */
  #hasHadTurn({ instance, sequence, priority }) {
    return this.#turns.some((turn) => turn.instance === instance && turn.priority < priority && turn.sequence >= sequence);
  }
}

module.exports = { Aside, TICK_MS };
