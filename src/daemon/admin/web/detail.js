// The lower part of the page: the chosen queue.
import { showCharts } from "./charts.js";
import { byId, element, fill, kindName, name, prose, shownKind, visible } from "./dom.js";
import { showFairness } from "./fairness.js";
import { ago, below, changeOf, changeOrRange, count, counted, duration, durationBeside, NONE, percent, rate } from "./format.js";
import { jobTiles, showJobs } from "./jobs.js";
import { alarming, meanChange, statePill } from "./summary.js";
import { numbers, Table } from "./table.js";

/** @typedef {import("./summary.js").QueueRow} QueueRow */
/** @typedef {{title: string, figure: keyof Figures, of: Comparison}} FigureRow */
/** @typedef {Kind & {share: number | null, change: number | null, luck: Luck | null}} KindRow */

/** @type {[string, keyof Figures][]} */
const FIGURES = [["Mean latency", "mean_ms"], ["Median latency", "median_ms"], ["p99 latency", "p99_ms"],
  ["Longest wait", "longest_wait_ms"]];

/**
 * @param {Figures | null} own
 * @param {Figures | null} other
 * @param {keyof Figures} figure
 */
function compared(own, other, figure) {
  return durationBeside(own && own[figure], other && other[figure]);
}

/** @type {import("./table.js").Column<FigureRow>[]} */
const gainColumns = [
  { title: "", show: row => row.title, style: "wrap" },
  { title: "FIFO", show: ({ of, figure }) => compared(of.fifo, of.harbinger, figure), style: "number" },
  { title: "Harbinger", show: ({ of, figure }) => compared(of.harbinger, of.fifo, figure), style: "number" },
  { title: "Change", show: ({ of, figure }) => changeOrRange(changeOf(of, figure), figure === "mean_ms" ? of.luck : null),
    style: "number" },
];

/** @param {KindRow} row */
function kindCell({ key, name: text, field }) {
  if (field === null) return kindName(key, text);
  const { shortest_ms: least, longest_ms: most } = field;
  const range = `${durationBeside(least, most)} to ${durationBeside(most, least)}, explains ${count(100 * field.explains)} %`;
  return element("div", "", kindName(key, text), element("small", "muted", name(`split by ${field.name}`), name(range)));
}

/** @param {KindRow} row */
function tailOf({ samples, tail_ms: guess, tail_below_ms: bound }) {
  return samples === 0 ? NONE : bound === null ? duration(guess) : below(bound);
}

/** @type {import("./table.js").Column<KindRow>[]} */
const kindColumns = [
  { title: "Kind", sortBy: row => shownKind(row.name), show: kindCell },
  numbers("Jobs", row => row.jobs, count, { minor: true, help: "Arrivals since the daemon started" }),
  numbers("Failures", row => row.failures, alarming, { help: "Failed attempts since the daemon started" }),
  numbers("Retries", row => row.retries, count, { minor: true, optional: true, help: "Attempts that were not a job's last" }),
  numbers("Failed jobs", row => row.failures && row.ended_jobs > 0 ? row.failed_jobs / row.ended_jobs : null, percent,
    { minor: true, optional: true, help: "Share of the jobs with a failed attempt, among those that have run since the daemon started" }),
  numbers("Last failure", row => row.last_failure_ms, ago, { minor: true, optional: true }),
  numbers("Work", row => row.share, share => share === null ? NONE : `${rate(100 * share)} %`,
    { minor: true, help: "Share of the workers' time" }),
  numbers("Mean duration", row => row.samples > 0 ? row.mean_ms : null, duration, { help: "Recent jobs count most" }),
  { title: "p99 duration", sortBy: row => row.samples > 0 ? row.tail_ms : null, show: tailOf, style: "number minor",
    help: "Durations are counted in wide bins, so only a bound is known" },
  numbers("Wait", row => row.wait_median_ms, duration, { help: "Median wait for a worker, to within 13 %" }),
  numbers("p99 wait", row => row.wait_p99_ms, duration, { minor: true }),
  { title: "vs FIFO", sortBy: row => row.change, show: row => changeOrRange(row.change, row.luck), style: "number minor",
    help: "How Harbinger changes the mean latency; negative is faster" },
];

/** @param {Consumer} worker */
function workerName(worker) {
  const shown = name(worker.name || worker.peer);
  if (worker.name) shown.title = `at ${worker.peer}`;
  return shown;
}

