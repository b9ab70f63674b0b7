// Finds the application's copies of amqplib, and checks that their internals are the expected ones.
'use strict';
const { createRequire } = require('node:module');

/** @import { BaseChannel, Channel, Connection, Library } from './types' */

const KNOWN_VERSIONS = /^(0\.(8|9|10)|1|2)\./;
const AMQP_METHODS = ['Ack', 'Cancel', 'Consume', 'Get', 'GetOk', 'Nack', 'Qos', 'Recover', 'Reject', 'ConsumeOk', 'Publish', 'Properties']
  .map((name) => `Basic${name}`).concat('QueueDeclare', 'QueueDeclareOk');

/**
 * amqplib requires its own package.json. So the module cache lists every loaded copy, wherever it is installed, and also if an
 * ES module imported it.
 * @returns {string[]} the path of each copy's package.json
 */
function findManifests() {
  const { cache } = createRequire(process.execPath); // a bundler may have replaced this module's own require.cache
  return Object.keys(cache).filter((path) => path.endsWith('package.json') && cache[path]?.exports?.name === 'amqplib');
}

/**
 * @param {Record<string, unknown> | undefined} object
 * @param {string} type
 * @param {string[]} names
 */
function expectMembers(object, type, names) {
  const missing = names.find((name) => typeof object?.[name] !== type);
  if (missing) throw new Error(`it has no ${missing}`);
}

/**
 * Tracing agents wrap the methods of amqplib's channels. This subclass goes straight to the connection, so that they see no probe,
 * report or status, whether they are loaded before the package or after it.
 * @param {Library['Channel']} Base
 * @param {Library['defs']} defs
 * @param {Record<string, (...args: unknown[]) => import('./types').Fields>} args amqplib's builders of each method's fields
 * @returns {Library['Channel']}
 */
function untraced(Base, defs, args) {
  return class extends Base {
    /** @type {Channel['checkQueue']} */
    checkQueue(queue) {
      return this.rpc(defs.QueueDeclare, args.checkQueue(queue), defs.QueueDeclareOk);
    }

    /** @type {Channel['consume']} only probes consume, and they want no deliveries */
    consume(queue, _callback, options) {
      return this.rpc(defs.BasicConsume, args.consume(queue, options), defs.BasicConsumeOk);
    }

    dispatchMessage() {}

    /** @type {Channel['publish']} */
    publish(exchange, routingKey, content, options) {
      const fields = args.publish(exchange, routingKey, options);
      return this.sendMessage(fields, fields, content);
    }

    /** @type {Channel['sendMessage']} */
    sendMessage(fields, properties, content) {
      return this.connection.sendMessage(this.ch, defs.BasicPublish, fields, defs.BasicProperties, properties, content);
    }

    /** @type {Channel['sendImmediately']} */
    sendImmediately(method, fields) {
      return this.connection.sendMethod(this.ch, method, fields);
    }
  };
}

/**
 * @param {string} manifest
 * @returns {Library}
 * @throws {Error} If the copy is not recognised.
 */
function loadLibrary(manifest) {
  const load = createRequire(manifest);
  const { version } = load(manifest);
  if (!KNOWN_VERSIONS.test(version)) throw new Error(`its version is ${version}, not 0.8 to 2.x`);
  const defs = load('./lib/defs.js');
  const args = load('./lib/api_args.js');
  const { BaseChannel } = load('./lib/channel.js');
  const { Channel } = load('./lib/channel_model.js');
  const { Connection } = load('./lib/connection.js');
  expectMembers(defs, 'number', AMQP_METHODS);
  expectMembers(BaseChannel?.prototype, 'function', ['sendOrEnqueue', 'sendImmediately', 'dispatchMessage', 'accept', 'closeWithError']);
  expectMembers(args, 'function', ['checkQueue', 'consume', 'publish']);
  expectMembers(Channel?.prototype, 'function', ['open', 'close', 'prefetch', 'rpc']);
  expectMembers(Connection?.prototype, 'function', ['open', 'close', 'sendMethod', 'sendMessage']);
  return { defs, BaseChannel, Channel: untraced(Channel, defs, args), Connection };
}

/**
 * From RabbitMQ 4.3 on, a consumer timeout cancels the consumer. Earlier versions close its channel.
 * @param {Connection} connection
 */
function cancelsOnTimeout({ serverProperties }) {
  const [major, minor] = String(serverProperties?.version).split('.').map((part) => parseInt(part, 10));
  return major > 4 || (major === 4 && minor >= 3);
}

/**
 * amqplib has no flag for this. When a channel or a connection begins to close, it shadows their methods with ones that throw.
 * @param {BaseChannel} channel
 */
function isOpen(channel) {
  return !Object.hasOwn(channel, 'sendOrEnqueue') && !Object.hasOwn(channel.connection, 'sendMethod');
}

/**
 * Moves a channel's buffered frames to the socket now. amqplib does so in a later turn, and lets connection.close overtake them.
 * @param {BaseChannel} channel
 */
function writeBuffered({ connection, ch }) {
  const buffer = connection.channels?.[ch]?.buffer;
  for (let frame = buffer?.read(); frame; frame = buffer?.read()) connection.stream.write(frame);
}

/**
 * Opens a channel whose errors the application never sees.
 * @param {Library} library
 * @param {Connection} connection
 * @param {(error: Error) => void} onError
 */
async function openChannel(library, connection, onError) {
  const channel = new library.Channel(connection).on('error', onError);
  await channel.open();
  return channel;
}

exports.cancelsOnTimeout = cancelsOnTimeout;
exports.findManifests = findManifests;
exports.isOpen = isOpen;
exports.loadLibrary = loadLibrary;
exports.openChannel = openChannel;
exports.writeBuffered = writeBuffered;
