'use strict';

/** @type {Set<string>} */
const given = new Set();

/**
 * Writes a warning to stderr, once per process.
 * @param {string} text names the cause and the queue or exchange, and identifies the warning
 * @param {unknown} [error] adds details, which may differ from one occurrence to the next
 */
function warnOnce(text, error) {
  if (given.has(text)) return;
  given.add(text);
  console.warn(`harbinger-worker: ${text}${error instanceof Error ? ` (${error.message})` : ''}`);
}

/**
 * @param {Iterable<string>} queues
 * @param {string} reason
 */
function warnUnordered(queues, reason) {
  warnOnce(`the jobs of '${[...queues].join("', '")}' are not ordered, because ${reason}`);
}

/** The listener or callback for a failure that is noticed elsewhere. */
function ignore() {}

exports.ignore = ignore;
exports.warnOnce = warnOnce;
exports.warnUnordered = warnUnordered;
