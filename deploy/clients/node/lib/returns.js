// Returns the jobs that one consumer has set aside to RabbitMQ, when aside.js says so. It keeps the timer and counts the work queue.
'use strict';
const { isOpen } = require('./library.js');

/** @import { Context, Pair } from './pair.js' */

const TICK_MS = 250;

class Returns {
  #pair;
  #context;
  #awaitsTick = false;

  /**
   * @param {Pair} pair
   * @param {Context} context
   */
  constructor(pair, context) {
    this.#pair = pair;
    this.#context = context;
  }

  /** Call it after each delivery and settlement. */
  tend() {
    const { aside } = this.#pair.window;
    if (aside.size === 0 || !isOpen(this.#context.channel)) return;
    const rejections = aside.takeRejections();
    this.#send(rejections, aside.takeDue(performance.now()));
    this.#pair.replaceTwinIfBlocked();
    if (this.#pair.hasTwin && aside.beginCount(performance.now())) this.#count();
    if (this.#awaitsTick) return;
    this.#awaitsTick = true;
    setTimeout(() => {
      this.#awaitsTick = false;
      this.tend();
    }, TICK_MS).unref();
  }

  sendAll() {
    this.#send([], this.#pair.window.aside.takeAll());
  }

  #count() {
    this.#context.session.count(this.#pair.route.work).then((nWaiting) => {
      this.#pair.window.aside.endCount(nWaiting, performance.now());
      this.tend();
    });
  }

  /**
   * A pending basic.recover requeues the jobs instead.
   * @param {number[]} rejections
   * @param {number[]} nacks
   */
  #send(rejections, nacks) {
    const { channel, ledger, sender } = this.#context;
    if (ledger.isRecovering || !isOpen(channel)) return;
    sender.reject(rejections, true);
    sender.nack(nacks);
  }
}

exports.Returns = Returns;
