// One of the application's consumers of a listed queue, and the life of its twin: the probes, its replacement and its end.
'use strict';
const { randomUUID } = require('node:crypto');
const timers = require('node:timers/promises');
const { cancelsOnTimeout, isOpen } = require('./library.js');
const { Returns } = require('./returns.js');
const { ignore, warnOnce, warnUnordered } = require('./warnings.js');

/** @import { Ledger } from './ledger.js' */
/** @import { Sender } from './sender.js' */
/** @import { Session } from './session.js' */
/** @import { BaseChannel, Fields } from './types' */
/**
 * @typedef {object} Context what the pairs of one channel share
 * @property {BaseChannel} channel
 * @property {Session} session
 * @property {Ledger} ledger
 * @property {Sender} sender
 * @property {Map<string, Pair>} pairs by each of their consumer tags
 * @property {() => void} onTwin a twin is about to subscribe
 * @property {() => void} releaseSoon held deliveries may fit into their window now
 */

// Probes become rarer, because each takes a connection and leaves lines in RabbitMQ's log. A pause is a share of the wait so far.
const PROBE_DELAY_SHARE = 1 / 6;
const MIN_PROBE_DELAY_MS = 1000;
const MAX_PROBE_DELAY_MS = 30000;
// A quorum queue cancels its consumers before its deletion is complete. Until then it passes a probe, but a real consumer would
// close the connection. So after such a cancel, this many successful probes are ignored, unless one fails first.
const DOUBTED_PROBES = 5;
const FRESH_PROBE_MS = 5000; // a twin that RabbitMQ has not cancelled is replaced without a new probe, if the last is no older
const ACCESS_REFUSED = 403;

// A quorum queue refuses a consumer on such a channel by closing the connection, and a probe does not reveal a queue's type.
const GLOBAL_PREFETCH = 'the channel has a global prefetch';

/**
 * @param {number} asked 0 means unlimited
 * @param {number} limit likewise
 */
function limited(asked, limit = 0) {
  return limit ? Math.min(asked || limit, limit) : asked;
}

class Pair {
  #context;
  #fields;
  #prefetch;
  #twinTag = '';
  /** @type {'probing' | 'subscribed' | 'stopped'} 'stopped' is final */
  #twin = 'probing';
  #probedAt = -Infinity; // when the latest successful probe ended
  /** @type {symbol | undefined} identifies the running series of probes */
  #search;
  /** @type {string | undefined} the tag of a twin that a consumer timeout may have cancelled, until the probes have decided */
  #suspect;

  /**
   * @param {Context} context
   * @param {Fields} fields the application's basic.consume, which RabbitMQ has confirmed
   * @param {{ tag: string, work: string, prefetch: number }} consumer
   */
  constructor(context, fields, { tag, work, prefetch }) {
    this.#context = context;
    this.#fields = fields;
    this.#prefetch = prefetch;
    /** @type {string} */
    this.queue = fields.queue;
    this.work = work;
    this.tag = tag;
    this.window = context.ledger.openWindow(prefetch, this.queue);
    this.returns = new Returns(this, context);
  }

  get hasTwin() {
    return this.#twin === 'subscribed';
  }

  start() {
    this.#context.pairs.set(this.tag, this);
    this.#renewTwinTag();
    this.#seekTwin(0);
  }

