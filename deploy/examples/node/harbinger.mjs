// Runs an amqplib worker for Harbinger's sidecar. Copy this file beside your worker, and call:
//
//     await consume('amqp://guest:guest@127.0.0.1:5672/', 'jobs', handle);
//
// The worker takes its jobs from the work queue, and from your own queue while Harbinger is down. It tells Harbinger how long
// each job took. It declares nothing, so the worker and the daemon can start in either order.
//
// For an existing worker, use the package harbinger-worker instead (share/harbinger/clients/node). It keeps the worker's own
// connection, acks and error handling, whereas this module drops or dead-letters every job whose handler throws.
import { performance } from 'node:perf_hooks';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { types } from 'node:util';
import amqp from 'amqplib';

const BATCH_DELAY_MS = 200; // how long a report waits for others to join it
const BATCH_SIZE = 100; // with MAX_ID_LENGTH, this keeps a batch below the daemon's limit of 256 KiB
const MAX_ID_LENGTH = 2048;
const MAX_WAITING_REPORTS = 10000;
const FLUSH_TIMEOUT_MS = 5000;
const REST_MS = 10000; // without a job, after which the reports' connection closes
const POLL_MS = 250;
const ANSWER_MS = 2000; // how long the worker waits for an answer about a queue before it goes on without one
const MAX_NAME_BYTES = 255;
const MAX_PREFETCH = 65535;
const EXTRA_PREFETCH = [1, 14]; // of a queue's extra consumers, which raise the prefetch for each slot from 1 to 2 and to 16
const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveDelay: 60000, timeout: 10000 };

/**
 * Calls `handle(body, message)` for each job, and for at most `concurrency` jobs at a time.
 *
 * A job is acknowledged when the handler returns, and rejected without requeue when it throws. The call reconnects after a lost
 * connection, and waits for a queue that is missing. It fails if RabbitMQ refuses the first login, or if the handler cannot run
 * a job. When `signal` is aborted, or without `signal` on SIGTERM, it cancels its consumers, requeues the jobs that it has not
 * started, finishes the running ones and resolves.
 *
 * The prefetch is `concurrency`, and 2 or 16 times that while the jobs are short compared with the round trip to RabbitMQ.
 *
 * Both connections use the URL's heartbeat, as in ?heartbeat=30. A handler must not block the event loop for that long.
 *
 * Without `work`, the work queue is harbinger.work.QUEUE, and harbinger.work for as long as that is missing or forbidden.
 *
 * @param {string} url
 * @param {string} queue The application's queue.
 * @param {(body: Buffer, message: import('amqplib').ConsumeMessage) => unknown} handle
 * @param {{work?: string, reports?: string, concurrency?: number, signal?: AbortSignal}} [options]
 * @returns {Promise<void>}
 */
