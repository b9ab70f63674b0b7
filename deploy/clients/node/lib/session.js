// What the channels of one of the application's connections share: the settings, the second connection, probes, counts and reports.
'use strict';
const { openChannel } = require('./library.js');
const { Link } = require('./link.js');
const { Reporter } = require('./reporter.js');
const { ignore } = require('./warnings.js');

/** @import { Settings } from './settings.js' */
/** @import { Channel, Connection, Library, Login, Origin } from './types' */
/** @typedef {Error & { code?: number }} Refusal */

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

class Session {
  #connection;
  /** @type {Map<string, Promise<Refusal | undefined>>} the pending probe of each work queue */
  #probes = new Map();

  /**
   * @param {Connection} connection
   * @param {{ library: Library, settings: Settings, origin: Origin, login: Login }} context
   */
  constructor(connection, { library, settings, origin, login }) {
    this.#connection = connection;
    this.library = library;
    this.settings = settings;
    this.link = new Link(library, origin, login);
    this.reporter = new Reporter(this.link, settings.reports);
    connection.once('close', () => this.#close());
  }

  /**
   * RabbitMQ closes a connection only after its probes, which can take a minute. So they use the second connection, unless that
   * is refused or blocked.
   * @param {string} queue
   * @returns {Promise<Refusal | undefined>} why the queue cannot be consumed, if so; never rejected
   */
  probe(queue) {
    const probe = this.#probes.get(queue) ?? this.#probeOnLink(queue)
      .catch(async () => probeOn(await openChannel(this.library, this.#connection, ignore), queue))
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
      const { messageCount, consumerCount } = await channel.checkQueue(queue);
      await channel.close();
      return consumerCount > 0 ? messageCount : Infinity; // a busy quorum queue answers with zeros
    } catch {
      return Infinity;
    }
  }

  /**
   * @param {string} queue
   * @returns {Promise<Refusal | undefined>}
   */
  #probeOnLink(queue) {
    return new Promise((resolve, reject) => {
      const giveUp = () => reject(new Error('RabbitMQ has an alarm'));
      if (this.link.isBlocked) {
        giveUp();
        return;
      }
      this.link.once('blocked', giveUp);
      this.link.openChannel(ignore).then((channel) => probeOn(channel, queue)).then(resolve, reject)
        .finally(() => this.link.off('blocked', giveUp));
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
