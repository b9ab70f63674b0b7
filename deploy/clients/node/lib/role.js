// Decides whether a consumer is in the short role (CONTRACT.md, rule 13). It does no I/O, and the caller supplies the time in milliseconds.
'use strict';

/** @typedef {{ isMarkerOpen: boolean, nReady?: number }} Answer `nReady` is missing if the short queue was refused */

const FRESH_MS = 5000;
const LONGEST_DRAIN_MS = 30000;
const DRAIN_BREAK_MS = 10000; // in this time a daemon can move the jobs of a sick worker

class Role {
  #openAt = -Infinity;
  #readyAt = -Infinity; // of the latest answer, if it has shown ready jobs
  /** @type {number | undefined} */
  #drainingSince;
  #breakEnd = -Infinity;

  /**
   * @param {Answer} answer
   * @param {number} now
   */
  note({ isMarkerOpen, nReady }, now) {
    if (isMarkerOpen && nReady !== undefined) this.#openAt = now;
    this.#readyAt = nReady ? now : -Infinity;
  }

  /** RabbitMQ has cancelled the short queue's twin, so the earlier answers no longer count. */
  lose() {
    this.#openAt = this.#readyAt = -Infinity;
  }

  /**
   * A drain and its break begin at the call that finds them due.
   * @param {number} now
   */
  isShort(now) {
    const isOpen = now - this.#openAt < FRESH_MS;
    if (isOpen) this.#breakEnd = -Infinity;
    if (isOpen || now - this.#readyAt >= FRESH_MS || now < this.#breakEnd) {
      this.#drainingSince = undefined;
      return isOpen;
    }
    this.#drainingSince ??= now;
    if (now - this.#drainingSince < LONGEST_DRAIN_MS) return true;
    this.#drainingSince = undefined;
    this.#breakEnd = now + DRAIN_BREAK_MS;
    return false;
  }
}

exports.Role = Role;
