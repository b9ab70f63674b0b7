// Parses and checks the arguments of instrument() and the environment variables.
'use strict';
const { inspect } = require('node:util');

const MAX_NAME_BYTES = 255;
const MAX_PREFETCH = 65535;
const OPTIONS = ['queues', 'prefetch', 'reports', 'only'];

/**
 * @typedef {object} Settings
 * @property {Map<string, string>} workQueues the work queue of each listed queue
 * @property {number | 'auto'} prefetch the limit, or 0 for none
 * @property {string} reports the reports exchange
 * @property {'short' | undefined} only the jobs that the worker is kept for
 */
/** @typedef {(advice: string) => Error} Invalid makes the error for one setting */

/**
 * @param {string} name
 * @param {Invalid} invalid
 */
function checkLength(name, invalid) {
  if (Buffer.byteLength(name) > MAX_NAME_BYTES) throw invalid(`'${name}' is too long. Use a name of at most ${MAX_NAME_BYTES} bytes.`);
}

/**
 * @param {unknown} value
 * @param {Invalid} invalid
 */
function parseQueues(value, invalid) {
  const entries = typeof value === 'string' ? value.split(',') : value;
  if (!Array.isArray(entries) || !entries.every((entry) => typeof entry === 'string')) throw invalid('Use an array of strings.');
  /** @type {Map<string, string>} */
  const workQueues = new Map();
  for (const entry of entries.filter((each) => each.trim() !== '')) {
    const [queue, work = `harbinger.work.${queue}`] = entry.split(/=(.*)/s, 2).map((side) => side.trim());
    if (!queue || !work) throw invalid(`'${entry}' lacks a name. Write QUEUE or QUEUE=WORK.`);
    checkLength(queue, invalid);
    checkLength(work, invalid);
    if ((workQueues.get(queue) ?? work) !== work) throw invalid(`'${queue}' has two work queues. List it once.`);
    workQueues.set(queue, work);
  }
  const taken = new Set();
  for (const work of workQueues.values()) {
    if (workQueues.has(work)) throw invalid(`'${work}' is both a queue and a work queue. List only the queues that producers use.`);
    if (taken.has(work)) throw invalid(`Two queues share the work queue '${work}'. Give each its own.`);
    taken.add(work);
  }
  return workQueues;
}

/**
 * @param {unknown} value
 * @param {Invalid} invalid
 */
function parsePrefetch(value, invalid) {
  if (value === '') return 0;
  if (value === 'auto') return value;
  const count = typeof value === 'string' && /^\d+$/.test(value) ? Number(value) : value;
  if (typeof count === 'number' && Number.isInteger(count) && count >= 1 && count <= MAX_PREFETCH) return count;
  throw invalid(`Use auto or a whole number from 1 to ${MAX_PREFETCH}, or leave it unset.`);
}

/**
 * @param {unknown} value
 * @param {Invalid} invalid
 */
function parseReports(value, invalid) {
  if (typeof value !== 'string') throw invalid('Use the name of an exchange.');
  checkLength(value, invalid);
  return value || 'harbinger.reports';
}

/**
 * @param {unknown} value
 * @param {Invalid} invalid
 * @returns {Settings['only']}
 */
function parseOnly(value, invalid) {
  if (value !== '' && value !== 'short') throw invalid('Use short, or leave it unset.');
  return value || undefined;
}

/** @param {string} work */
function shortQueueOf(work) {
  return `${work}.only-short`;
}

/**
 * @param {import('../index').Options} options
 * @param {NodeJS.ProcessEnv} environment
 * @returns {Settings}
 */
function parseSettings(options, environment) {
  if (typeof options !== 'object' || options === null || Object.keys(options).some((name) => !OPTIONS.includes(name))) {
    throw new TypeError(`harbinger-worker: instrument() takes { ${OPTIONS.join(', ')} }, not ${inspect(options)}.`);
  }

  /**
   * @template T
   * @param {keyof typeof options} name
   * @param {(value: unknown, invalid: Invalid) => T} parse
   */
  function read(name, parse) {
    const variable = `HARBINGER_WORKER_${name.toUpperCase()}`;
    const value = options[name] ?? environment[variable] ?? '';
    const source = value === options[name] ? `the option ${name} (${variable})` : variable;
    return parse(typeof value === 'string' ? value.trim() : value,
      (advice) => new Error(`harbinger-worker: ${source} cannot be ${inspect(value)}. ${advice}`));
  }

  return {
    workQueues: read('queues', parseQueues),
    prefetch: read('prefetch', parsePrefetch),
    reports: read('reports', parseReports),
    only: read('only', parseOnly),
  };
}

exports.MAX_NAME_BYTES = MAX_NAME_BYTES;
exports.parseSettings = parseSettings;
exports.shortQueueOf = shortQueueOf;
