// Moves one consumer of a worker with the setting `only` between the short role and the ordinary one.
//
// The daemon stops forwarding while the intake has more workers than the work queue. So the consumer leaves the intake before its
// twin leaves the work queue, and rejoins it after the twin is back. amqplib keeps the consumer's callback all the while.
//
// Both steps towards the short role wait until no job from the intake is unsettled. Until then a quorum queue counts a cancelled
// consumer, and on RabbitMQ 3.10 it would deliver those jobs once more to a consumer that rejoins with the same tag.
'use strict';
const { warnForbidden } = require('./lookout.js');
const { Role } = require('./role.js');
const { Search } = require('./search.js');
const { warnOnce } = require('./warnings.js');

/** @import { Lookout } from './lookout.js' */
/** @import { Pair } from './pair.js' */
/** @import { Refusal, Session } from './session.js' */

const WORK_PROBE_LIMIT_MS = 3000; // RabbitMQ can take a minute to answer while the work queue's node is down
const ACCESS_REFUSED = 403;
const NOT_FOUND = 404;

class Shift {
  #pair;
  #lookout;
  #intake;
  #role = new Role();
  /** @type {Lookout['latest']} */
  #noted;
  #isLeaving = false; // RabbitMQ has yet to confirm the cancel, so the intake may still deliver
  /** @type {number | undefined} since when the consumer has been away from the intake without a reason */
  #lateSince;

  /**
   * @param {Pair} pair
   * @param {Session} session
   * @param {Lookout} lookout
   */
  constructor(pair, session, lookout) {
    this.#pair = pair;
    this.#lookout = lookout;
    this.#intake = new Search(session, pair.queue, {
      isWanted: () => pair.isWanted(),
      onUsable: () => this.#rejoin(),
      onRefusal: (refusal) => this.#onIntakeRefusal(refusal),
    });
    lookout.add(this);
  }

  isWanted() {
    return this.#pair.isWanted();
  }

  /** Starts the probes that the next step needs, and stops the others. Call it whenever something may have changed. */
  follow() {
    if (this.#lookout.isNew || !this.isWanted()) return;
    this.#noteAnswer();
    const { work, short, hasTwin, isShort, isOnIntake } = this.#pair;
    const seeksShort = this.#seeksShort();
    if (!seeksShort && !short.isDoubting) short.stop();
    if (seeksShort && !isShort) this.#approach();
    if (seeksShort && !short.isRefused) {
      if (isShort) work.stop();
      this.#intake.stop();
      this.#lateSince = undefined;
      return;
    }
    if (isShort || !hasTwin) work.start();
    if (!isOnIntake) this.#return();
  }

  /** @param {Search} search its queue has passed the probe */
  onUsable(search) {
    const pair = this.#pair;
    if (search === pair.short && !this.#seeksShort()) return;
    if (search === pair.work || this.#hasLeft()) {
      pair.subscribeTwin(search);
    } else if (pair.isOnIntake && !pair.hasJobFromIntake) {
      this.#isLeaving = true;
      pair.leaveIntake(() => {
        this.#isLeaving = false;
        this.follow();
      });
    }
  }

  onShortCancel() {
    this.#role.lose();
  }

  /** @param {Refusal} refusal of the short queue's probe; older RabbitMQs check no permission for a passive declare */
  onShortRefusal(refusal) {
    if (refusal.code === ACCESS_REFUSED) warnForbidden(this.#pair.queue, this.#pair.short.queue, refusal);
  }

  #noteAnswer() {
    const { latest } = this.#lookout;
    if (latest && latest !== this.#noted) this.#role.note(latest.answer, latest.at);
    this.#noted = latest;
  }

  /** After RabbitMQ has cancelled a twin, the worker is ordinary until the probes have told why. */
  #seeksShort() {
    const { work, short } = this.#pair;
    return this.#role.isShort(performance.now()) && !work.isDoubting && !short.isDoubting;
  }

  /** Whether the intake no longer counts the consumer. */
  #hasLeft() {
    return !this.#pair.isOnIntake && !this.#isLeaving && !this.#pair.hasJobFromIntake;
  }

  #approach() {
    const { work, short, hasTwin, hasJobFromIntake } = this.#pair;
    if (this.#isLeaving) return;
    if (!hasJobFromIntake) short.renew();
    else if (!hasTwin) work.start();
  }

  /** The intake needs a probe too, because no cancel has told of its deletion, and a refusal would close the channel. */
  #return() {
    const pair = this.#pair;
    this.#lateSince ??= performance.now();
    const isBack = pair.hasTwin && !pair.isShort;
    if (!isBack && !pair.work.isRefused && performance.now() < this.#lateSince + WORK_PROBE_LIMIT_MS) return;
    if (pair.isShort) pair.dropTwin();
    this.#intake.start();
  }

  #rejoin() {
    this.#intake.stop();
    this.#lateSince = undefined;
    this.#pair.rejoinIntake();
  }

  /** @param {Refusal} refusal a forbidden probe shows nothing, because on some versions it needs more permissions than a consumer */
  #onIntakeRefusal(refusal) {
    if (refusal.code === NOT_FOUND) this.#pair.endAsCancelled();
    else if (refusal.code === ACCESS_REFUSED) this.#rejoin();
    else warnOnce(`cannot consume the queue '${this.#pair.queue}' again after the short role, and will keep trying`, refusal);
  }
}

exports.Shift = Shift;
