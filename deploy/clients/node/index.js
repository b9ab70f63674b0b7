'use strict';
const { installHooks } = require('./lib/hooks.js');
const { parseSettings } = require('./lib/settings.js');

// All copies of this package share their settings, so that only the first installs its hooks and no consumer gets two twins.
const SETTINGS = Symbol.for('harbinger-worker.settings');

/** @param {import('./index').Options} [options] */
function instrument(options = {}) {
  const settings = parseSettings(options, process.env);
  const isInstalled = SETTINGS in globalThis;
  if (!isInstalled && settings.workQueues.size === 0) return;
  Reflect.set(globalThis, SETTINGS, settings);
  if (!isInstalled) installHooks(() => Reflect.get(globalThis, SETTINGS));
}

module.exports = { instrument };