  /** A new prefetch needs a new twin. The old one serves until a probe has succeeded. */
  followPace() {
    const before = this.#twinPrefetch();
    this.window.pace?.update(this.#context.sender.trip.ms, performance.now());
    if (this.#twinPrefetch() !== before && !this.#search) this.#seekTwin(0);
  }

  /** A new twin frees the prefetch of the jobs that are set aside. */
  replaceTwinIfBlocked() {
    if (!this.#search && this.#context.ledger.isBlocked(this.window, this.#twinTag)) this.#seekTwin(0);
  }

  stopTwin() {
    if (this.hasTwin) this.#cancelTwin(ignore);
    this.#twin = 'stopped';
    this.#requeueParked();
  }

  stopForGlobalPrefetch() {
    warnUnordered([this.queue], GLOBAL_PREFETCH);
    this.stopTwin();
  }

  /**
   * The cancel does not say whether the work queue has gone or a job is overdue. In the second case RabbitMQ has requeued that job,
   * which may be a held one, and keeps the consumer until the client cancels it too.
   * @param {string} consumerTag of the present twin or an earlier one, which RabbitMQ has cancelled
   */
  onTwinCancel(consumerTag) {
    const { channel, ledger, pairs, sender } = this.#context;
    if (!this.hasTwin || consumerTag !== this.#twinTag) return;
    this.#renewTwinTag();
    sender.cancel(consumerTag, () => pairs.delete(consumerTag));
    if (cancelsOnTimeout(channel.connection)) {
      this.#suspect = consumerTag;
      ledger.park(this.window, consumerTag);
    }
    this.#twin = 'probing';
    this.#seekTwin(DOUBTED_PROBES);
  }

  /** Ends a pair whose consumer has gone while its twin may still get deliveries. The application may reuse its tag at once. */
  retire() {
    this.#context.pairs.delete(this.tag);
    this.#context.ledger.blockWindow(this.window);
    this.#cancelTwin(() => this.forget());
  }

  /** RabbitMQ has confirmed the end of both consumers. */
  forget() {
    const { ledger, pairs, sender } = this.#context;
    if (pairs.get(this.tag) === this) pairs.delete(this.tag);
    pairs.delete(this.#twinTag);
    sender.reject(ledger.closeWindow(this.window), true);
    this.returns.sendAll();
  }

  #twinPrefetch() {
    return limited(this.#prefetch, this.window.pace?.limit);
  }

  /** @param {number} doubts how many successful probes to ignore */
  #seekTwin(doubts) {
    this.#probeAndSubscribe(doubts).catch((error) => warnOnce(`cannot consume the work queue '${this.work}'`, error));
  }

  /** @param {number} doubts */
  async #probeAndSubscribe(doubts) {
    const beganAt = performance.now();
    const search = Symbol(this.work);
    this.#search = search;
    const isWanted = () => this.#search === search && this.#twin !== 'stopped' && isOpen(this.#context.channel);
    while (isWanted()) {
      const isFresh = this.hasTwin && performance.now() < this.#probedAt + FRESH_PROBE_MS;
      const refusal = await (isFresh ? undefined : this.#context.session.probe(this.work));
      if (!isWanted()) return;
      if (!refusal && !isFresh) this.#probedAt = performance.now();
      if (!refusal && doubts === 0) {
        this.#search = undefined;
        if (this.#suspect) this.#onTimeout(this.#suspect);
        else this.#subscribeTwin();
        return;
      }
      doubts = refusal ? 0 : doubts - 1;
      if (refusal) {
        if (this.#suspect) this.#ruleOutTimeout();
        const state = refusal.code === ACCESS_REFUSED ? 'forbidden to this user' : 'missing or unavailable';
        warnOnce(`the jobs of '${this.queue}' are not ordered while the work queue '${this.work}' is ${state}`, refusal);
      }
      const delay = Math.max(PROBE_DELAY_SHARE * (performance.now() - beganAt), MIN_PROBE_DELAY_MS);
      await timers.setTimeout(Math.min(delay, MAX_PROBE_DELAY_MS), undefined, { ref: false });
    }
  }

  /** The work queue has gone, so the parked jobs exist only here. */
  #ruleOutTimeout() {
    this.#suspect = undefined;
    this.#context.ledger.unpark(this.window);
    this.#context.releaseSoon();
  }

  /**
   * The work queue was there all along. If the application still has a job of that twin, its consumer ends as without the package.
   * @param {string} twinTag
   */
  #onTimeout(twinTag) {
    const { channel, ledger, pairs, sender, session } = this.#context;
    this.#requeueParked();
    if (!ledger.hasJobOf(twinTag)) {
      this.#subscribeTwin();
      return;
    }
    this.#twin = 'stopped';
    ledger.blockWindow(this.window);
    sender.cancel(this.tag, () => {
      if (pairs.get(this.tag) !== this) return; // RabbitMQ has cancelled it meanwhile, and the application knows
      this.forget();
      channel.accept({ id: session.library.defs.BasicCancel, fields: { consumerTag: this.tag, nowait: true } });
    });
  }

  /** RabbitMQ ignores the rejection of a job that it has requeued already. */
  #requeueParked() {
    this.#suspect = undefined;
    this.#context.sender.reject(this.#context.ledger.dropParked(this.window), true);
  }

  /** The old tag stays known, for the deliveries that are on their way. */
  #renewTwinTag() {
    this.#twinTag = `harbinger.${randomUUID()}`;
    this.#context.pairs.set(this.#twinTag, this);
  }

  #subscribeTwin() {
    const { onTwin, pairs, sender } = this.#context;
    if (sender.hasGlobalPrefetch) { // it was set before RabbitMQ had confirmed the consumer
      this.stopForGlobalPrefetch();
      return;
    }
    const oldTag = this.hasTwin && this.#twinTag;
    if (oldTag) this.#renewTwinTag();
    this.#twin = 'subscribed';
    onTwin();
    sender.usePrefetch(this.#twinPrefetch());
    sender.consume({ ...this.#fields, queue: this.work, consumerTag: this.#twinTag });
    if (!oldTag) return;
    sender.defer(); // a quorum queue requeues a delivery that crosses a cancel, so no ack should make room for one
    sender.cancel(oldTag, () => {
      pairs.delete(oldTag);
      sender.sendDeferred();
    });
  }

  /** @param {() => void} onCancelled */
  #cancelTwin(onCancelled) {
    this.#twin = 'stopped';
    this.#context.sender.cancel(this.#twinTag, onCancelled);
  }
}

exports.GLOBAL_PREFETCH = GLOBAL_PREFETCH;
exports.Pair = Pair;
exports.limited = limited;
