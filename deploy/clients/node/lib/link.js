// The package's own connection, for probes and reports. It is open only while it has a user. It has the address, TLS options and
// login of the application's connection, and does not keep the process alive.
'use strict';
const { AsyncResource } = require('node:async_hooks');
const { EventEmitter } = require('node:events');
const { openChannel } = require('./library.js');
const { ignore } = require('./warnings.js');

/** @import { Connection, Library, Login, Origin } from './types' */

const CONNECT_TIMEOUT_MS = 3000;
const RECONNECT_DELAY_MS = 10000;
const LINGER_MS = 1; // a probe hands the connection on to the first status

// An ack can open the connection. An agent that traces sockets must not take that for a part of the job.
const outsideJobs = new AsyncResource('harbinger-worker');

/** Emits 'blocked' when RabbitMQ stops reading the connection because of an alarm. */
class Link extends EventEmitter {
  isBlocked = false;
  #isDestroyed = false;
  #nUsers = 0; // its channels, with those that are opening, and whoever has called acquire()
  /** @type {NodeJS.Timeout | undefined} */
  #lingering;
  #library;
  #origin;
  #login;
  /** @type {Buffer | undefined} */
  #secret;
  /** @type {import('node:net').Socket | undefined} */
  #socket;
  /** @type {Promise<Connection> | undefined} stays rejected for a while after a failure, which spaces the attempts */
  #connection;
  /** @type {Connection | undefined} the value of `#connection` */
  #opened;

  /**
   * @param {Library} library
   * @param {Origin} origin
   * @param {Login} login
   */
  constructor(library, origin, login) {
    super();
    this.setMaxListeners(0); // one for each pending probe
    this.#library = library;
    this.#origin = origin;
    this.#login = login;
  }

  /** @param {(error: Error) => void} onError is called if RabbitMQ closes the channel */
  async openChannel(onError) {
    this.#connection ??= outsideJobs.runInAsyncScope(() => this.#connect()).catch((error) => {
      this.#socket?.destroy();
      setTimeout(() => { this.#connection = undefined; }, RECONNECT_DELAY_MS).unref();
      throw error;
    });
    this.acquire();
    try {
      const channel = await openChannel(this.#library, await this.#connection, onError);
      return channel.once('close', () => this.release());
    } catch (error) {
      this.release();
      throw error;
    }
  }

  /** Keeps the connection until release(), if there is one or a channel opens one. */
  acquire() {
    this.#nUsers++;
    clearTimeout(this.#lingering);
  }

  release() {
    if (--this.#nUsers > 0) return;
    this.#lingering = setTimeout(() => {
      const connection = this.#opened;
      if (!connection) return;
      this.#forget();
      try {
        connection.close(ignore);
      } catch {
        // It is closing already.
      }
    }, LINGER_MS).unref();
  }

  #forget() {
    this.isBlocked = false;
    this.#connection = this.#opened = undefined;
  }

  /**
   * Follows the application when it renews its token.
   * @param {Buffer} secret
   * @param {string} reason
   */
  updateSecret(secret, reason) {
    this.#secret = secret;
    this.#connection?.then((connection) => connection._updateSecret?.(secret, reason, ignore)).catch(ignore);
  }

  /** Closes the connection in order. This may never finish; destroy() always does. */
  async close() {
    const connection = await this.#connection;
    clearTimeout(this.#lingering);
    this.#forget();
    if (connection) await new Promise((resolve) => { connection.once('close', resolve).close(); });
  }

  destroy() {
    this.#isDestroyed = true;
    this.#socket?.destroy(new Error("the worker's connection has closed")); // amqplib stops its heartbeat timers only on an error
  }

  /** @returns {Login} */
  #currentLogin() {
    let response = this.#origin.options.credentials?.response() ?? this.#login.response;
    if (this.#secret && this.#login.mechanism === 'PLAIN') { // NUL, the user, NUL, the password
      response = Buffer.concat([response.subarray(0, response.lastIndexOf(0) + 1), this.#secret]);
    }
    // amqplib encodes inherited properties, and keeps its capabilities among them.
    const clientProperties = Object.assign(Object.create(this.#login.clientProperties), { connection_name: 'harbinger-worker' });
    return { ...this.#login, response, clientProperties };
  }

  async #connect() {
    const { connect, options } = this.#origin;
    if (this.#isDestroyed) throw new Error("the worker's connection has closed");
    if (options.socket) throw new Error('the worker supplies its own socket, which cannot be opened twice');
    const login = this.#currentLogin();
    /** @type {import('node:net').Socket} */
    const socket = await new Promise((resolve, reject) => {
      const opening = connect({ ...options, localPort: undefined }, () => resolve(opening));
      opening.setTimeout(CONNECT_TIMEOUT_MS, () => opening.destroy(new Error('RabbitMQ does not answer')));
      this.#socket = opening.on('error', reject).setNoDelay().unref();
    });
    const connection = new this.#library.Connection(socket).on('error', ignore);
    await new Promise((resolve, reject) => { connection.open(login, (error) => (error ? reject(error) : resolve(undefined))); });
    socket.setTimeout(0);
    connection.heartbeater?.sendTimer?.unref();
    connection.heartbeater?.recvTimer?.unref();
    this.#watch(connection);
    return connection;
  }

  /** @param {Connection} connection */
  #watch(connection) {
    this.#opened = connection;
    connection.on('blocked', () => {
      if (connection !== this.#opened) return;
      this.isBlocked = true;
      this.emit('blocked');
    });
    connection.on('unblocked', () => { this.isBlocked = false; });
    connection.once('close', () => {
      if (connection === this.#opened) this.#forget();
      connection.stream.destroy(); // unsent data would keep the socket, and so the process, alive
    });
  }
}

exports.Link = Link;
