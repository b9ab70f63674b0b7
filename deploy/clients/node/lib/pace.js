// Chooses a twin's prefetch for HARBINGER_WORKER_PREFETCH=auto. It does no I/O, and the caller supplies times in milliseconds.
//
// The application's prefetch may be its concurrency, so it stays until the consumer has shown that it runs one job at a time. A handler
// that settles its job without yielding to the event loop proves that. Acks in order do not: equal jobs that run together end in order.
// But those all stay equally long, whereas each job in a line stays longer than the one before. That is only evidence, so the prefetch
// then stays above 1, where one job can still overtake another and disprove it.
'use strict';

const HISTORY = 256;
const LONG_JOB_MS = 50;
const DELIVERY_COST_MS = 0.5; // a delivery takes longer than the quickest call
const RISE = 1.25;
const RISES_OF_A_LINE = 6; // nine equal jobs in a line show this many

class Pace {
  limit = 0; // 0 leaves the application's prefetch
  isConcurrent = false;
  /** @type {number[]} */
  #durations = [];
  #total = 0;
  #longJobs = 0;
  #isAlwaysInline = true;
  #rises = 0;
  #stay = Infinity; // from delivery to ack, at the latest rise
  #changedAt = -Infinity;

  /**
   * @param {number} waited
   * @param {number} duration
   * @param {boolean} isInline whether the job ended in the turn of the event loop that delivered it
   */
  noteJob(waited, duration, isInline) {
    const oldest = this.#durations.length === HISTORY ? this.#durations.shift() ?? 0 : 0;
    this.#durations.push(duration);
    this.#total += duration - oldest;
    this.#longJobs += Number(duration >= LONG_JOB_MS) - Number(oldest >= LONG_JOB_MS);
    this.#isAlwaysInline &&= isInline;
    if (this.#rises === RISES_OF_A_LINE) return;
    const stay = waited + duration;
    if (waited === 0 || stay < this.#stay / RISE) [this.#rises, this.#stay] = [0, stay];
    else if (stay >= this.#stay * RISE) [this.#rises, this.#stay] = [this.#rises + 1, stay];
  }

  /**
   * @param {number} shortestCall
   * @param {number} now
   */
  update(shortestCall, now) {
    const wanted = this.#wanted(shortestCall + DELIVERY_COST_MS);
    if (wanted === this.limit || (wanted > this.limit && now < this.#changedAt + 1000)) return;
    this.limit = wanted;
    this.#changedAt = now;
  }

  /** @param {number} trip */
  #wanted(trip) {
    const jobs = this.#durations.length;
    if (this.isConcurrent || jobs < 16 || !(this.#isAlwaysInline || this.#rises === RISES_OF_A_LINE)) return 0;
    const tripsPerJob = this.#total / jobs / trip;
    if (this.#isAlwaysInline && tripsPerJob >= (this.limit > 1 ? 64 : 50)) return 1;
    return jobs >= 64 && this.#longJobs === 0 && tripsPerJob < (this.limit === 16 ? 4 : 2) ? 16 : 2;
  }
}

module.exports = { Pace };