/** @type {import("./table.js").Column<Consumer>[]} */
const workerColumns = [
  { title: "Worker", sortBy: row => row.name || row.peer, show: workerName },
  { title: "Client", sortBy: row => row.product, show: row => name(`${row.product} (${row.user})`), style: "minor" },
  { title: "Acks", sortBy: row => row.acks, show: row => row.acks, style: "minor" },
  numbers("Prefetch", row => row.prefetch || Infinity, count, { minor: true }),
  numbers("Slots", row => row.concurrency || null, count, { help: "Jobs that it runs at once, as inferred from its acks" }),
  numbers("In flight", row => row.in_flight, count),
  numbers("Delivered", row => row.delivered, count, { minor: true, help: "To the whole connection" }),
];

/** @param {RegisteredWorker} worker */
function registeredName(worker) {
  if (worker.only !== "short") return name(worker.name);
  const role = worker.is_short ? "short worker" : "short worker, runs all jobs for now";
  return element("div", "", element("div", "", name(worker.name)), element("small", "muted", role));
}

/** @type {import("./table.js").Column<RegisteredWorker>[]} */
const registryColumns = [
  { title: "Worker", sortBy: row => row.name, show: registeredName },
  numbers("Slots", row => row.slots, count, { optional: true, help: "Jobs that it can run at once" }),
  numbers("Running", row => row.running, count, { optional: true, help: "Jobs of this queue" }),
  numbers("Prefetch", row => row.prefetch, count, { optional: true, help: "Jobs that it takes at most, with the running ones" }),
];

/** @type {import("./table.js").Column<ParkedReason>[]} */
const parkedColumns = [
  { title: "Reason, since the daemon started", show: row => visible(row.reason), style: "wrap" },
  numbers("Jobs", row => row.jobs, count),
];

const figures = new Table(byId("gain"), gainColumns);
const kinds = new Table(byId("kinds"), kindColumns, {
  sortedBy: "Work",
  filter: { input: byId("kinds-filter"), text: row => row.name },
});
const workers = new Table(byId("workers"), workerColumns, { sortedBy: "Worker" });
const registry = new Table(byId("registry"), registryColumns, { sortedBy: "Worker" });
const reasons = new Table(byId("parked"), parkedColumns, { sortedBy: "Jobs" });

/**
 * @param {QueueRow} queue
 * @param {Detail} detail
 */
function showTiles(queue, detail) {
  const isForecast = queue.gain !== undefined && queue.gain.measured === "fifo";
  /** @type {Tile[]} */
  const tiles = [
    [isForecast ? "Mean latency, predicted" : "Mean latency vs FIFO", meanChange(queue.gain)],
    ["Arrivals per second", rate(queue.rate)],
    ...jobTiles(detail.jobs),
  ];
  fill(byId("tiles"), ...tiles.map(([title, value, doubt]) => element("div", "", element("dt", "", title), element("dd", "", value),
    doubt ? element("dd", "note", ...prose(doubt.why)) : "")));
}

/** @param {Summary} summary */
function showState(summary) {
  const { text, obstacle, why, fix } = summary;
  const cause = obstacle === "" ? [element("b", "", "Reason: ")] : [element("b", "", "Obstacle: "), element("code", "", obstacle), " – "];
  fill(byId("state"), element("p", "", statePill(summary), " ", ...prose(text)),
    why === "" ? "" : element("p", "muted", ...cause, ...prose(why)),
    fix === "" ? "" : element("p", "muted", element("b", "", "Fix: "), ...prose(fix)));
}

/** @param {Gain | undefined} gain */
function showGain(gain) {
  const verdict = prose(gain ? gain.verdict : "There is nothing to compare yet.");
  // A unit stays on its number's line.
  fill(byId("verdict"), ...verdict.map(part => typeof part === "string" ? part.replace(/(\d) (%|(?:ms|s|min)\b)/g, "$1\u00a0$2") : part));
  if (!gain || !gain.fifo || !gain.harbinger) {
    figures.show([], "");
    fill(byId("gain-note"), ...prose(gain?.notes ?? ""));
    return;
  }
  /** @type {FigureRow[]} */
  const workflows = gain.workflows ? [{ title: "Mean of whole workflows", figure: "mean_ms", of: gain.workflows }] : [];
  figures.show([...FIGURES.map(([title, figure]) => ({ title, figure, of: gain })), ...workflows], "");
  const [measured, replayed] = gain.measured === "fifo" ? ["FIFO", "Harbinger"] : ["Harbinger", "FIFO"];
  fill(byId("gain-note"), `The ${measured} column was measured on the latest ${counted(gain.jobs, "job")}. The ${replayed} ` +
    `column replays them with ${counted(gain.workers, "worker")}. Latency is a job's wait plus its duration. ${gain.notes}`.trim());
}

