// Chooses a twin's prefetch for HARBINGER_WORKER_PREFETCH=auto. It does no I/O, and the caller supplies times in milliseconds.
//
// A consumer starts narrow, because a wide one would take a whole burst from its narrow peers. It stays narrow only while it is seen to
// run one job at a time. Acks in order do not show that, because equal jobs that run together also end in order. So one job that is
// still unsettled when the event loop goes on gives the consumer the application's prefetch for good.
//
// With a prefetch of n, an ack's replacement arrives a trip later, and the other n - 1 jobs have to fill that time. The queue is sorted,
// so they are about as long as this one. What they leave is idle time, which n jobs share. The limit is the lowest power of two that
// would have kept this idle time negligible for the latest jobs.
'use strict';

const FIRST_LIMIT = 2;
const MAX_LIMIT = 2 ** 15;
const HISTORY = 256;
const ENOUGH_JOBS = 16;
const IDLE_SHARE = 0.02;
const DELIVERY_COST_MS = 0.5; // a delivery takes longer than the quickest call
const MARGIN = 1.3; // a narrower limit must also do for a trip that is so much longer
const REVIEW_MS = 250;
const WIDE_MS = 5000;
const FAILURE_MS = 60000;
const CALLS = 3;
const CALL_INTERVAL_MS = 1000;

/** The round trip to RabbitMQ, which is the shortest of the latest calls on a channel. */
class Trip {
  /** @type {number[]} newest first */
  #calls = [];
  #beganAt = -Infinity;
  #isPending = false;
  #longest = Infinity; // that the pending call can count for

  get ms() {
    return (this.#calls.length > 0 ? Math.min(...this.#calls) : 0) + DELIVERY_COST_MS;
  }

  /**
   * A slow call is confirmed or refuted at once.
   * @param {number} now
   */
  isDue(now) {
    return !this.#isPending && (this.#calls[0] > 4 * this.ms || now >= this.#beganAt + CALL_INTERVAL_MS);
  }

  /** @param {number} now */
  begin(now) {
    [this.#beganAt, this.#isPending, this.#longest] = [now, true, Infinity];
  }

  /**
   * A job that comes before the reply keeps it from being read. That is a slow link only if the job was long in coming.
   * @param {number} now
   */
  noteDelivery(now) {
    if (this.#isPending) this.#longest = Math.min(this.#longest, Math.max(10 * (now - this.#beganAt), Math.min(...this.#calls)));
  }

  /** @param {number} now */
  end(now) {
    this.#calls = [Math.min(now - this.#beganAt, this.#longest), ...this.#calls].slice(0, CALLS);
    this.#isPending = false;
  }
}

class Pace {
  limit = FIRST_LIMIT; // 0 leaves the application's prefetch
  isConcurrent = false;
  /** @type {number[]} */
  #durations = [];
  #reviewedAt = -Infinity;
  #widenedAt = -Infinity;
  #failedAt = -Infinity;

  /** @param {number} duration */
  noteJob(duration) {
    if (this.#durations.push(duration) > HISTORY) this.#durations.shift();
  }

  /**
   * A requeued job returns to the head of the queue, so a few of them would fill a narrow prefetch for ever.
   * @param {number} now
   */
  noteRepeatedFailure(now) {
    this.#failedAt = now;
  }

  /**
   * @param {number} trip
   * @param {number} now
   */
  update(trip, now) {
    if (this.isConcurrent || now < this.#failedAt + FAILURE_MS) {
      this.limit = 0;
    } else if (this.#durations.length >= ENOUGH_JOBS && now >= this.#reviewedAt + REVIEW_MS) {
      this.#reviewedAt = now;
      const needed = this.#needed(trip);
      if (this.limit > 0 && this.limit < needed) [this.limit, this.#widenedAt] = [needed, now];
      else if (now >= this.#widenedAt + WIDE_MS) this.limit = Math.min(this.limit || MAX_LIMIT, this.#needed(MARGIN * trip));
    }
  }

  /** @param {number} trip */
  #needed(trip) {
    const allowed = IDLE_SHARE * this.#durations.reduce((sum, each) => sum + each, 0);
    const idle = (/** @type {number} */ n) => this.#durations.reduce((sum, each) => sum + Math.max(0, trip - (n - 1) * each), 0) / n;
    let limit = 1;
    while (limit < MAX_LIMIT && idle(limit) > allowed) limit *= 2;
    return limit;
  }
}

exports.Pace = Pace;
exports.Trip = Trip;
