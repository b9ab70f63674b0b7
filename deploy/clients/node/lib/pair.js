// One of the application's consumers of a listed queue, and the life of its twin: its subscription, its replacement and its end.
'use strict';
const { randomUUID } = require('node:crypto');
const { cancelsOnTimeout, isOpen } = require('./library.js');
const { Returns } = require('./returns.js');
const { Search } = require('./search.js');
const { shortQueueOf } = require('./settings.js');
const { Shift } = require('./shift.js');
const { ignore, warnOnce, warnUnordered } = require('./warnings.js');

/** @import { Ledger } from './ledger.js' */
/** @import { Sender } from './sender.js' */
/** @import { Refusal, Session } from './session.js' */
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

const ACCESS_REFUSED = 403;
const SHORT_TAG_PREFIX = 'harbinger.short.';

// A quorum queue refuses a consumer on such a channel by closing the connection, and a probe does not reveal a queue's type.
const GLOBAL_PREFETCH = 'the channel has a global prefetch';

/**
 * @param {number} asked 0 means unlimited
 * @param {number} limit likewise
 */
function limited(asked, limit = 0) {
  return limit ? Math.min(asked || limit, limit) : asked;
}

/** @param {string} twinTag */
function isShortTag(twinTag) {
  return twinTag.startsWith(SHORT_TAG_PREFIX);
}