/**
 * @param {Keys} keys
 * @param {number} ageMs of `keys`
 * @param {Gain | undefined} gain
 */
function showKinds(keys, ageMs, gain) {
  const own = keys.keys.filter(kind => kind.key !== "" && !kind.key.endsWith("/")); // the others sum up a producer's kinds
  const workOf = (/** @type {Kind} */ kind) => kind.samples * (kind.mean_ms || 0);
  const work = own.reduce((sum, kind) => sum + workOf(kind), 0);
  const shareOf = (/** @type {Kind} */ kind) => work > 0 && kind.samples > 0 ? workOf(kind) / work : null;
  // Queues that share their workers are compared together, and can have the same kinds.
  const gains = new Map(gain?.kinds.filter(kind => kind.queue === gain.queue).map(kind => [kind.key, kind]));
  const changeFor = (/** @type {Kind} */ kind) => // a gain on the few jobs that succeed would mislead
    2 * (kind.failures || 0) >= kind.jobs ? null : changeOf(gains.get(kind.key));
  const lastFailureOf = (/** @type {Kind} */ kind) => kind.last_failure_ms === null ? null : kind.last_failure_ms + ageMs;
  kinds.show(own.map(kind => ({ ...kind, share: shareOf(kind), change: changeFor(kind), luck: gains.get(kind.key)?.luck ?? null,
    last_failure_ms: lastFailureOf(kind) })), "No job has arrived yet.");
  const isCut = keys.total > keys.keys.length;
  fill(byId("kinds-count"), isCut ? `the ${count(own.length)} with the most work` : own.length > 0 ? count(own.length) : "");
}

/**
 * @param {Queue} queue
 * @param {Detail} detail
 */
function showWorkers(queue, detail) {
  const { workers: listed, unlisted_consumers: others } = detail.jobs;
  const areOutOfSight = queue.backend === "sidecar" || (queue.passed_through && queue.workers !== 0);
  byId("workers-card").hidden = areOutOfSight && (listed || detail.workers).length === 0;
  byId("workers").hidden = listed !== null;
  byId("registry").hidden = listed === null;
  if (listed !== null) {
    fill(byId("workers-count"), count(listed.length), others > 0 ? `, and ${counted(others, "unlisted consumer")}` : "");
    registry.show(listed, "");
    return;
  }
  const grpc = detail.grpc_connections > 0 ? `; the daemon has ${counted(detail.grpc_connections, "gRPC connection")}` : "";
  fill(byId("workers-count"), counted(queue.workers, "AMQP consumer") + grpc);
  workers.show(detail.workers, "No AMQP worker consumes this queue through Harbinger.");
}

/** @param {Detail} detail */
function showParked({ parked }) {
  const queue = element("code", "", visible(parked.queue));
  byId("parked-card").hidden = !parked.depth && parked.jobs === 0;
  if (parked.queue === "") fill(byId("parked-depth"), "Parking is off.");
  else if (parked.depth === null) fill(byId("parked-depth"), "The length of ", queue, " is not known yet.");
  else fill(byId("parked-depth"), queue, " holds ", element("b", parked.depth > 0 ? "warn" : "", counted(parked.depth, "job")), ".");
  const others = parked.jobs - parked.reasons.reduce((sum, one) => sum + one.jobs, 0);
  reasons.show(others > 0 ? [...parked.reasons, { reason: "other reasons", jobs: others }] : parked.reasons,
    "This daemon has parked no job of this queue since it started.");
  fill(byId("parked-note"), ...prose("`harbinger parked list` shows the jobs, and `harbinger parked redrive` sends them back."));
}

/**
 * @param {QueueRow} queue
 * @param {Detail} detail
 * @param {{at: number, keys: Keys, waits: Waits}} history
 */
export function showDetail(queue, detail, { at, keys, waits }) {
  fill(byId("queue-name"), visible(queue.queue));
  const backend = queue.hold_state === "" ? queue.backend : `${queue.backend} (${queue.hold_state})`;
  fill(byId("queue-facts"), `vhost ${visible(queue.vhost)} · ${backend} · mode ${queue.mode} · policy ${detail.policy}`);
  showState(queue.summary);
  showTiles(queue, detail);
  showJobs(detail.jobs);
  showGain(queue.gain);
  showCharts(waits);
  showKinds(keys, performance.now() - at, queue.gain);
  showFairness(detail);
  showWorkers(queue, detail);
  showParked(detail);
}
