'use strict';
const { installHooks } = require('./lib/hooks.js');
const { parseSettings } = require('./lib/settings.js');

// All copies of this package share their settings, so that only the first installs its hooks and no consumer gets two twins.
const SETTINGS = Symbol.for('harbinger-worker.settings');

/** @type {(value: unknown) => value is readonly string[]} */
const isList = Array.isArray;

/** @param {import('./index').Options | readonly string[]} [options] */
function instrument(options = {}) {
  if (arguments.length > 1) {
    throw new TypeError('harbinger-worker: instrument() takes one argument. Use { queues, prefetch, reports, only }.');
  }
  const settings = parseSettings(isList(options) ? { queues: options } : options, process.env);
  const isInstalled = SETTINGS in globalThis;
  if (!isInstalled && settings.workQueues.size === 0) return;
  Reflect.set(globalThis, SETTINGS, settings);
  if (!isInstalled) installHooks(() => Reflect.get(globalThis, SETTINGS));
}

module.exports = { instrument };