class Pair {
  isOnIntake = true; // RabbitMQ knows the application's consumer, as it does except in the short role
  #context;
  #fields;
  #prefetch;
  #twinTag = '';
  /** @type {'probing' | 'subscribed' | 'stopped'} 'stopped' is final */
  #twin = 'probing';
  /** @type {{ tag: string, search: Search } | undefined} a twin that a consumer timeout may have cancelled, until the probes decide */
  #suspect;
  /** @type {Shift | undefined} */
  #shift;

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
    this.route = { queue: this.queue, work };
    this.work = this.#searchFor(work);
    this.short = this.#searchFor(shortQueueOf(work));
    this.tag = tag;
    this.window = context.ledger.openWindow(prefetch, this.queue);
    this.returns = new Returns(this, context);
  }

  get hasTwin() {
    return this.#twin === 'subscribed';
  }

  /** Whether the twin consumes the short queue. */
  get isShort() {
    return this.hasTwin && isShortTag(this.#twinTag);
  }

  get hasJobFromIntake() {
    return this.#context.ledger.hasJobOf(this.tag) || [...this.window.held].some(({ consumer }) => consumer === this.tag);
  }

  isWanted() {
    return this.#twin !== 'stopped' && isOpen(this.#context.channel);
  }

  start() {
    const { pairs, session } = this.#context;
    pairs.set(this.tag, this);
    this.#renewTwinTag();
    const lookout = session.settings.only && session.lookoutFor(this.route);
    this.#shift = lookout && new Shift(this, session, lookout);
    if (this.#shift) this.#shift.follow();
    else this.work.start();
  }

  /** A new prefetch needs a new twin. The old one serves until a probe has succeeded. */
  followPace() {
    const before = this.#twinPrefetch();
    this.window.pace?.update(this.#context.sender.trip.ms, performance.now());
    if (this.#twinPrefetch() !== before) this.#replaceTwin();
  }

  /** A new twin frees the prefetch of the jobs that are set aside. */
  replaceTwinIfBlocked() {
    if (this.#context.ledger.isBlocked(this.window, this.#twinTag)) this.#replaceTwin();
  }

  stopTwin() {
    if (this.hasTwin) this.#cancelTwin(ignore);
    this.#twin = 'stopped';
    this.#requeueParked();
  }

  /** Call it before the global prefetch is sent, because a quorum intake would refuse the consumer afterwards. */
  stopForGlobalPrefetch() {
    warnUnordered([this.queue], GLOBAL_PREFETCH);
    if (this.isWanted()) this.rejoinIntake();
    this.stopTwin();
  }

  /**
   * The cancel does not say whether the twin's queue has gone or a job is overdue. In the second case RabbitMQ has requeued that job,
   * which may be a held one, and keeps the consumer until the client cancels it too.
   * @param {string} consumerTag of the present twin or an earlier one, which RabbitMQ has cancelled
   */
  onTwinCancel(consumerTag) {
    const { channel, ledger } = this.#context;
    if (!this.hasTwin || consumerTag !== this.#twinTag) return;
    const search = this.isShort ? this.short : this.work;
    this.dropTwin();
    if (cancelsOnTimeout(channel.connection)) {
      this.#suspect = { tag: consumerTag, search };
      ledger.park(this.window, consumerTag);
    }
    search.doubt();
    if (search === this.short) this.#shift?.onShortCancel();
    this.#shift?.follow();
  }

  /** Cancels the twin, which a later one may follow. */
  dropTwin() {
    const { pairs, sender } = this.#context;
    const oldTag = this.#twinTag;
    this.#renewTwinTag();
    this.#twin = 'probing';
    sender.cancel(oldTag, () => pairs.delete(oldTag));
  }

  /** @param {Search} search its queue has just passed a probe */
  subscribeTwin(search) {
    const { onTwin, pairs, sender } = this.#context;
    const oldTag = this.hasTwin && this.#twinTag;
    if (!oldTag) pairs.delete(this.#twinTag);
    this.#renewTwinTag(search === this.short ? SHORT_TAG_PREFIX : undefined);
    this.#twin = 'subscribed';
    onTwin();
    sender.usePrefetch(this.#twinPrefetch());
    sender.consume({ ...this.#fields, queue: search.queue, consumerTag: this.#twinTag });
    if (oldTag) this.#cancelWithoutAcks(oldTag, () => pairs.delete(oldTag));
  }

  /** @param {() => void} onLeft */
  leaveIntake(onLeft) {
    this.isOnIntake = false;
    this.#cancelWithoutAcks(this.tag, onLeft);
  }

  rejoinIntake() {
    if (this.isOnIntake) return;
    this.isOnIntake = true;
    this.#context.sender.usePrefetch(this.#prefetch);
    this.#context.sender.consume({ ...this.#fields, consumerTag: this.tag });
  }

  /** Ends the application's consumer, and tells it as if RabbitMQ had done so. */
  endAsCancelled() {
    const { channel, ledger, pairs, sender, session } = this.#context;
    this.stopTwin();
    ledger.blockWindow(this.window);
    sender.cancel(this.tag, () => {
      if (pairs.get(this.tag) !== this) return; // RabbitMQ has cancelled it meanwhile, and the application knows
      this.forget();
      channel.accept({ id: session.library.defs.BasicCancel, fields: { consumerTag: this.tag, nowait: true } });
    });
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

  #replaceTwin() {
    if (this.hasTwin) (this.isShort ? this.short : this.work).renew();
  }

  /** @param {string} queue */
  #searchFor(queue) {
    /** @type {Search} */
    const search = new Search(this.#context.session, queue, {
      isWanted: () => this.isWanted(),
      onUsable: () => this.#onUsable(search),
      onRefusal: (refusal) => this.#onRefusal(search, refusal),
    });
    return search;
  }

  /** @param {Search} search */
  #onUsable(search) {
    if (this.#suspect?.search === search) this.#onTimeout(this.#suspect.tag);
    if (!this.isWanted()) return;
    if (this.#context.sender.hasGlobalPrefetch) this.stopForGlobalPrefetch(); // it was set before RabbitMQ had confirmed the consumer
    else if (this.#shift) this.#shift.onUsable(search);
    else this.subscribeTwin(search);
    this.#shift?.follow();
  }

  /**
   * @param {Search} search
   * @param {Refusal} refusal
   */
  #onRefusal(search, refusal) {
    if (this.#suspect?.search === search) this.#ruleOutTimeout();
    if (search === this.short) {
      this.#shift?.onShortRefusal(refusal);
    } else {
      const state = refusal.code === ACCESS_REFUSED ? 'forbidden to this user' : 'missing or unavailable';
      warnOnce(`the jobs of '${this.queue}' are not ordered while the work queue '${search.queue}' is ${state}`, refusal);
    }
    this.#shift?.follow();
  }

  /** The twin's queue has gone, so the parked jobs exist only here. */
  #ruleOutTimeout() {
    this.#suspect = undefined;
    this.#context.ledger.unpark(this.window);
    this.#context.releaseSoon();
  }

  /**
   * The twin's queue was there all along. If the application still has a job of that twin, its consumer ends as without the package.
   * @param {string} twinTag
   */
  #onTimeout(twinTag) {
    this.#requeueParked();
    if (this.#context.ledger.hasJobOf(twinTag)) this.endAsCancelled();
  }

  /** RabbitMQ ignores the rejection of a job that it has requeued already. */
  #requeueParked() {
    this.#suspect = undefined;
    this.#context.sender.reject(this.#context.ledger.dropParked(this.window), true);
  }

  /** The old tag stays known, for the deliveries that are on their way. */
  #renewTwinTag(prefix = 'harbinger.') {
    this.#twinTag = prefix + randomUUID();
    this.#context.pairs.set(this.#twinTag, this);
  }

  /**
   * A quorum queue requeues a delivery that crosses a cancel, so no ack should make room for one.
   * @param {string} tag
   * @param {() => void} onCancelled
   */
  #cancelWithoutAcks(tag, onCancelled) {
    const { sender } = this.#context;
    sender.defer();
    sender.cancel(tag, () => {
      sender.sendDeferred();
      onCancelled();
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
exports.isShortTag = isShortTag;
exports.limited = limited;
