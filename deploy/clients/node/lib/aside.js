// The jobs that one consumer has set aside (CONTRACT.md, rule 12). It does no I/O, and the caller supplies the time in milliseconds.
'use strict';

/** @import { Message } from './types' */
/** @typedef {{ instance: string, sequence: number, priority: number }} Place only the jobs of one daemon's instance can be compared */
/**
 * @typedef {object} Candidate a redelivered job that may have overtaken others
 * @property {number} tag
 * @property {string} consumer
 * @property {Place} place
 * @property {number} arrivedAt
 * @property {boolean} isCounted its returns count towards a delivery limit
 */

const MAX_JOBS = 256;
const SHORTEST_HOLD_MS = 2000;
const LONGEST_HOLD_MS = 30000;
const BACKOFF_PER_FAILED_MS = 10;
const COUNT_PAUSE_PER_JOB_MS = 10;
const LONGEST_COUNT_PAUSE_MS = 1000;
const DEFAULT_LAST_LEVEL = 2;
const MAX_TURNS = 64;
const MAX_REPEATS = 10;
const ID = /^([0-9a-f]{1,16})-([0-9a-f]{1,15})-([0-9a-f]{1,2})-/;

class Aside {
  /** @type {Map<Candidate, number>} */
  #deadlines = new Map();
  /** @type {WeakSet<Candidate>} those that the application has requeued with basic.reject */
  #rejected = new WeakSet();
  #lastLevel = DEFAULT_LAST_LEVEL;
  /** @type {Place[]} up to this sequence, no job waits at this priority or above */
  #turns = [];
  #repeats = 0;
  #firstAddedAt = -Infinity;
  #lastAddedAt = -Infinity;
  #backoffEnd = -Infinity;
  /** @type {Candidate[]} those that were here when the unanswered count began */
  #countedFor = [];
  #nextCountAt = -Infinity;

  get size() {
    return this.#deadlines.size;
  }

  /** @param {string} consumer returns how much of this twin's prefetch the jobs use up */
  count(consumer) {
    return [...this.#deadlines.keys()].filter((job) => job.consumer === consumer).length;
  }

  /**
   * @param {Message} message a delivery of the twin, before it is restored
   * @param {number} now
   * @param {boolean} [isShort] it comes from the short queue, and so has overtaken the whole work queue
   * @returns {Candidate | undefined}
   */
  noteArrival({ fields, properties: { priority = 0, headers } }, now, isShort = false) {
    const { 'x-harbinger-id': id, 'x-harbinger-level': given, 'x-harbinger-reason': reason, 'x-delivery-count': returns } = headers ?? {};
    const match = typeof id === 'string' && ID.exec(id);
    if (!match || (!isShort && (reason === 'shadow' || reason === 'producer_priority'))) return undefined;
    const place = { instance: match[1], sequence: parseInt(match[2], 16), priority: isShort ? Infinity : priority };
    const level = typeof given === 'number' && Number.isInteger(given) ? given : parseInt(match[3], 16);
    this.#lastLevel = Math.max(this.#lastLevel, level);
    if (!isShort && (priority === 0 || level === this.#lastLevel)) {
      this.#noteTurn(place);
      this.#repeats = 0;
      return undefined;
    }
    this.#repeats = this.#hasHadTurn(place) && !returns ? this.#repeats + 1 : 0;
    if (this.#repeats === MAX_REPEATS) this.#turns = [];
    if (!fields.redelivered) return undefined;
    return { tag: fields.deliveryTag, consumer: fields.consumerTag, place, arrivedAt: now, isCounted: Boolean(returns) };
  }

  /**
   * @param {Candidate} job it has just arrived
   * @param {number} now
   * @returns {boolean} whether it goes aside instead of to the handler
   */
  addUnseen(job, now) {
    const isSpared = job.isCounted && now < this.#firstAddedAt + LONGEST_HOLD_MS;
    return now < this.#backoffEnd && !isSpared && this.#add(job, now);
  }

  /**
   * @param {Candidate} job the application requeues it
   * @param {number} now
   * @param {boolean} isRejection
   * @returns {boolean} whether it goes aside
   */
  addFailed(job, now, isRejection) {
    if (!this.#add(job, now)) return false;
    if (isRejection) this.#rejected.add(job);
    const backoff = BACKOFF_PER_FAILED_MS * (now - job.arrivedAt);
    this.#backoffEnd = Math.min(Math.max(this.#backoffEnd, now - LONGEST_HOLD_MS) + backoff, now + LONGEST_HOLD_MS);
    return true;
  }

  /**
   * @param {number} now
   * @returns {boolean} whether to ask RabbitMQ how many jobs wait in the work queue; if so, endCount() must follow
   */
  beginCount(now) {
    if (this.#countedFor.length > 0 || this.size === 0 || now < this.#nextCountAt) return false;
    this.#countedFor = [...this.#deadlines.keys()];
    return true;
  }

  /**
   * @param {number} nWaiting infinite if RabbitMQ could not be asked
   * @param {number} now
   */
  endCount(nWaiting, now) {
    if (nWaiting === 0) this.#countedFor.forEach(({ place }) => this.#noteTurn({ ...place, priority: 0 }));
    this.#countedFor = [];
    this.#nextCountAt = now + Math.min(COUNT_PAUSE_PER_JOB_MS * nWaiting, LONGEST_COUNT_PAUSE_MS);
  }

  /** Returns the delivery tags to requeue with basic.reject. Call it before takeDue(). */
  takeRejections() {
    return this.#take((job) => this.#rejected.has(job) && this.#hasHadTurn(job.place));
  }

  /** @param {number} now like takeAll(), it returns the delivery tags to requeue with basic.nack */
  takeDue(now) {
    return this.#take(({ place }, deadline) => now >= deadline || this.#hasHadTurn(place));
  }

  takeAll() {
    return this.takeDue(Infinity);
  }

  /** @param {(job: Candidate, deadline: number) => boolean} isDue */
  #take(isDue) {
    const due = [...this.#deadlines].filter((entry) => isDue(...entry));
    due.forEach(([job]) => this.#deadlines.delete(job));
    return due.map(([{ tag }]) => tag);
  }

  /**
   * @param {Candidate} job
   * @param {number} now
   * @returns {boolean} whether it was admitted
   */
  #add(job, now) {
    if (this.size === MAX_JOBS || this.#hasHadTurn(job.place)) return false;
    if (now > this.#lastAddedAt + 2 * LONGEST_HOLD_MS) this.#firstAddedAt = now;
    this.#lastAddedAt = now;
    const hold = job.isCounted ? LONGEST_HOLD_MS : Math.max(now - this.#firstAddedAt, SHORTEST_HOLD_MS);
    this.#deadlines.set(job, Math.min(now + hold, job.arrivedAt + LONGEST_HOLD_MS));
    return true;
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

exports.Aside = Aside;
