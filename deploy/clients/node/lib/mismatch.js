// Warns if a process consumes none of the listed queues, which usually means that the list is mistyped.
'use strict';
const { warnOnce } = require('./warnings.js');

const PATIENCE_MS = 10000; // a worker may subscribe to its other queues first

/** @type {Set<string> | undefined} the queues that the process has consumed; undefined once they have been judged */
let consumed = new Set();

/** @param {Iterable<string>} queues */
function quoted(queues) {
  return `'${[...queues].join("', '")}'`;
}

/**
 * @param {string} queue
 * @param {() => import('./settings.js').Settings} settings
 */
function noteConsumer(queue, settings) {
  const queues = consumed;
  if (!queues) return;
  if (queues.size === 0) {
    setTimeout(() => {
      consumed = undefined;
      const listed = [...settings().workQueues.keys()];
      if (listed.length === 0 || listed.some((name) => queues.has(name))) return;
      warnOnce(`no jobs are ordered, because HARBINGER_WORKER_QUEUES lists ${quoted(listed)}, but this process consumes ${quoted(queues)}`);
    }, PATIENCE_MS).unref();
  }
  queues.add(queue);
}

exports.noteConsumer = noteConsumer;
