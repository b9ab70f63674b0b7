// Undoes what the detour through the work queue changed in a message. Any header may be missing or malformed.
'use strict';
const { shortQueueOf } = require('./settings.js');

/** @import { Message, Table } from './types' */
/** @typedef {{ queue: string, work: string }} Route */

// Ids are percent-encoded. The bound keeps a batch of reports within the size that the daemon accepts.
const VALID_ID = /^[ -~]{1,1024}$/;
const MAX_EXPIRATION_MS = 315_360_000_000; // RabbitMQ refuses more than ten years
const BACK_PREFIX = 'harbinger.back.'; // of the exchange through which a work queue dead-letters to its intake
const ROUTE_PREFIX = 'harbinger.to.'; // of the exchange through which the sidecar forwards
const LIMITS = ['delivery_limit', 'maxlen']; // as reasons in x-death
const CARRIED = 'x-harbinger-deaths'; // on RabbitMQ 4, the x-death of a job's earlier rounds
const REDELIVERED = 'x-harbinger-redelivered';
const DEATH_HEADERS = ['x-death', ...['exchange', 'queue', 'reason'].flatMap((part) => [`x-first-death-${part}`, `x-last-death-${part}`])];

/** @param {unknown} value */
function text(value) {
  return typeof value === 'string' ? value : undefined;
}

/**
 * The short queue is one more work queue. Any worker can get a job that has died there.
 * @param {unknown} name
 * @param {string} work
 */
function isWork(name, work) {
  return name === work || name === shortQueueOf(work);
}

/** @param {Table} headers */
function priorities(headers) {
  const match = /^(\d{1,3})\/(\d{1,3})$/.exec(text(headers['x-harbinger-priority']) ?? '');
  return match && Number(match[1]) <= 255 ? { producer: Number(match[1]), work: Number(match[2]) } : undefined;
}

/** @param {Message} message */
function isBack({ fields }) {
  return text(fields.exchange)?.startsWith(BACK_PREFIX) ?? false;
}

/** @param {unknown} exchange */
function isRoute(exchange) {
  return text(exchange)?.startsWith(ROUTE_PREFIX) ?? false;
}

/**
 * What the headers say about the job's address and user, as far as no producer can have written them.
 *
 * Any producer reaches the work queue through the default exchange, and its job can go on to the way back. RabbitMQ 3 continues
 * an x-death that a producer has written, so that is not proof enough for a user.
 * @param {Message} message
 * @returns {{ exchange?: string, routingKey?: string, userId?: string }}
 */
function vouchedOrigin(message) {
  const headers = message.properties.headers ?? {};
  const deaths = headers['x-death'];
  const address = { exchange: text(headers['x-harbinger-exchange']), routingKey: text(headers['x-harbinger-routing-key']) };
  if (isRoute(message.fields.exchange) || (isBack(message) && deaths === undefined)) {
    return { ...address, userId: text(headers['x-harbinger-user-id']) };
  }
  return isBack(message) && Array.isArray(deaths) && deaths.some((death) => isRoute(death?.exchange)) ? address : {};
}

/** @param {Table} headers */
function hasMetLimit(headers) {
  return Array.isArray(headers['x-death']) && LIMITS.includes(headers['x-death'][0]?.reason);
}

/**
 * Whether a delivery from the intake has died in the work queue. The work queue's limits do not end a job, because the
 * intake's may be higher. A job that last died in the intake, or in the way back's own queue, is a dead letter that
 * somebody has replayed.
 * @param {Message} message
 * @param {Route} route
 */
function isDead(message, { queue }) {
  const headers = message.properties.headers ?? {};
  const diedIn = Array.isArray(headers['x-death']) ? text(headers['x-death'][0]?.queue) : undefined;
  const isReplayed = diedIn === undefined || diedIn === queue || diedIn.startsWith(BACK_PREFIX);
  return isBack(message) && !isReplayed && !hasMetLimit(headers);
}

/**
 * A job that came back from the work queue was rejected in the intake too, so each such death is listed twice.
 *
 * The intake's entry then names the exchange of the way back, unless the job had died there before. The order of the entries shows
 * nothing, because RabbitMQ 3 shuffles all but the first.
 * @param {any[]} deaths
 * @param {Route} route
 * @param {boolean} beganInIntake
 */
function withoutRepeats(deaths, { queue, work }, beganInIntake) {
  const counted = deaths.filter((death) => typeof death?.count === 'number');
  const repeat = counted.find((death) => death.queue === queue && death.reason === 'rejected');
  if (!repeat || !(beganInIntake || text(repeat.exchange)?.startsWith(BACK_PREFIX))) return deaths;
  const gone = new Set();
  for (const death of counted.filter((each) => isWork(each.queue, work))) {
    if (death.reason === 'rejected' || LIMITS.includes(death.reason)) gone.add(death);
    else repeat.count -= death.count; // such as expiries, which are no rejections
  }
  if (repeat.count <= 0) gone.add(repeat);
  return deaths.filter((death) => !gone.has(death));
}

/**
 * RabbitMQ keeps one entry for each queue and reason, with the total count, and the time and address of the first death.
 * @param {any[]} deaths
 */
