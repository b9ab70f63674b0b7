// What the channels of one of the application's connections share: the settings, the second connection, probes, counts and reports.
'use strict';
const { openChannel } = require('./library.js');
const { Link } = require('./link.js');
const { Lookout } = require('./lookout.js');
const { Reporter } = require('./reporter.js');
const { MAX_NAME_BYTES, shortQueueOf } = require('./settings.js');
const { ignore, warnOnce } = require('./warnings.js');

/** @import { Settings } from './settings.js' */
/** @import { Channel, Connection, Library, Login, Origin } from './types' */
/** @typedef {Error & { code?: number }} Refusal */
/** @typedef {{ counts: { messageCount: number, consumerCount: number }[], refusal?: Refusal }} Inspection ends at the first refusal */

const PRECONDITION_FAILED = 406;
const CLOSE_TIMEOUT_MS = 500;

/**
 * RabbitMQ checks a consumer's permission (403) and queue (404) before its arguments (406). So a consumer with an invalid priority
 * learns whether a valid one would be accepted, and never takes a job. Only the passive declare asks the queue itself, and so
 * notices that its node is down.
 * @param {Channel} channel is closed afterwards
 * @param {string} queue
 * @returns {Promise<Refusal | undefined>}
 */
function probeOn(channel, queue) {
  return channel.checkQueue(queue).then(() => channel.consume(queue, ignore, { arguments: { 'x-priority': 'harbinger-probe' } })).then(
    () => channel.close().then(() => undefined),
    (error) => (error.code === PRECONDITION_FAILED ? undefined : error));
}

/**
 * @param {Channel} channel is closed afterwards
 * @param {string[]} queues
 * @returns {Promise<Inspection>}
 */
async function inspectOn(channel, queues) {
  const counts = [];
  try {
    for (const queue of queues) counts.push(await channel.checkQueue(queue));
    await channel.close();
    return { counts };
  } catch (error) {
    return { counts, refusal: /** @type {Refusal} */ (error) };
  }
}

class Session {
  #connection;
  /** @type {Map<string, Promise<Refusal | undefined>>} the pending probe of each queue */
  #probes = new Map();
  /** @type {Map<string, Lookout>} by listed queue */
  #lookouts = new Map();

  /**
   * @param {Connection} connection
   * @param {{ library: Library, settings: Settings, origin: Origin, login: Login }} context
   */
  constructor(connection, { library, settings, origin, login }) {
    this.#connection = connection;
    this.library = library;
    this.settings = settings;
    this.link = new Link(library, origin, login);
    this.reporter = new Reporter(this.link, settings.reports, settings.only);
    connection.once('close', () => this.#close());
  }

  /**
   * @param {string} queue
   * @returns {Promise<Refusal | undefined>} why the queue cannot be consumed, if so; never rejected
   */
  probe(queue) {
    const probe = this.#probes.get(queue) ?? this.#ask((channel) => probeOn(channel, queue))
      .catch((error) => error)
      .finally(() => this.#probes.delete(queue));
    this.#probes.set(queue, probe);
    return probe;
  }

  /**
   * @param {string} queue
   * @returns {Promise<number>} how many jobs wait in it, or infinity if RabbitMQ could not be asked; never rejected
   */
  async count(queue) {
    try {
      const channel = await openChannel(this.library, this.#connection, ignore);
      const { counts: [count] } = await inspectOn(channel, [queue]);
      return count?.consumerCount > 0 ? count.messageCount : Infinity; // a busy quorum queue answers with zeros
    } catch {
      return Infinity;
    }
  }

  /**
   * @param {string[]} queues are declared passively
   * @returns {Promise<Inspection>} never rejected
   */
  inspect(queues) {
    return this.#ask((channel) => inspectOn(channel, queues)).catch((refusal) => ({ counts: [], refusal }));
  }

  /**
   * @param {{ queue: string, work: string }} route
   * @returns {Lookout | undefined} unless the queue can have no marker; the caller must add a follower at once
   */
  lookoutFor({ queue, work }) {
    const short = shortQueueOf(work);
    const marker = `${short}.open`;
    if (Buffer.byteLength(marker) > MAX_NAME_BYTES) {
      warnOnce(`this is an ordinary worker of '${queue}', because the name '${marker}' would exceed ${MAX_NAME_BYTES} bytes`);
      return undefined;
    }
    const lookout = this.#lookouts.get(queue) ?? new Lookout(this, { queue, short, marker }, () => this.#lookouts.delete(queue));
    this.#lookouts.set(queue, lookout);
    return lookout;
  }

  /**
   * RabbitMQ closes a connection only after it has answered, which can take a minute. So questions use the second connection,
   * unless that is refused or blocked.
   * @template T
   * @param {(channel: Channel) => Promise<T>} question closes the channel
   * @returns {Promise<T>}
   */
  #ask(question) {
    return this.#askOnLink(question).catch(async () => question(await openChannel(this.library, this.#connection, ignore)));
  }

  /**
   * @template T
   * @param {(channel: Channel) => Promise<T>} question
   * @returns {Promise<T>}
   */
  #askOnLink(question) {
    return new Promise((resolve, reject) => {
      const giveUp = () => reject(new Error('RabbitMQ has an alarm'));
      if (this.link.isBlocked) {
        giveUp();
        return;
      }
      this.link.once('blocked', giveUp);
      this.link.openChannel(ignore).then(question).then(resolve, reject).finally(() => this.link.off('blocked', giveUp));
    });
  }

  /** The deadline is the only timer that keeps the process alive. */
  #close() {
    const deadline = setTimeout(() => this.link.destroy(), CLOSE_TIMEOUT_MS);
    this.reporter.close().then(() => this.link.close()).catch(ignore).finally(() => {
      clearTimeout(deadline);
      this.link.destroy();
    });
  }
}

exports.Session = Session;
