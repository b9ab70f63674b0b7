// The upper part of the page: the daemon, the warnings and the table of queues.
import { queryOf } from "./api.js";
import { byId, element, fill, name, prose, visible } from "./dom.js";
import { ago, changeOf, changeOrRange, count, counted, duration, rate, uptime } from "./format.js";
import { inexactNumbers, numbers, Table } from "./table.js";

/** @typedef {Queue & {rate: number | null, endRate: number | null, gain: Gain | undefined, isChosen: boolean}} QueueRow */

/** The class of each tone. The worst comes last. */
const TONES = { good: "good", neutral: "muted", warning: "warn", bad: "bad" };

/** @param {Summary} summary */
export function statePill({ state, tone }) {
  return element("span", `pill ${TONES[tone]}`, state);
}

/** @param {Gain | undefined} gain */
export function meanChange(gain) {
  const share = changeOf(gain);
  return element("span", "", gain?.upper_bound && share !== null ? element("small", "muted", "at best ") : "",
    changeOrRange(share, gain?.luck));
}

/** @param {QueueRow} row */
function gainOf({ gain }) {
  const isForecast = changeOf(gain) !== null && gain?.measured === "fifo";
  return element("span", "", isForecast ? element("span", "muted", "predicted: ") : "", meanChange(gain));
}

/** @param {number | null} n */
export function alarming(n) {
  return element("span", n ? "warn" : "muted", count(n));
}

/** @type {import("./table.js").Column<QueueRow>[]} */
const columns = [
  { title: "Queue", sortBy: row => row.queue, show: row => name(row.queue, `#${queryOf(row)}`) },
  { title: "Vhost", sortBy: row => row.vhost, show: row => name(row.vhost), style: "minor" },
  { title: "State", sortBy: row => row.summary.state, show: row => statePill(row.summary) },
  inexactNumbers("Backlog", "backlog", row => row.backlog, count, { help: "Jobs that wait for a worker" }),
  inexactNumbers("Oldest", "oldest_ms", row => row.oldest_ms, duration, { help: "How long the oldest waiting job has waited" }),
  numbers("Workers", row => row.workers, count, { help: "AMQP consumers; a worker that the sidecar lists counts once" }),
  numbers("In/s", row => row.rate, rate, { minor: true, help: "Arrivals" }),
  numbers("Done/s", row => row.endRate, rate, { minor: true, help: "Jobs that end, with or without success" }),
  { title: "vs FIFO", sortBy: row => changeOf(row.gain), show: gainOf, style: "number minor",
    help: "How Harbinger changes the mean latency; negative is faster" },
  numbers("Failures", row => row.failures || null, alarming,
    { minor: true, optional: true, help: "Failed attempts since the daemon started; the kinds below have the rates" }),
  numbers("Last failure", row => row.last_failure_ms, ago, { minor: true, optional: true }),
  numbers("Parked", row => row.parked || null, alarming, { minor: true, optional: true, help: "Since the daemon started" }),
  numbers("Warnings", row => row.warnings, alarming, { minor: true }),
];

const queues = new Table(byId("queues"), columns, {
  sortedBy: "Backlog",
  filter: { input: byId("queues-filter"), text: row => `${row.queue} ${row.vhost} ${row.summary.state}` },
  isCurrent: row => row.isChosen,
});

/** @param {Warning} warning */
function warningItem({ what, fix, command, vhost, queue, queues: n }) {
  const where = vhost === null || queue === null ? [] :
    [name(queue, `#${queryOf({ vhost, queue })}`), n > 1 ? ` and ${counted(n - 1, "other queue")}: ` : ": "];
  return element("li", "", element("p", "", ...where, ...prose(what)),
    fix === "" ? "" : element("p", "muted", element("b", "", "Fix: "), ...prose(fix)),
    element("p", "muted", element("b", "", "Command: "), element("code", "command", visible(command))));
}

/** @param {Overview} overview */
function showWarnings({ warnings, omitted_warnings: omitted }) {
  byId("warnings-card").hidden = warnings.length === 0;
  fill(byId("warnings-count"), count(warnings.length + omitted));
  fill(byId("warnings"), ...warnings.map(warningItem),
    omitted > 0 ? element("li", "muted", `${count(omitted)} more. Choose a queue to see its warnings first.`) : "");
}

/**
 * @param {string} text
 * @param {string} tone
 */
export function showHealth(text, tone) {
  fill(byId("health"), element("span", `pill ${tone}`, text));
}

/**
 * The header has the colour of the worst queue, and names its state if that needs attention.
 * @param {Overview} overview
 */
function showWorstState({ ready, queues: all }) {
  const rank = (/** @type {Summary} */ { tone }) => Object.keys(TONES).indexOf(tone);
  const [worst] = all.map(queue => queue.summary).sort((a, b) => rank(b) - rank(a));
  const tone = worst?.tone ?? "good";
  const n = all.filter(queue => queue.summary.state === worst.state).length;
  byId("warnings-card").classList.toggle("urgent", tone === "bad");
  if (!ready) showHealth("not ready", "bad");
  else showHealth(tone === "good" || tone === "neutral" ? "ready" : `${counted(n, "queue")}: ${worst.state}`, TONES[tone]);
}

/**
 * The sum is a lower bound unless every backlog is exact. There is none if that bound would say nothing, or be wrong.
 * @param {Queue[]} all
 */
function totalBacklog(all) {
  const sum = all.reduce((jobs, queue) => jobs + (queue.backlog ?? 0), 0);
  const doubts = all.flatMap(queue => queue.inexact.backlog ?? []);
  if (doubts.some(doubt => sum === 0 || doubt.is === "at_most")) return "";
  return `, with ${doubts.length > 0 ? "at least " : ""}${counted(sum, "waiting job")}`;
}

/**
 * @param {Overview} overview
 * @param {QueueRow[]} rows
 */
export function showSummary(overview, rows) {
  showWorstState(overview);
  const instance = visible(overview.instance);
  document.title = `Harbinger · ${instance}`;
  fill(byId("daemon"), `${instance} · version ${overview.version} · up ${uptime(overview.uptime_s)}`);
  showWarnings(overview);
  fill(byId("queues-count"), rows.length > 1 ? count(rows.length) + totalBacklog(rows) : "");
  queues.show(rows, "No queue yet. A queue that matches the configuration appears when a worker consumes it through Harbinger.");
}
