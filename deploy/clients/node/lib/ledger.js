// Accounts for the unsettled deliveries of one channel. It does no I/O, and the caller supplies the time in milliseconds.
//
// RabbitMQ gives a consumer and its twin a full prefetch each. They share a Window here, and deliveries beyond it are held back.
//
// Another consumer's delivery can overtake a held one. Some applications end a batch with its highest tag and others with its last, so
// the two must be the same: each delivery is shown under the lowest tag that has arrived and has not been shown. That is its own tag,
// unless it overtakes or was overtaken.
//
// A delivery that the application has received may still wait inside it. Most workers start jobs in order, so a job counts as running
// once it is among the `slots` oldest. An ack for a younger job proves that the worker runs more at once, and raises `slots`.
'use strict';
const { Aside } = require('./aside.js');

// The prefetch is too large once this many acks have each left this many jobs waiting per slot.
const CROWDED_ACKS = 20;
const CROWDED_JOBS_PER_SLOT = 8;
const UNKNOWN_TAG = Number.MAX_SAFE_INTEGER; // no channel gets so far

/** @import { Candidate } from './aside.js' */
/** @typedef {{ id: string, durationMs: number, outcome: 'ok' | 'error', endedAt: number }} Report */
/** @typedef {{ consumer?: string, id?: string, messageId?: string, isRedelivered?: boolean, candidate?: Candidate }} Facts */
/** @typedef {Facts & { tag: number, deliver: (shownTag: number) => void }} Delivery */
/** @typedef {Facts & { window?: Window, since: number }} Job */
/**
 * @typedef {{ queue: string, slots: number, prefetch: number, jobs: Job[], twins?: number, shortTwins?: number }} Usage
 * what one channel runs for one queue
 */
/**
 * @typedef {object} Window
 * @property {string} queue
 * @property {number} size
 * @property {number} used the unsettled deliveries that the application has received
 * @property {boolean} isDraining the consumer is being cancelled, so an ack makes no room for another job
 * @property {Set<Delivery>} held oldest first
 * @property {Delivery[]} parked held deliveries that RabbitMQ may have requeued, oldest first; they are not released
 * @property {Aside} aside the jobs whose requeue RabbitMQ hears of later
 * @property {import('./pace.js').Pace} [pace]
 */

class Ledger {
  #slots = 1;
  #crowdedAcks = 0;
  #pendingRecovers = 0;
  #hadWindow = false;
  /** @type {Set<Window>} */
  #windows = new Set();
  /** @type {Map<number, Job>} by shown tag, in the order in which the application received them */
  #running = new Map();
  /** @type {Map<number, Job>} likewise, and all younger than the running jobs */
  #waiting = new Map();
  /** @type {Iterator<[number, Job]> | undefined} at the oldest waiting job; a new iterator would step over every deleted entry */
  #cursor;
  /** @type {Set<number>} one tag for each held or parked delivery, lowest first */
  #unshownTags = new Set();
  /** @type {Map<number, number>} RabbitMQ's tags of the unsettled jobs that were shown under another, by that one */
  #renumbered = new Map();
  #highestSwappedTag = 0; // up to here, a tag may mean different jobs to the application and to RabbitMQ

  /** Whether far more jobs wait in the worker than it runs. Harbinger cannot order those. */
  get isCrowded() {
    return this.#crowdedAcks >= CROWDED_ACKS;
  }

  get slots() {
    return this.#slots;
  }

  get isRecovering() {
    return this.#pendingRecovers > 0;
  }

  get canRelease() {
    return this.#readyWindow() !== undefined;
  }

  get isIdle() {
    return this.#running.size === 0 && this.#unshownTags.size === 0;
  }

