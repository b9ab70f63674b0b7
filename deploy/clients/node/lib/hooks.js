// Everything that the package patches.
//
// amqplib has no hooks, and wrapping its connect() would miss an application that has already imported that function. But every
// connection begins with net.connect() or tls.connect(). Watching those yields the socket options for the second connection, and the
// moment to look for new copies of amqplib, so the order of imports does not matter and Node's module loader stays untouched.
'use strict';
const net = require('node:net');
const tls = require('node:tls');
const { findManifests, loadLibrary } = require('./library.js');
const { noteConsumer } = require('./mismatch.js');
const { Session } = require('./session.js');
const { ChannelTap } = require('./tap.js');
const { warnUnordered } = require('./warnings.js');

/** @import { Settings } from './settings.js' */
/** @import { BaseChannel, Connection, Library, Origin } from './types' */

const PROTOCOL_HEADER_BYTES = 8;

/** @type {Map<string, boolean>} whether each copy of amqplib was recognised, by its manifest */
const copies = new Map();
/** @type {WeakMap<net.Socket, Origin>} the sockets that no patched copy has claimed yet */
const origins = new WeakMap();
/** @type {WeakMap<Connection, Session>} */
const sessions = new WeakMap();
/** @type {WeakMap<BaseChannel, ChannelTap>} */
const taps = new WeakMap();

/**
 * @param {Library} library
 * @param {() => Settings} settings
 */
function patchConnections(library, settings) {
  const { prototype } = library.Connection;
  const { open, close, _updateSecret: updateSecret } = prototype;
  prototype.open = function (login, done) {
    const origin = origins.get(this.stream);
    origins.delete(this.stream);
    if (origin) sessions.set(this, new Session(this, { library, settings: settings(), origin, login }));
    return open.call(this, login, done);
  };
  prototype.close = function (done) {
    sessions.get(this)?.reporter.leave(); // the application may call process.exit() as soon as RabbitMQ answers
    for (const entry of this.channels ?? []) {
      if (entry) taps.get(entry.channel)?.beforeConnectionClose();
    }
    return close.call(this, done);
  };
  if (!updateSecret) return;
  prototype._updateSecret = function (secret, reason, done) {
    updateSecret.call(this, secret, reason, done);
    sessions.get(this)?.link.updateSecret(secret, reason);
  };
}

/**
 * @param {Library} library
 * @param {() => Settings} settings
 */
function patchChannels(library, settings) {
  const { prototype } = library.BaseChannel;
  const { sendOrEnqueue, sendImmediately, dispatchMessage } = prototype;
  prototype.sendOrEnqueue = function (method, fields, reply) {
    if (this instanceof library.Channel) return sendOrEnqueue.call(this, method, fields, reply); // a probe is no consumer
    if (method === library.defs.BasicConsume) noteConsumer(fields.queue, settings);
    const session = sessions.get(this.connection);
    if (session && !taps.has(this)) {
      taps.set(this, new ChannelTap(this, session, {
        sendOrEnqueue: sendOrEnqueue.bind(this), sendImmediately: sendImmediately.bind(this), dispatchMessage: dispatchMessage.bind(this),
      }));
    }
    if (!session && method === library.defs.BasicConsume && settings().workQueues.has(fields.queue)) {
      warnUnordered([fields.queue], 'the connection was opened before instrument() was called');
    }
    const tap = taps.get(this);
    return tap ? tap.sendOrEnqueue(method, fields, reply) : sendOrEnqueue.call(this, method, fields, reply);
  };
  prototype.sendImmediately = function (method, fields) {
    const tap = taps.get(this);
    return tap ? tap.sendImmediately(method, fields) : sendImmediately.call(this, method, fields);
  };
  prototype.dispatchMessage = function (fields, message) {
    const tap = taps.get(this);
    return tap ? tap.dispatchMessage(fields, message) : dispatchMessage.call(this, fields, message);
  };
}

/** @param {() => Settings} settings */
function patchNewCopies(settings) {
  for (const manifest of findManifests().filter((each) => !copies.has(each))) {
    try {
      const library = loadLibrary(manifest);
      patchChannels(library, settings);
      patchConnections(library, settings);
      copies.set(manifest, true);
    } catch (error) {
      copies.set(manifest, false);
      const [reason] = /** @type {Error} */ (error).message.split('\n');
      warnUnordered(settings().workQueues.keys(), `this amqplib is not recognised: ${reason}`);
    }
  }
}

/**
 * A bundled amqplib cannot be patched. It shows as a socket that sends AMQP's protocol header at once, though no copy claimed it.
 * @param {net.Socket} socket has just connected
 * @param {Settings} settings
 */
function warnIfBundled(socket, settings) {
  const hasWarned = [...copies.values()].includes(false);
  if (origins.delete(socket) && socket.bytesWritten === PROTOCOL_HEADER_BYTES && !hasWarned) {
    warnUnordered(settings.workQueues.keys(), "amqplib is not in Node's module cache. If you use a bundler, mark amqplib as external");
  }
}

/**
 * @param {{ connect: (...args: any[]) => net.Socket }} transport
 * @param {string} connectEvent
 * @param {() => Settings} settings
 */
function watchSockets(transport, connectEvent, settings) {
  const { connect } = transport;
  transport.connect = function (...args) {
    const socket = connect.apply(this, args);
    const [options, onConnect] = args;
    if (options?.port && typeof onConnect === 'function') { // the form that amqplib uses, unlike Node's HTTP clients
      patchNewCopies(settings);
      origins.set(socket, { connect, options });
      socket.once(connectEvent, () => warnIfBundled(socket, settings()));
    }
    return socket;
  };
}

/** @param {() => Settings} settings returns the current settings */
function installHooks(settings) {
  patchNewCopies(settings);
  watchSockets(net, 'connect', settings);
  watchSockets(tls, 'secureConnect', settings);
}

exports.installHooks = installHooks;