function merged(deaths) {
  const byKey = new Map();
  deaths.forEach((death, place) => {
    const isCountable = typeof death?.queue === 'string' && typeof death.reason === 'string' && typeof death.count === 'number';
    const key = isCountable ? JSON.stringify([death.queue, death.reason]) : place;
    byKey.set(key, byKey.has(key) ? { ...death, count: death.count + byKey.get(key).count } : death);
  });
  return [...byKey.values()];
}

/**
 * Gives a job the x-death that it would have without the work queue.
 * @param {Message} message
 * @param {Route} route
 */
function restoreDeaths(message, { queue, work }) {
  const headers = message.properties.headers ?? {};
  const { 'x-death': given, [CARRIED]: carried } = headers;
  if (Array.isArray(given) && given.length > 0) {
    const earlier = given[0]?.['x-harbinger-carried'] === undefined && Array.isArray(carried) ? carried : [];
    if (earlier === carried) delete headers[CARRIED]; // so that it is never added twice
    const latest = isBack(message) && hasMetLimit(headers) ? given.slice(1) : given;
    const deaths = withoutRepeats(latest, { queue, work }, headers['x-first-death-queue'] === queue).concat(earlier);
    headers['x-death'] = merged(deaths.map((death) => (isWork(death?.queue, work) ? { ...death, queue } : death)));
    if (deaths.length === 0) DEATH_HEADERS.forEach((name) => delete headers[name]);
  }
  for (const name of ['x-first-death-queue', 'x-last-death-queue']) {
    if (isWork(headers[name], work)) headers[name] = queue;
  }
}

/**
 * Gives a job the producer's expiration. If dead-lettering has moved Harbinger's into x-death, it is corrected there.
 * @param {Message} message
 * @param {Route} route
 */
function restoreExpiration(message, { work }) {
  const { properties } = message;
  const headers = properties.headers ?? {};
  const [, producer, given] = /^(\d{0,12})\/(\d{1,12})$/.exec(text(headers['x-harbinger-ttl']) ?? '') ?? [];
  delete headers['x-harbinger-ttl']; // so that it cannot apply to an expiration that the application gives to a retry
  const deaths = Array.isArray(headers['x-death']) ? headers['x-death'] : [];
  const isAlive = isBack(message) && hasMetLimit(headers); // so it gets back what dead-lettering has removed
  if (given === undefined || Number(producer) > MAX_EXPIRATION_MS) {
    if (isAlive) properties.expiration = text(deaths[0]['original-expiration']) ?? properties.expiration;
    return;
  }
  if (isAlive || properties.expiration === given) {
    properties.expiration = producer || undefined;
    return;
  }
  for (const death of deaths) {
    if (!isWork(death?.queue, work) || death['original-expiration'] !== given) continue;
    if (producer) death['original-expiration'] = producer;
    else delete death['original-expiration'];
  }
}

/**
 * Marks a job that was delivered before it came into this queue. The header is removed, so that no retry inherits it.
 * @param {Message} message
 * @param {unknown[]} marks the header's values that count in this queue
 */
function restoreRedelivered(message, marks) {
  const headers = message.properties.headers ?? {};
  const deaths = headers['x-death'];
  const hasMetDeliveryLimit = isBack(message) && Array.isArray(deaths) && deaths[0]?.reason === 'delivery_limit';
  if (hasMetDeliveryLimit || marks.some((mark) => mark === headers[REDELIVERED])) message.fields.redelivered = true;
  delete headers[REDELIVERED];
}

/**
 * Makes a delivery from the work queue look like one from the intake.
 * @param {Message} message
 * @param {Route} route
 * @returns {string | undefined} the id for the job's report
 */
function restoreForwarded(message, route) {
  const origin = vouchedOrigin(message); // before x-death changes
  restoreRedelivered(message, ['work', 'intake']);
  restoreExpiration(message, route);
  restoreDeaths(message, route);
  const { fields, properties } = message;
  const headers = properties.headers ?? {};
  fields.exchange = origin.exchange ?? '';
  fields.routingKey = origin.routingKey ?? route.queue;
  properties.priority = priorities(headers)?.producer;
  properties.userId ??= origin.userId;
  if (Array.isArray(headers['x-harbinger-cc'])) headers.CC = headers['x-harbinger-cc'];
  return text(headers['x-harbinger-id'])?.match(VALID_ID)?.[0];
}

/**
 * Restores a delivery from the intake, which a retry loop may have dead-lettered out of the work queue.
 * @param {Message} message
 * @param {Route} route
 */
function restoreReturned(message, route) {
  if (isBack(message)) {
    restoreForwarded(message, route);
    return;
  }
  const { properties } = message;
  const headers = properties.headers ?? {};
  const known = priorities(headers);
  if (known && known.work === properties.priority) properties.priority = known.producer;
  restoreRedelivered(message, ['intake']); // a dead letter keeps the work queue's mark, which is then stale
  restoreExpiration(message, route);
  restoreDeaths(message, route);
}

exports.isDead = isDead;
exports.restoreForwarded = restoreForwarded;
exports.restoreReturned = restoreReturned;
