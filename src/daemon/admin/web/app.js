// Polls the daemon and draws the page. One request is under way at a time, and none while the tab is hidden.
import { get, hasToken, queryOf, Refusal, setToken } from "./api.js";
import { showDetail } from "./detail.js";
import { byId, fill, keepFocus, visible } from "./dom.js";
import { showHealth, showSummary } from "./summary.js";

const OVERVIEW_EVERY_MS = 2000;
const MANY_QUEUES = 50;
const OVERVIEW_OF_MANY_EVERY_MS = 5000;
const HISTORY_EVERY_MS = 10000; // the daemon adds a point to the charts this often
const GAIN_EVERY_MS = 10000;
const GAIN_EVERY_MS_PER_QUEUE = 300; // the daemon replays each queue's jobs, so the page asks less often for many
const MAX_KINDS = 200;
const RATE_S = 10; // jobs of a few seconds end in bursts, so rates are taken over this long
const ZERO_RATE_S = 5; // a counter must stand still for this long before its rate is called 0

/** The query that names the chosen queue, or "". */
let chosen = "";
/** A sentence if the address names a queue that the daemon cannot show, or "". */
let badAddress = "";
let isPaused = false;
let isBusy = false;
let timer = 0;

/** @type {{overview: Overview, time: Date} | undefined} */
let latest;
/** @type {Overview[]} The oldest first. Rates are taken since that one. */
let earlier = [];
/** @type {Map<string, {rate: number | null, endRate: number | null}>} */
let rates = new Map();
/** @type {Map<string, Gain>} */
const gains = new Map();
/** @type {Map<string, number>} When the gain that a query names is to be renewed. "" names all queues. */
const gainDueAt = new Map();
/** @type {{of: string, at: number, keys: Keys, waits: Waits} | undefined} */
let past;
/** @type {Map<string, string>} A sentence for each route whose latest request was refused. */
const refused = new Map();

/**
 * Arrivals and ended jobs per second in the last seconds. A restart of the daemon resets its counters.
 * @param {Overview} now
 */
function updateRates(now) {
  if (latest && now.uptime_s < latest.overview.uptime_s) earlier = [];
  earlier.push(now);
  while (earlier.length > 1 && now.uptime_s - earlier[1].uptime_s >= RATE_S) earlier.shift();
  const seconds = now.uptime_s - earlier[0].uptime_s;
  const before = new Map((seconds >= 1 ? earlier[0].queues : []).map(queue => [queryOf(queue), queue]));
  const perSecond = (/** @type {number} */ n) => n > 0 ? n / seconds : seconds >= ZERO_RATE_S ? 0 : null;
  rates = new Map();
  for (const queue of now.queues) {
    const then = before.get(queryOf(queue));
    if (then === undefined) continue;
    const endRate = queue.ended === null ? null : perSecond(queue.ended - (then.ended || 0));
    rates.set(queryOf(queue), { rate: perSecond(queue.received - then.received), endRate });
  }
}

/**
 * Returns the overview without a detail if the daemon does not have that queue.
 * @param {string} query
 * @returns {Promise<Overview>}
 */
async function getOverview(query) {
  try {
    return await get(`overview?${query}`);
  } catch (error) {
    if (error instanceof Refusal && (error.status === 400 || error.status === 404)) return get("overview");
    throw error;
  }
}

/** The queue that the address names. It may leave the vhost out. */
function addressed() {
  const named = new URLSearchParams(location.hash.slice(1));
  return { vhost: named.get("vhost"), queue: named.get("queue") };
}

/**
 * @param {Overview} overview
 * @param {string} queue
 * @param {string | null} vhost
 */
function notFound({ queues }, queue, vhost) {
  const howMany = vhost === null && queues.some(one => one.queue === queue) ? "more than one" : "no";
  return visible(`This daemon has ${howMany} queue '${queue}'${vhost === null ? "" : ` in vhost '${vhost}'`}. Choose one in the table.`);
}

/** If the address names no queue, the page keeps its choice, or else shows the queue with the largest backlog. */
async function updateOverview() {
  const { vhost, queue } = addressed();
  const query = queue === null ? chosen : vhost === null ? `queue=${encodeURIComponent(queue)}` : queryOf({ vhost, queue });
  let overview = await getOverview(query);
  if (queue === null && overview.detail === null && overview.queues.length > 0) {
    const largest = queryOf(overview.queues.reduce((most, one) => (one.backlog ?? 0) > (most.backlog ?? 0) ? one : most));
    history.replaceState(null, "", `#${largest}`);
    overview = await getOverview(largest);
  }
  chosen = overview.detail === null ? "" : queryOf(overview.detail.jobs);
  badAddress = queue === null || chosen !== "" ? "" : notFound(overview, queue, vhost);
  updateRates(overview);
  latest = { overview, time: new Date() };
}

/**
 * If the daemon or a reverse proxy refuses one route, the page names it and shows the rest.
 * @template Answer
 * @param {string} route
 * @param {string} query
 * @param {Answer} empty
 * @returns {Promise<Answer>}
 */