  /** A cancelled consumer counts until its jobs have ended. */
  usages() {
    /** @type {Map<string, Usage>} */
    const usages = new Map();
    for (const { queue, size, pace } of this.#windows) {
      const usage = usages.get(queue) ?? { queue, slots: 0, prefetch: 0, jobs: [] };
      usage.slots = Math.min(usage.slots + size, this.#slots);
      usage.prefetch += Math.min(size, pace?.limit || Infinity);
      usages.set(queue, usage);
    }
    for (const job of this.#running.values()) {
      if (!job.window) continue;
      const usage = usages.get(job.window.queue) ?? { queue: job.window.queue, slots: 0, prefetch: 0, jobs: [] };
      usage.jobs.push(job);
      usage.slots = Math.max(usage.slots, usage.jobs.length);
      usage.prefetch = Math.max(usage.prefetch, usage.jobs.length);
      usages.set(usage.queue, usage);
    }
    return [...usages.values()];
  }

  /**
   * @param {number} prefetch 0 means no limit
   * @param {string} queue
   */
  openWindow(prefetch, queue) {
    /** @type {Window} */
    const window = { queue, size: prefetch || Infinity, used: 0, isDraining: false, held: new Set(), parked: [], aside: new Aside() };
    this.#windows.add(window);
    this.#hadWindow = true;
    return window;
  }

  /**
   * Admits only what a single consumer could already have on its way when it is cancelled.
   * @param {Window} window
   */
  drainWindow(window) {
    window.isDraining = true;
  }

  /**
   * Admits nothing more.
   * @param {Window} window
   */
  blockWindow(window) {
    window.size = 0;
  }

  /**
   * @param {Window} window
   * @returns {number[]} the tags to requeue
   */
  closeWindow(window) {
    return this.#windows.delete(window) ? this.#drop([...window.parked.splice(0), ...window.held]) : [];
  }

  /**
   * Parks one consumer's held deliveries. The others pass them.
   * @param {Window} window
   * @param {string} consumer
   */
  park(window, consumer) {
    for (const delivery of window.held) {
      if (delivery.consumer !== consumer) continue;
      window.held.delete(delivery);
      window.parked.push(delivery);
    }
  }

  /** @param {Window} window its parked deliveries get their places back */
  unpark(window) {
    window.held = new Set([...window.parked.splice(0), ...window.held].sort((a, b) => a.tag - b.tag));
  }

  /**
   * @param {Window} window
   * @returns {number[]} the tags to requeue
   */
  dropParked(window) {
    return this.#drop(window.parked.splice(0));
  }

  /**
   * Whether jobs that are set aside leave the twin too little for the slots. No sooner, because a new one takes more.
   * @param {Window} window
   * @param {string} consumer
   */
  isBlocked(window, consumer) {
    const count = window.aside.count(consumer);
    return count > 0 && window.size - count < this.#slots && window.held.size === 0;
  }

  /** @param {string} consumer whether the application has an unsettled job that RabbitMQ delivered with this tag */
  hasJobOf(consumer) {
    return [...this.#running.values(), ...this.#waiting.values()].some((job) => job.consumer === consumer);
  }

  /**
   * Records a delivery that is never held back: one from another queue, or from basic.get.
   * @param {number} tag
   * @param {number} now
   * @returns {number} the tag to show
   */
  pass(tag, now) {
    this.#unshownTags.add(tag);
    return this.#add(tag, { since: now });
  }

  /**
   * Holds a delivery until release() returns it, unless it goes aside unseen.
   * @param {Window} window
   * @param {Delivery} delivery
   */
  hold(window, delivery) {
    const { candidate } = delivery;
    if (candidate && this.#maySetAside(window) && window.aside.addUnseen(candidate, candidate.arrivedAt)) {
      this.#hideTag(delivery.tag);
      return;
    }
    window.held.add(delivery);
    this.#unshownTags.add(delivery.tag);
  }

  /**
   * @param {number} now
   * @returns {{ delivery: Delivery, shownTag: number } | undefined} the next delivery for the application, if one fits into its window
   */
  release(now) {
    const window = this.#readyWindow();
    if (!window) return undefined;
    const [delivery] = window.held;
    window.held.delete(delivery);
    window.used++;
    const { tag, consumer, id, messageId, isRedelivered, candidate } = delivery;
    return { delivery, shownTag: this.#add(tag, { consumer, id, messageId, isRedelivered, candidate, window, since: now }) };
  }

  /**
   * Records an ack, a nack or a reject.
   * @param {{ deliveryTag: number, multiple?: boolean, requeue?: boolean, isRejection?: boolean }} frame with the application's tag
   * @param {Report['outcome']} outcome
   * @param {number} now
   * @returns {{ singles?: number[], report?: Report }} `singles` are RabbitMQ's tags to settle one by one, in place of the frame
   */
  settle({ deliveryTag, multiple, requeue = false, isRejection = false }, outcome, now) {
    const isKnown = this.#running.has(deliveryTag) || this.#waiting.has(deliveryTag) || (multiple && deliveryTag === 0);
    // RabbitMQ will close the channel, as it would without the package. It must not take the tag for another job's.
    if (!isKnown) return deliveryTag > 0 && deliveryTag <= this.#highestSwappedTag ? { singles: [UNKNOWN_TAG] } : {};
    const { tags, mustSplit } = multiple
      ? this.#coveredBy(deliveryTag) : { tags: [deliveryTag], mustSplit: this.#renumbered.has(deliveryTag) };
    const sent = requeue ? tags.filter((tag) => !this.#setAside(tag, now, isRejection)) : tags;
    const singles = mustSplit || sent.length < tags.length ? sent.map((tag) => this.#renumbered.get(tag) ?? tag) : undefined;
    if (outcome === 'ok' && tags.length === 1) this.#learnSlots(tags[0]);
    const job = tags.length === 1 ? this.#running.get(tags[0]) : undefined;
    this.#informPaces(tags, requeue, now);
    for (const tag of tags) this.#remove(tag);
    while (this.#waiting.size > 0 && this.#running.size < this.#slots) this.#startOldest().since = now;
    return {
      singles,
      report: job?.id ? { id: job.id, durationMs: now - job.since, outcome, endedAt: now } : undefined,
    };
  }

  /** RabbitMQ requeues all that it delivers before it answers basic.recover, so nothing is released until endRecover(). */
  beginRecover() {
    this.#pendingRecovers++;
  }

  endRecover() {
    this.#pendingRecovers--;
    this.#unshownTags.clear();
    for (const tag of this.#received()) this.#remove(tag);
    for (const window of this.#windows) {
      window.held.clear();
      window.parked = [];
      window.aside.takeAll();
    }
  }

  /**
   * @param {number} shownTag of a job that the application requeues
   * @param {number} now
   * @param {boolean} isRejection
   * @returns {boolean} whether its nack must wait
   */
  #setAside(shownTag, now, isRejection) {
    const { window, candidate } = this.#running.get(shownTag) ?? this.#waiting.get(shownTag) ?? {};
    if (!window || !candidate || !this.#maySetAside(window) || !window.aside.addFailed(candidate, now, isRejection)) return false;
    this.#hideTag(candidate.tag);
    return true;
  }

  /** @param {Window} window without a limit, every job is delivered anyway */
  #maySetAside(window) {
    return window.size !== Infinity && this.#windows.has(window);
  }

  /** @param {number} tag of a job that is set aside, which no ack of the application may reach */
  #hideTag(tag) {
    this.#highestSwappedTag = Math.max(this.#highestSwappedTag, tag);
  }

  /**
   * @param {Delivery[]} deliveries they will never be shown, so each takes its own tag with it, or else the lowest
   * @returns {number[]} the tags to requeue
   */
  #drop(deliveries) {
    const tags = deliveries.map(({ tag }) => tag);
    for (const tag of tags) {
      if (!this.#unshownTags.delete(tag)) this.#takeLowestTag();
    }
    return this.#pendingRecovers === 0 ? tags : [];
  }

  #takeLowestTag() {
    const [tag] = this.#unshownTags;
    this.#unshownTags.delete(tag);
    return tag;
  }

  #received() {
    return [...this.#running.keys(), ...this.#waiting.keys()];
  }

  #readyWindow() {
    if (this.#pendingRecovers > 0) return undefined;
    for (const window of this.#windows) {
      if (window.held.size > 0 && window.used < window.size) return window;
    }
    return undefined;
  }

  /**
   * The application means all that it received up to this delivery, while RabbitMQ would settle all lower tags. The two differ once
   * a delivery was held back. Tag 0 would also cover the excess that is still on its way.
   * @param {number} last
   */
  #coveredBy(last) {
    if (last === 0) return { tags: this.#received(), mustSplit: this.#hadWindow };
    while (this.#waiting.has(last)) this.#startOldest();
    const tags = [];
    for (const tag of this.#running.keys()) {
      tags.push(tag);
      if (tag === last) break;
    }
    const holdsLowerTag = [...this.#windows].some(({ held: [oldest], parked, aside }) => (
      oldest?.tag < last || parked[0]?.tag < last || aside.size > 0));
    return { tags, mustSplit: holdsLowerTag || this.#renumbered.size > 0 };
  }

  /**
   * @param {number[]} tags
   * @param {boolean} requeue
   * @param {number} now
   */
  #informPaces(tags, requeue, now) {
    for (const tag of tags) {
      const job = this.#running.get(tag) ?? this.#waiting.get(tag);
      const pace = job?.window?.pace;
      if (!job || !pace) continue;
      if (requeue && job.isRedelivered) pace.noteRepeatedFailure(now);
      else if (this.#running.has(tag)) pace.noteJob(now - job.since);
    }
  }

  /** @param {number} ackedTag */
  #learnSlots(ackedTag) {
    while (this.#waiting.has(ackedTag)) {
      this.#startOldest();
      this.#slots++;
      this.#crowdedAcks = 0;
    }
    if (this.#waiting.size >= CROWDED_JOBS_PER_SLOT * this.#slots) this.#crowdedAcks++;
  }

  #startOldest() {
    this.#cursor ??= this.#waiting.entries();
    const [tag, job] = this.#cursor.next().value;
    this.#waiting.delete(tag);
    this.#running.set(tag, job);
    return job;
  }

  /**
   * @param {number} tag RabbitMQ's
   * @param {Job} job
   * @returns {number} the tag to show
   */
  #add(tag, job) {
    const shownTag = this.#takeLowestTag();
    if (shownTag !== tag) {
      this.#renumbered.set(shownTag, tag);
      this.#highestSwappedTag = Math.max(this.#highestSwappedTag, shownTag, tag);
    }
    (this.#running.size < this.#slots ? this.#running : this.#waiting).set(shownTag, job);
    return shownTag;
  }

  /** @param {number} tag */
  #remove(tag) {
    const jobs = this.#running.has(tag) ? this.#running : this.#waiting;
    const window = jobs.get(tag)?.window;
    jobs.delete(tag);
    this.#renumbered.delete(tag);
    if (jobs === this.#waiting) this.#cursor = undefined; // an idle iterator would keep the map's old tables alive
    if (window && !window.isDraining) window.used--;
  }
}

exports.Ledger = Ledger;
