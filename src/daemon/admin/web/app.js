// Polls the daemon and draws the page. One request is under way at a time, and none while the tab is hidden.
import { get, hasToken, queryOf, Refusal, setToken } from "./api.js";
import { showDetail } from "./detail.js";
import { byId, fill } from "./dom.js";
import { showHealth, showSummary } from "./summary.js";

const OVERVIEW_EVERY_MS = 2000;
const MANY_QUEUES = 50;
const OVERVIEW_OF_MANY_EVERY_MS = 5000;
const HISTORY_EVERY_MS = 10000; // the daemon adds a point to the charts this often
const ALL_GAINS_EVERY_MS = 60000; // the daemon replays the jobs of every queue for this
const MAX_KINDS = 200;
const RATE_S = 10; // jobs of a few seconds end in bursts, so rates are taken over this long
const ZERO_RATE_S = 5; // a counter must stand still for this long before its rate is called 0

/** The query that names the chosen queue, or "". */
let chosen = "";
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
let gains = new Map();
let gainsAt = -Infinity;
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

/** The queue that the address names, or else the one that was chosen before. */
function wanted() {
  const named = new URLSearchParams(location.hash.slice(1));
  const [vhost, queue] = [named.get("vhost"), named.get("queue")];
  return vhost !== null && queue !== null ? queryOf({ vhost, queue }) : chosen;
}

/** Without a valid choice, the page shows the queue with the largest backlog. */
async function updateOverview() {
  let query = wanted();
  let overview = await getOverview(query);
  if (overview.detail === null && overview.queues.length > 0) {
    query = queryOf(overview.queues.reduce((most, queue) => queue.backlog > most.backlog ? queue : most));
    history.replaceState(null, "", `#${query}`);
    overview = await getOverview(query);
  }
  chosen = overview.detail === null ? "" : query;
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

/** @param {string} query */
async function getGains(query) {
  const answer = await getPart("gain", query, { queues: /** @type {Gain[]} */ ([]) });
  return new Map(answer.queues.map(gain => [queryOf(gain), gain]));
}

/**
 * The first request for a queue's gain only starts the replay, so the page asks again at its next refresh.
 * @param {Gain | undefined} gain
 */
function isAwaited(gain) {
  return gain !== undefined && gain.age_ms === null;
}

async function updateHistory() {
  const now = performance.now();
  const isFresh = past && past.of === chosen && now - past.at < HISTORY_EVERY_MS && !isAwaited(gains.get(chosen));
  const hasFirstJobs = past?.keys.total === 0 && !refused.has("keys") && Boolean(latest?.overview.detail?.jobs.kinds.length);
  if (chosen === "" || (isFresh && !hasFirstJobs)) return;
  const keys = await getPart("keys", `limit=${MAX_KINDS}&${chosen}`, { total: 0, keys: [] });
  const waits = await getPart("waits", chosen, { short_up_to_ms: null, points: [] });
  gains = new Map([...gains, ...await getGains(chosen)]);
  past = { of: chosen, at: now, keys, waits };
}

/** @param {number} nQueues */
async function updateAllGains(nQueues) {
  const isFresh = performance.now() - gainsAt < ALL_GAINS_EVERY_MS && ![...gains.values()].some(isAwaited);
  if (nQueues < 2 || isFresh) return;
  gains = await getGains("");
  gainsAt = performance.now();
  draw();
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
  byId("trouble").hidden = refused.size === 0;
  fill(byId("trouble"), [...refused.values()].join(" "));
  byId("main").hidden = false;
  byId("main").classList.remove("stale");
  byId("detail").hidden = !row;
  showSummary(overview, rows);
  if (row && overview.detail && past) showDetail(row, overview.detail, past);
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
    draw();
    nQueues = latest ? latest.overview.queues.length : 0;
    await updateAllGains(nQueues);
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
  if (location.hash !== address && wanted() !== chosen) timer = setTimeout(refresh, 0); // a click came meanwhile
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
  if (isPaused) clearTimeout(timer);
  else refresh();
});

document.addEventListener("visibilitychange", () => isPaused || refresh());
addEventListener("hashchange", refresh);
refresh();
