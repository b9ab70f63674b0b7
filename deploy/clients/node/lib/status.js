// What a worker tells the daemon about itself, and when. It does no I/O, and the caller supplies the time in milliseconds.
'use strict';

/** @import { Usage } from './ledger.js' */
/**
 * @typedef {object} Entry
 * @property {string} queue
 * @property {string} [only]
 * @property {true} [is_short]
 * @property {number} consumers
 * @property {number} slots
 * @property {number} prefetch
 * @property {number} busy
 * @property {object[]} running
 */

const MAX_BYTES = 3400; // a message's properties must fit into the smallest frame
const MAX_JOBS = 32;
const MAX_PREFETCH = 65535; // it also stands for no limit
const MAX_MESSAGE_ID_BYTES = 128;
const LONG_JOB_MS = 1000;
const REPEAT_MS = 3500; // at the fourth of the reporter's ticks
const REST_MS = 10000; // without a job; a trickle of jobs therefore keeps its connection
const FIRST_RETRY_MS = 5000;
const LAST_RETRY_MS = 600000;

/**
 * Adds up the channels of each queue, and leaves out what does not fit.
 * @param {{ name: string, only?: string }} worker
 * @param {Usage[]} usages
 * @param {number} now
 * @param {true | undefined} rests
 */
function encode({ name, only }, usages, now, rests) {
  let room = MAX_BYTES - Buffer.byteLength(JSON.stringify({ name, rests, queues: [] }));
  const takeRoom = (/** @type {object} */ value) => {
    const size = Buffer.byteLength(JSON.stringify(value)) + 1;
    if (size > room) return false;
    room -= size;
    return true;
  };
  /** @type {Map<string, Entry>} */
  const totals = new Map();
  for (const { queue, slots, prefetch, jobs, twins = 0 } of usages) {
    const sum = totals.get(queue) ?? { queue, only, consumers: 0, slots: 0, prefetch: 0, busy: 0, running: [] };
    sum.consumers += twins;
    sum.slots += slots;
    sum.prefetch = Math.min(sum.prefetch + prefetch, MAX_PREFETCH);
    sum.busy += jobs.length;
    totals.set(queue, sum);
  }
  for (const entry of totals.values()) {
    const isShort = usages.every(({ queue, twins, shortTwins }) => queue !== entry.queue || twins === shortTwins);
    if (entry.consumers > 0 && isShort) entry.is_short = true;
  }
  const queues = new Map([...totals].filter(([, entry]) => takeRoom(entry)));
  const longJobs = usages.flatMap(({ queue, jobs }) => jobs.map((job) => ({ ...job, queue })))
    .filter(({ queue, id, since }) => id && queues.has(queue) && now - since >= LONG_JOB_MS);
  for (const { queue, id, messageId, since } of longJobs.sort((a, b) => a.since - b.since).slice(0, MAX_JOBS)) {
    const hasMessageId = messageId && Buffer.byteLength(messageId) <= MAX_MESSAGE_ID_BYTES;
    const job = { id, running_ms: Math.floor(now - since), message_id: hasMessageId ? messageId : undefined };
    if (takeRoom(job)) queues.get(queue)?.running.push(job);
  }
  return JSON.stringify({ name, rests, queues: [...queues.values()] });
}

class Status {
  isListed = false; // the latest status has named a queue
  #worker;
  #text = '';
  #sentAt = 0;
  #busyAt = -Infinity;
  #failedAt = 0;
  #retryPauseMs = 0;

  /**
   * @param {string} name
   * @param {string} [only] the setting; such a worker never rests, so that a new daemon soon hears of it
   */
  constructor(name, only) {
    this.#worker = { name, only };
  }

  /** @param {number} now */
  noteJob(now) {
    this.#busyAt = now;
  }

  /**
   * Whether the worker should stay connected, as it does for a while after a job.
   * @param {number} now
   */
  isActive(now) {
    return now < this.#busyAt + REST_MS || (this.isListed && Boolean(this.#worker.only));
  }

  /**
   * @param {Usage[]} usages
   * @param {number} now
   * @returns {string | undefined} the header to send, if the daemon needs one
   */
  take(usages, now) {
    if (usages.length === 0 && !this.isListed) return undefined;
    if (usages.some(({ jobs }) => jobs.length > 0)) this.noteJob(now);
    const rests = usages.length > 0 && !this.#worker.only && !this.isActive(now);
    const text = encode(this.#worker, usages, now, rests || undefined);
    if (text === this.#text && (rests || now < this.#sentAt + REPEAT_MS)) return undefined;
    this.isListed = usages.length > 0;
    this.#text = text;
    this.#sentAt = now;
    return text;
  }

  /**
   * Each failure leaves lines in RabbitMQ's log, and an idle worker would otherwise add them for ever.
   * @param {number} now
   */
  backOff(now) {
    this.isListed = false;
    this.#text = '';
    this.#failedAt = now;
    this.#retryPauseMs = Math.min(4 * this.#retryPauseMs || FIRST_RETRY_MS, LAST_RETRY_MS);
  }

  resume() {
    this.#retryPauseMs = 0;
  }

  /** There is a new twin. The daemon may have forgotten a resting worker while it had none, so even the same text is due. */
  renew() {
    this.#text = '';
    this.resume();
  }

  /** @param {number} now */
  mayRetry(now) {
    return now >= this.#failedAt + this.#retryPauseMs;
  }
}

exports.Status = Status;