export async function consume(url, queue, handle, options = {}) {
  const { work = 'harbinger.work', reports = 'harbinger.reports', concurrency = 1 } = options;
  if (!/^amqps?:\/\//.test(url)) throw new TypeError('url must start with amqp:// or amqps://');
  if (!queue || !work) throw new TypeError("queue and work must name the application's queue and Harbinger's work queue");
  checkHandler(handle);
  if (!Number.isInteger(concurrency) || concurrency < 1 || concurrency > MAX_PREFETCH) {
    throw new RangeError(`concurrency must be a whole number from 1 to 65535, not ${concurrency}`);
  }
  const terminated = new AbortController();
  const terminate = () => terminated.abort();
  const stop = options.signal ?? terminated.signal;
  if (!options.signal) process.on('SIGTERM', terminate);
  const reporter = new Reporter(url, reports, () => jobs.running.size > 0);
  const jobs = new Jobs(handle, concurrency, reporter, stop);
  const queues = new Queues(queue, work, options.work === undefined, jobs);
  try {
    for await (const link of links(url, stop)) {
      await serve(link, queues, jobs, stop);
      await link.close();
    }
  } finally {
    await jobs.finished();
    await reporter.close();
    process.off('SIGTERM', terminate);
  }
}

/**
 * Refuses a handler with which every job would be rejected, or acknowledged without having run.
 * @param {unknown} handle
 */
function checkHandler(handle) {
  if (typeof handle !== 'function') throw new TypeError("handle must be a function that takes a job's body");
  const isClass = Object.hasOwn(handle, 'prototype') && /^class\b/.test(Function.prototype.toString.call(handle));
  if (isClass || types.isGeneratorFunction(handle)) {
    throw new TypeError('handle must be a plain or async function that takes (body, message), not a class or a generator');
  }
  // JavaScript does not tell whether a parameter is optional, so such a handler may work.
  if (handle.length > 2) {
    console.warn(`harbinger: handle has ${handle.length} parameters, but gets only (body, message). If it throws, the job is rejected.`);
  }
}

/**
 * Resolves after `ms`, or as soon as one of the signals is aborted.
 * @param {number} ms
 * @param {AbortSignal[]} signals
 * @returns {Promise<void>}
 */
function pause(ms, ...signals) {
  return new Promise((resolve) => {
    const timer = ms < Infinity ? setTimeout(end, ms) : undefined;
    function end() {
      clearTimeout(timer);
      for (const signal of signals) signal.removeEventListener('abort', end);
      resolve();
    }
    for (const signal of signals) signal.addEventListener('abort', end);
    if (signals.some((signal) => signal.aborted)) end();
  });
}

/** Spaces attempts by a second, and by ten after a minute of failures, because each one leaves a line in RabbitMQ's log. */
class Retry {
  failures = 0;

  /** @param {string} what @param {Error} error @returns {number} The milliseconds until the next attempt. */
  fail(what, error) {
    if (this.failures++ === 0) console.warn(`harbinger: ${what}, and will keep trying: ${error.message || error}`);
    return this.failures < 60 ? 1000 : 10000;
  }
}

/** A connection or a channel. amqplib throws an 'error' event that has no listener, and emits 'close' after it. */
class Link {
  /** @param {import('amqplib').ChannelModel | import('amqplib').Channel} part */
  constructor(part) {
    const closed = new AbortController();
    this.part = part;
    this.closed = closed.signal;
    part.on('error', (error) => { this.error = error; });
    part.on('close', () => closed.abort());
  }

  /** @param {string} url */
  static async connect(url) {
    return new Link(await amqp.connect(url, SOCKET_OPTIONS));
  }

  async channel() {
    return new Link(await this.part.createChannel());
  }

  /** amqplib's promise never settles if the connection is lost meanwhile. */
  async close() {
    await Promise.race([this.part.close().catch(() => {}), pause(Infinity, this.closed)]);
  }
}

/**
 * Yields a new connection whenever the caller has lost the last one.
 * @param {string} url
 * @param {AbortSignal} stop
 */
async function* links(url, stop) {
  const retry = new Retry();
  let hasLoggedIn = false;
  while (!stop.aborted) {
    let link;
    try {
      link = await Link.connect(url);
    } catch (error) {
      if (!hasLoggedIn && /ACCESS.REFUSED|ConnectionClose|Invalid URL/.test(error.message)) throw error;
      await pause(retry.fail('cannot connect to RabbitMQ', error), stop);
      continue;
    }
    hasLoggedIn = true;
    retry.failures = 0;
    yield link;
    if (!stop.aborted) console.warn(`harbinger: lost the connection to RabbitMQ, reconnecting: ${link.error?.message ?? 'closed'}`);
    await pause(1000, stop);
  }
}

/**
 * Chooses how many extra consumers each queue has. Times are in milliseconds.
 *
 * A job that waits in a worker cannot be overtaken, but a prefetch of 1 idles a slot for a round trip after each job.
 * So the prefetch for each slot follows the last 256 jobs. A trip is the shortest of at least three synchronous calls to
 * RabbitMQ, plus 0.5 ms. The first row that fits applies:
 *
 *     fewer than 16 jobs                                                                              1
 *     a mean of 50 trips or more (64 while the prefetch is above 1)                                   1
 *     at least 64 jobs, none of 50 ms or more, and a mean below 2 trips (4 while the prefetch is 16)  16
 *     otherwise                                                                                       2
 *
 * The prefetch narrows at once, and widens at most once a second. A single active consumer keeps a prefetch of 1 for each slot.
 */
class Pace {
  nExtras = 0;
  shortestCall = Infinity;
  /** @type {number[]} */
  durations = [];
  total = 0;
  nLong = 0;
  changedAt = -Infinity;

  /** @param {number} duration */
  noteCall(duration) {
    this.shortestCall = Math.min(this.shortestCall, duration);
  }

  /** @param {number} duration @param {number} now @returns {boolean} Whether `nExtras` has changed. */
  noteJob(duration, now) {
    const oldest = this.durations.length === 256 ? this.durations.shift() : 0;
    this.durations.push(duration);
    this.total += duration - oldest;
    this.nLong += Number(duration >= 50) - Number(oldest >= 50);
    const wanted = this.wanted();
    if (wanted === this.nExtras || (wanted > this.nExtras && now < this.changedAt + 1000)) return false;
    Object.assign(this, { nExtras: wanted, changedAt: now });
    return true;
  }

  wanted() {
    const nJobs = this.durations.length;
    const tripsPerJob = this.total / nJobs / (this.shortestCall + 0.5); // a delivery takes longer than the quickest call
    if (nJobs < 16 || this.shortestCall === Infinity || tripsPerJob >= (this.nExtras > 0 ? 64 : 50)) return 0;
    return nJobs >= 64 && this.nLong === 0 && tripsPerJob < (this.nExtras === 2 ? 4 : 2) ? 2 : 1;
  }
}

/**
 * The consumer of one queue. It has its own channel, because RabbitMQ closes the channel if the queue is missing.
 *
 * A consumer's prefetch is fixed, and replacing a single active consumer would cost it its place. So extra consumers provide any
 * prefetch above the concurrency. Their priority is lower, so that RabbitMQ prefers an idle worker.
 */
class Subscription {
  retry = new Retry();
  hasConsumed = false;
  isAsking = false;
  dueAt = 0;
  triedAt = 0;
  deliveredAt = 0;

  /** @param {string} queue @param {Jobs} jobs */
  constructor(queue, jobs) {
    Object.assign(this, { queue, jobs });
  }

  get isActive() {
    return Boolean(this.consumer?.tag) && !this.consumer.isCancelled && !this.channel.closed.aborted;
  }

  /**
   * Starts the consumer if it is not running: at first, and after RabbitMQ has cancelled it or closed its channel.
   * RabbitMQ 4 takes a minute to refuse a classic queue whose node is down, and the other queues must not wait for that.
   * @param {Link} link
   */
  async renew(link, note = '') {
    if (this.jobs.stop.aborted || this.isActive || this.isAsking || performance.now() < this.dueAt) return;
    const answered = new AbortController();
    this.isAsking = true;
    Promise.race([this.subscribe(link, note), pause(Infinity, link.closed, answered.signal)]).then(() => {
      this.isAsking = false;
      answered.abort();
    });
    await pause(ANSWER_MS, answered.signal);
  }

  /** @param {Link} link @param {string} note */
  async subscribe(link, note) {
    const consumer = { tag: '', isCancelled: false, extraTags: [], resized: Promise.resolve() };
    const leftovers = this.consumer?.extraTags.splice(0) ?? [];
    Object.assign(this, { consumer, triedAt: performance.now() });
    try {
      if (!this.channel || this.channel.closed.aborted) this.channel = await this.timed(link.channel());
      const { channel, jobs } = this;
      for (const tag of leftovers) await channel.part.cancel(tag);
      consumer.tag = await this.addConsumer(1, undefined, () => { consumer.isCancelled = true; });
      this.hasConsumed = true;
      this.retry.failures = 0;
      if (jobs.stop.aborted) await this.leave();
      else this.resize();
    } catch (error) {
      if (link.closed.aborted) return;
      this.dueAt = performance.now() + this.retry.fail(`cannot consume queue '${this.queue}'${note}`, error);
    }
  }

  /** @template T @param {Promise<T>} call */
  async timed(call) {
    const started = performance.now();
    const result = await call;
    this.jobs.pace.noteCall(performance.now() - started);
    return result;
  }

  /** @param {number} prefetchPerSlot @param {number | undefined} priority @returns {Promise<string>} The consumer's tag. */
  async addConsumer(prefetchPerSlot, priority, onCancelled = () => {}) {
    const { channel, jobs } = this;
    const deliver = (message) => {
      this.deliveredAt = performance.now();
      if (message) jobs.add(channel, message);
      else onCancelled();
    };
    await this.timed(channel.part.prefetch(Math.min(prefetchPerSlot * jobs.concurrency, MAX_PREFETCH)));
    return (await this.timed(channel.part.consume(this.queue, deliver, { priority }))).consumerTag;
  }

  /** Adds or cancels extra consumers, one change at a time. amqplib passes on the deliveries that cross a cancel. */
  async resize() {
    if (!this.isActive) return;
    const { channel, consumer } = this;
    const { extraTags } = consumer;
    consumer.resized = consumer.resized.then(async () => {
      while (extraTags.length > this.jobs.pace.nExtras) await channel.part.cancel(extraTags.pop());
      while (extraTags.length < this.jobs.pace.nExtras && !consumer.isCancelled) {
        extraTags.push(await this.addConsumer(EXTRA_PREFETCH[extraTags.length], -1));
      }
    }).catch(() => {}); // the channel is closed, and renew() finds out why
    await consumer.resized;
  }

  async cancel() {
    const { channel, consumer } = this;
    consumer.isCancelled = true;
    await consumer.resized;
    for (const tag of [...consumer.extraTags.splice(0), consumer.tag]) await channel.part.cancel(tag);
  }

  /** Gives the jobs that have not been started to other workers. It cancels first, or they would come back here. */
  async leave() {
    const { channel } = this;
    try {
      if (this.isActive) await this.cancel();
      for (const message of this.jobs.takeWaiting(channel)) channel.part.reject(message, true);
    } catch {
      // The channel is closed, so RabbitMQ has requeued its jobs.
    }
  }

  /** Returns whether the consumer has ended. The channel stays open for the last acks. */
  async endIfEmpty() {
    if (!this.isActive) return true;
    try {
      if ((await this.channel.part.checkQueue(this.queue)).messageCount > 0) return false;
      await this.cancel();
      return true;
    } catch {
      return false; // the channel is closed, and renew() finds out why
    }
  }
}

/** A worker's subscriptions. `shared` is harbinger.work, while it stands in for the queue's own work queue. */
class Queues {
  /** @param {string} queue @param {string} work @param {boolean} isDefault @param {Jobs} jobs */
  constructor(queue, work, isDefault, jobs) {
    const own = `${work}.${queue}`;
    const mayShare = isDefault && queue !== work && Buffer.byteLength(own) <= MAX_NAME_BYTES;
    this.work = new Subscription(mayShare ? own : work, jobs);
    this.shared = mayShare ? new Subscription(work, jobs) : undefined;
    this.intake = queue !== work ? new Subscription(queue, jobs) : this.work;
    this.all = new Set([this.intake, this.work, this.shared ?? this.work]);
    jobs.onPaceChanged = () => Promise.all([...this.all].map((subscription) => subscription.resize()));
  }

  /**
   * The work queue comes first, because Harbinger stops forwarding if the intake has more consumers.
   * @param {Link} link
   */
  async renew(link) {
    await (this.shared ? this.renewEither(link) : this.work.renew(link));
    await this.intake.renew(link);
  }

  /** @param {Link} link */
  async renewEither(link) {
    const { work, shared } = this;
    // A queue that `shared` stands in for may never appear. There is no hurry unless jobs bypass Harbinger.
    const isUrgent = !shared.isActive || this.intake.deliveredAt > work.triedAt;
    if (isUrgent || performance.now() >= work.triedAt + Math.min(500 * 1.5 ** work.retry.failures, 300000)) {
      await work.renew(link, `, so the worker falls back to '${shared.queue}'`);
    }
    if (shared.hasConsumed || (work.retry.failures > 0 && !work.hasConsumed)) await shared.renew(link);
    // The daemon no longer looks after the queue that the worker leaves, so the worker empties it first. It never goes back,
    // because that queue may come to belong to another application.
    if (work.hasConsumed && !link.closed.aborted && await shared.endIfEmpty()) this.shared = undefined;
  }
}

/**
 * Consumes the queues until the connection is lost or the worker stops.
 * @param {Link} link
 * @param {Queues} queues
 * @param {Jobs} jobs
 * @param {AbortSignal} stop
 */
async function serve(link, queues, jobs, stop) {
  jobs.pace.shortestCall = Infinity; // this connection may lead to another node
  const all = [...queues.all];
  const leave = () => all.forEach((subscription) => subscription.leave());
  stop.addEventListener('abort', leave); // the loop may be waiting for a queue's answer
  while (!stop.aborted && !link.closed.aborted) {
    await queues.renew(link);
    await pause(POLL_MS, stop, link.closed);
  }
  stop.removeEventListener('abort', leave);
  if (link.closed.aborted) return;
  await jobs.finished();
  // This sends the last acks.
  await Promise.all(all.filter(({ isAsking }) => !isAsking).map(({ channel }) => channel?.close()));
  // A clean close would wait for the outstanding answer.
  if (all.some(({ isAsking }) => isAsking)) link.part.connection.stream.destroy(new Error('a queue does not answer'));
}

/** Runs the deliveries of both queues, at most `concurrency` at a time. */
class Jobs {
  /** @type {[Link, import('amqplib').ConsumeMessage][]} */
  waiting = [];
  /** @type {Set<Promise<void>>} */
  running = new Set();
  pace = new Pace();
  onPaceChanged = async () => {};

  /** @param {Function} handle @param {number} concurrency @param {Reporter} reporter @param {AbortSignal} stop */
  constructor(handle, concurrency, reporter, stop) {
    Object.assign(this, { handle, concurrency, reporter, stop });
  }

  /** @param {Link} channel @param {import('amqplib').ConsumeMessage} message */
  add(channel, message) {
    this.waiting.push([channel, message]);
    this.startWaiting();
  }

  /** Removes and returns a channel's messages that have not been started. @param {Link} channel */
  takeWaiting(channel) {
    const taken = this.waiting.filter(([source]) => source === channel);
    this.waiting = this.waiting.filter(([source]) => source !== channel);
    return taken.map(([, message]) => message);
  }

  startWaiting() {
    while (!this.stop.aborted && this.waiting.length > 0 && this.running.size < this.concurrency) {
      const [channel, message] = this.waiting.shift();
      if (channel.closed.aborted) continue; // RabbitMQ has requeued the job
      const job = this.run(channel, message).then(() => {
        this.running.delete(job);
        this.startWaiting();
      });
      this.running.add(job);
    }
  }

  /** @param {Link} channel @param {import('amqplib').ConsumeMessage} message */
  async run(channel, message) {
    const id = message.properties.headers?.['x-harbinger-id']; // a job that did not pass Harbinger has none
    const { handle } = this;
    const started = performance.now();
    let outcome = 'ok';
    try {
      await handle(message.content, message);
    } catch (error) {
      console.error('harbinger: a job has failed, and is rejected:', error);
      outcome = 'error';
    }
    const ended = performance.now();
    if (typeof id === 'string' && id.length <= MAX_ID_LENGTH) this.reporter.add({ id, started, ended, outcome });
    if (this.pace.noteJob(ended - started, ended)) {
      await Promise.race([this.onPaceChanged(), pause(POLL_MS, this.stop)]); // a cancel comes before the ack makes room for another job
    }
    try {
      if (outcome === 'ok') channel.part.ack(message);
      else channel.part.reject(message, false);
    } catch (error) {
      console.warn(`harbinger: the job's channel is closed, so the job will run again: ${error.message}`);
    }
    // amqplib takes up to two turns to write the ack, and the next handler may block the event loop.
    await nextTurn();
    await nextTurn();
  }

  async finished() {
    await Promise.all(this.running);
  }
}

/** @typedef {{id: string, started: number, ended: number, outcome: string}} Report */

/** @param {Report[]} reports */
function encode(reports) {
  const now = performance.now();
  const round = (ms) => Math.round(1000 * ms) / 1000;
  return Buffer.from(JSON.stringify(reports.map(({ id, started, ended, outcome }) => (
    { id, duration_ms: round(ended - started), outcome, ended_ago_ms: round(now - ended) }))));
}

/**
 * Publishes reports in batches, on its own connection, which is closed while the worker is idle.
 *
 * During a memory or disk alarm, RabbitMQ stops reading a connection that publishes. Only the reports then wait, and the acks get
 * through. Reports that cannot be sent are dropped: Harbinger learns from them, but no job depends on one.
 */
class Reporter {
  /** @type {Report[]} */
  waiting = [];
  closing = new AbortController();
  retry = new Retry();
  busyAt = 0;

  /** @param {string} url @param {string} exchange @param {() => boolean} isBusy */
  constructor(url, exchange, isBusy) {
    Object.assign(this, { url, exchange, isBusy });
    this.ended = this.run();
  }

  /** @param {Report} report */
  add(report) {
    this.busyAt = report.ended;
    if (this.waiting.length < MAX_WAITING_REPORTS) this.waiting.push(report);
  }

  async close() {
    const ended = new AbortController();
    this.closing.abort();
    this.ended.then(() => ended.abort());
    await pause(FLUSH_TIMEOUT_MS, ended.signal);
    this.waiting = [];
    // A blocked socket would keep the process alive. The error makes amqplib stop its heartbeat timers too.
    if (!ended.signal.aborted) this.link?.part.connection.stream.destroy(new Error('RabbitMQ does not take the last reports'));
  }

  async run() {
    let delayMs = BATCH_DELAY_MS;
    while (!this.closing.signal.aborted) {
      await pause(delayMs, this.closing.signal);
      delayMs = await this.flush();
      if (this.waiting.length > 0 || this.isBusy()) this.busyAt = performance.now();
      if (this.link && performance.now() >= this.busyAt + REST_MS) await this.disconnect();
    }
    await this.flush();
    await this.disconnect();
  }

  async disconnect() {
    await this.channel?.close(); // without a clean close, RabbitMQ may drop the last batch
    await this.link?.close();
    this.link = undefined;
  }

  /** @returns {Promise<number>} The milliseconds until the next batch. */
  async flush() {
    try {
      while (this.waiting.length > 0) {
        await this.openChannel();
        const body = encode(this.waiting.splice(0, BATCH_SIZE));
        if (!this.channel.part.publish(this.exchange, '', body)) await this.drained();
      }
      return BATCH_DELAY_MS;
    } catch (error) {
      return this.retry.fail(`cannot send reports to exchange '${this.exchange}'`, error);
    }
  }

  async openChannel() {
    const refusal = this.channel?.error;
    if (refusal) {
      this.channel = undefined;
      throw refusal;
    }
    if (!this.link || this.link.closed.aborted) this.link = await Link.connect(this.url);
    if (!this.channel || this.channel.closed.aborted) this.channel = await this.link.channel();
    else this.retry.failures = 0;
  }

  async drained() {
    const drained = new AbortController();
    this.channel.part.once('drain', () => drained.abort());
    await pause(Infinity, drained.signal, this.channel.closed);
  }
}