async function getPart(route, query, empty) {
  refused.delete(route);
  try {
    return await get(`${route}?${query}`);
  } catch (error) {
    if (!(error instanceof Refusal) || error.status === 401) throw error;
    refused.set(route, `/${route} was answered with ${error.message}, so its figures are missing.`);
    return empty;
  }
}

async function updateHistory() {
  const now = performance.now();
  const isFresh = past && past.of === chosen && now - past.at < HISTORY_EVERY_MS;
  const hasFirstJobs = past?.keys.total === 0 && !refused.has("keys") && Boolean(latest?.overview.detail?.jobs.kinds.length);
  if (chosen === "" || (isFresh && !hasFirstJobs)) return;
  const keys = await getPart("keys", `limit=${MAX_KINDS}&${chosen}`, { total: 0, keys: [] });
  const waits = await getPart("waits", chosen, { short_up_to_ms: null, points: [] });
  past = { of: chosen, at: now, keys, waits };
}

/**
 * A request only starts a replay, and gets the result of the previous one. So the page fetches the new result at its next refresh.
 * @param {string} query
 * @param {number} everyMs
 */
async function updateGains(query, everyMs) {
  if (performance.now() < (gainDueAt.get(query) ?? 0)) return;
  const { queues } = await getPart("gain", `max_age_ms=${everyMs}&${query}`, { queues: /** @type {Gain[]} */ ([]) });
  if (query === "") gains.clear();
  for (const gain of queues) gains.set(queryOf(gain), gain);
  if (!queues.some(gain => gain.pending)) gainDueAt.set(query, performance.now() + everyMs);
}

/** @param {number} nQueues */
async function updateAllGains(nQueues) {
  const everyMs = Math.max(GAIN_EVERY_MS, nQueues * GAIN_EVERY_MS_PER_QUEUE);
  if (everyMs > GAIN_EVERY_MS && chosen !== "") await updateGains(chosen, GAIN_EVERY_MS);
  await updateGains("", everyMs);
}

function showPause() {
  if (!isPaused || !latest) return;
  showHealth(`figures from ${latest.time.toLocaleTimeString()}`, "muted");
  byId("main").classList.add("paused");
}

function draw() {
  if (!latest) return;
  const { overview } = latest;
  const rows = overview.queues.map(queue => {
    const key = queryOf(queue);
    return { ...queue, rate: null, endRate: null, ...rates.get(key), gain: gains.get(key), isChosen: key === chosen };
  });
  const row = rows.find(one => one.isChosen);
  byId("login").hidden = true;
  const trouble = [badAddress, ...refused.values()].join(" ").trim();
  byId("trouble").hidden = trouble === "";
  fill(byId("trouble"), trouble);
  byId("main").hidden = false;
  byId("main").classList.remove("stale", "paused");
  byId("detail").hidden = !row;
  keepFocus(() => showSummary(overview, rows));
  if (row && overview.detail && past) showDetail(row, overview.detail, past);
  showPause();
}

function askForToken() {
  showHealth("locked", "muted");
  byId("main").hidden = byId("trouble").hidden = true;
  byId("login").hidden = false;
  byId("refused").hidden = !hasToken();
  byId("token").focus();
}

/** @param {unknown} error */
function showTrouble(error) {
  const problem = error instanceof Refusal ? `answered with ${error.message}` : "does not answer";
  const age = latest ? ` The figures below are from ${latest.time.toLocaleTimeString()}.` : "";
  showHealth("no answer", "bad");
  fill(byId("trouble"), `harbingerd ${problem}. The page keeps trying.${age}`);
  byId("trouble").hidden = false;
  byId("main").classList.add("stale");
}

async function refresh() {
  if (isBusy) return;
  clearTimeout(timer);
  if (document.hidden) return;
  const address = location.hash;
  let nQueues = 0;
  isBusy = true;
  try {
    await updateOverview();
    await updateHistory();
    nQueues = latest ? latest.overview.queues.length : 0;
    await updateAllGains(nQueues);
    draw();
  } catch (error) {
    if (error instanceof Refusal && error.status === 401) {
      askForToken();
      return;
    }
    console.warn(error);
    showTrouble(error);
  } finally {
    isBusy = false;
  }
  if (location.hash !== address && location.hash !== `#${chosen}`) timer = setTimeout(refresh, 0); // a click came meanwhile
  else if (!isPaused) timer = setTimeout(refresh, nQueues > MANY_QUEUES ? OVERVIEW_OF_MANY_EVERY_MS : OVERVIEW_EVERY_MS);
}

byId("login").addEventListener("submit", event => {
  const input = /** @type {HTMLInputElement} */ (byId("token"));
  event.preventDefault();
  setToken(input.value.trim());
  input.value = "";
  refresh();
});

byId("pause").addEventListener("click", () => {
  isPaused = !isPaused;
  fill(byId("pause"), isPaused ? "Refresh again" : "Stop refreshing");
  showPause();
  if (isPaused) clearTimeout(timer);
  else refresh();
});

document.addEventListener("visibilitychange", () => isPaused || refresh());
addEventListener("hashchange", refresh);
refresh();
