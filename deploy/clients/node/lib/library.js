// Finds the application's copies of amqplib, and checks that their internals are the expected ones.
'use strict';
const { createRequire } = require('node:module');

/** @import { BaseChannel, Connection, Library } from './types' */

const KNOWN_VERSIONS = /^(0\.(8|9|10)|1|2)\./;
const AMQP_METHODS = ['Ack', 'Cancel', 'Consume', 'Get', 'GetOk', 'Nack', 'Qos', 'Recover', 'Reject'].map((name) => `Basic${name}`);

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
 * @param {string} manifest
 * @returns {Library}
 * @throws {Error} If the copy is not recognised.
 */
function loadLibrary(manifest) {
  const load = createRequire(manifest);
  const { version } = load(manifest);
  if (!KNOWN_VERSIONS.test(version)) throw new Error(`its version is ${version}, not 0.8 to 2.x`);
  const defs = load('./lib/defs.js');
  const { BaseChannel } = load('./lib/channel.js');
  const { Channel } = load('./lib/channel_model.js');
  const { Connection } = load('./lib/connection.js');
  expectMembers(defs, 'number', AMQP_METHODS);
  expectMembers(BaseChannel?.prototype, 'function', ['sendOrEnqueue', 'sendImmediately', 'dispatchMessage', 'closeWithError']);
  expectMembers(Channel?.prototype, 'function', ['open', 'close', 'checkQueue', 'consume', 'prefetch', 'publish']);
  expectMembers(Connection?.prototype, 'function', ['open', 'close', 'sendMethod']);
  return { defs, BaseChannel, Channel, Connection };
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

module.exports = { findManifests, isOpen, loadLibrary, openChannel, writeBuffered };
