// The upper part of the page: the daemon, the warnings and the table of queues.
import { queryOf } from "./api.js";
import { byId, element, fill, name, prose, visible } from "./dom.js";
import { ago, change, changeOf, count, counted, duration, rate, uptime } from "./format.js";
import { numbers, Table } from "./table.js";

/** @typedef {Queue & {rate: number | null, endRate: number | null, gain: Gain | undefined, isChosen: boolean}} QueueRow */

/** @param {Queue} queue */
function stateOf(queue) {
  if (queue.condition !== null) return { text: queue.condition, tone: queue.outage ? "bad" : "warn" };
  if (queue.work?.learning) return { text: "learning", tone: "muted" };
  if (queue.work?.sorting) return { text: "sorting", tone: "good" };
  return queue.mode === "predictive" ? { text: "ordering", tone: "good" } : { text: queue.mode, tone: "muted" };
}

/** @param {QueueRow} row */
function gainOf({ gain }) {
  const share = changeOf(gain);
  const isForecast = gain !== undefined && share !== null && gain.measured === "fifo";
  return element("span", "", isForecast ? element("span", "muted", "predicted: ") : "", change(share));
}

/** @param {number | null} n */
export function alarming(n) {
  return element("span", n ? "warn" : "muted", count(n));
}

/** @type {import("./table.js").Column<QueueRow>[]} */
const columns = [
  { title: "Queue", sortBy: row => row.queue, show: row => name(row.queue, `#${queryOf(row)}`) },
  { title: "Vhost", sortBy: row => row.vhost, show: row => name(row.vhost), style: "minor" },
  { title: "State", sortBy: row => stateOf(row).text, show: row => element("span", `pill ${stateOf(row).tone}`, stateOf(row).text) },
  numbers("Backlog", row => row.backlog, count, { help: "Jobs that wait for a worker" }),
  numbers("Oldest", row => row.oldest_ms, duration, { help: "How long the oldest waiting job has waited" }),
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
  filter: { input: byId("queues-filter"), text: row => `${row.queue} ${row.vhost} ${stateOf(row).text}` },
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
 * @param {Overview} overview
 * @param {QueueRow[]} rows
 */
export function showSummary(overview, rows) {
  const down = rows.filter(row => !row.ready).length;
  const troubled = rows.filter(row => row.problem !== null || row.work?.obstacle === "intake_workers");
  const isBad = troubled.some(row => stateOf(row).tone === "bad");
  byId("warnings-card").classList.toggle("urgent", isBad);
  if (!overview.ready) showHealth("not ready", "bad");
  else if (down > 0) showHealth(`${counted(down, "queue")} not ready`, "warn");
  else if (troubled.length > 0) showHealth(`${counted(troubled.length, "queue")} with problems`, isBad ? "bad" : "warn");
  else showHealth("ready", "good");
  const instance = visible(overview.instance);
  document.title = `Harbinger · ${instance}`;
  fill(byId("daemon"), `${instance} · version ${overview.version} · up ${uptime(overview.uptime_s)}`);
  showWarnings(overview);
  const backlog = rows.reduce((sum, row) => sum + row.backlog, 0);
  fill(byId("queues-count"), rows.length > 1 ? `${count(rows.length)}, with ${counted(backlog, "waiting job")}` : "");
  queues.show(rows, "No queue yet. A queue that matches the configuration appears when a worker consumes it through Harbinger.");
}
