// Undoes what the detour through the work queue changed in a message. Any header may be missing or malformed.
'use strict';

/** @import { Message, Table } from './types' */
/** @typedef {{ queue: string, work: string }} Route */

// Ids are percent-encoded. The bound keeps a batch of reports within the size that the daemon accepts.
const VALID_ID = /^[ -~]{1,1024}$/;

/** @param {unknown} value */
function text(value) {
  return typeof value === 'string' ? value : undefined;
}

/** @param {Table} headers */
function priorities(headers) {
  const match = /^(\d{1,3})\/(\d{1,3})$/.exec(text(headers['x-harbinger-priority']) ?? '');
  return match && Number(match[1]) <= 255 ? { producer: Number(match[1]), work: Number(match[2]) } : undefined;
}

/**
 * RabbitMQ keeps one entry for each queue and reason, so the counts of a job that died in both queues are added up.
 * @param {Table} headers
 * @param {Route} route
 */
function restoreDeaths(headers, { queue, work }) {
  for (const name of ['x-first-death-queue', 'x-last-death-queue']) {
    if (headers[name] === work) headers[name] = queue;
  }
  const deaths = headers['x-death'];
  if (!Array.isArray(deaths) || !deaths.some((death) => death?.queue === work)) return;
  const merged = [];
  const byReason = new Map();
  for (const death of deaths) {
    if (death?.queue === work) death.queue = queue;
    if (death?.queue !== queue || typeof death.count !== 'number') {
      merged.push(death);
    } else if (byReason.has(death.reason)) {
      byReason.get(death.reason).count += death.count;
    } else {
      byReason.set(death.reason, death);
      merged.push(death);
    }
  }
  headers['x-death'] = merged;
}

/**
 * Makes a delivery from the work queue look like one from the intake.
 * @param {Message} message
 * @param {Route} route
 * @returns {string | undefined} the id for the job's report
 */
function restoreForwarded({ fields, properties }, route) {
  const headers = properties.headers ?? {};
  fields.exchange = text(headers['x-harbinger-exchange']) ?? '';
  fields.routingKey = text(headers['x-harbinger-routing-key']) ?? route.queue;
  properties.priority = priorities(headers)?.producer;
  properties.userId ??= text(headers['x-harbinger-user-id']);
  if (Array.isArray(headers['x-harbinger-cc'])) headers.CC = headers['x-harbinger-cc'];
  restoreDeaths(headers, route);
  return text(headers['x-harbinger-id'])?.match(VALID_ID)?.[0];
}

/**
 * Restores a delivery from the intake, which a retry loop may have dead-lettered out of the work queue.
 * @param {Message} message
 * @param {Route} route
 */
function restoreReturned({ properties }, route) {
  const headers = properties.headers ?? {};
  const known = priorities(headers);
  if (known && known.work === properties.priority) properties.priority = known.producer;
  restoreDeaths(headers, route);
}

module.exports = { restoreForwarded, restoreReturned };
