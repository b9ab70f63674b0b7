// Counts the short queue and the short marker of one listed queue, for all its consumers on one connection.
'use strict';
const { pause } = require('./search.js');
const { warnOnce } = require('./warnings.js');

/** @import { Answer } from './role.js' */
/** @import { Session } from './session.js' */
/** @typedef {{ isWanted(): boolean, follow(): void }} Follower */

const TICK_MS = 1000;
const FIRST_ANSWER_MS = 2000; // a new consumer waits for no longer
const ACCESS_REFUSED = 403;
const NOT_FOUND = 404;

/**
 * @param {string} queue the listed queue
 * @param {string} name of its short queue or marker
 * @param {unknown} error
 */
function warnForbidden(queue, name, error) {
  warnOnce(`this is an ordinary worker of '${queue}' while the queue '${name}' is forbidden to this user`, error);
}

class Lookout {
  /** There has been no answer, and the time for the first is not up. */
  isNew = true;
  /** @type {{ answer: Answer, at: number } | undefined} */
  latest;
  #session;
  #names;
  #onEnd;
  /** @type {Set<Follower>} */
  #followers = new Set();
  #ticks;
  #hasEnded = false;

  /**
   * @param {Session} session
   * @param {{ queue: string, short: string, marker: string }} names
   * @param {() => void} onEnd is called when no follower is left
   */
  constructor(session, names, onEnd) {
    this.#session = session;
    this.#names = names;
    this.#onEnd = onEnd;
    this.#ticks = setInterval(() => this.#tell(), TICK_MS).unref(); // answers age while a question is pending
    setTimeout(() => this.#endWait(), FIRST_ANSWER_MS).unref();
    this.#run();
  }

  /** @param {Follower} follower */
  add(follower) {
    this.#followers.add(follower);
  }

  #endWait() {
    this.isNew = false;
    this.#tell();
  }

  #tell() {
    if (this.#hasFollowers()) this.#followers.forEach((follower) => follower.follow());
  }

  #hasFollowers() {
    for (const follower of this.#followers) {
      if (!follower.isWanted()) this.#followers.delete(follower);
    }
    if (this.#followers.size === 0 && !this.#hasEnded) {
      this.#hasEnded = true;
      clearInterval(this.#ticks);
      this.#onEnd();
    }
    return !this.#hasEnded;
  }

  /** It keeps the second connection open between two questions, unless it pauses after a refusal. */
  async #run() {
    const { link } = this.#session;
    let answeredAt = performance.now();
    do {
      link.acquire();
      const isComplete = await this.#ask();
      if (isComplete) await pause(0);
      link.release();
      if (isComplete) answeredAt = performance.now();
      else await pause(performance.now() - answeredAt);
    } while (this.#hasFollowers());
  }

  /** @returns {Promise<boolean>} whether both queues were counted */
  async #ask() {
    const { queue, short, marker } = this.#names;
    const { counts: [inShort, inMarker], refusal } = await this.#session.inspect([short, marker]);
    if (refusal?.code === ACCESS_REFUSED) warnForbidden(queue, inShort ? marker : short, refusal);
    else if (refusal && refusal.code !== NOT_FOUND) return false;
    this.latest = { answer: { isMarkerOpen: inMarker?.consumerCount > 0, nReady: inShort?.messageCount }, at: performance.now() };
    this.#endWait();
    return !refusal;
  }
}

exports.Lookout = Lookout;
exports.warnForbidden = warnForbidden;
