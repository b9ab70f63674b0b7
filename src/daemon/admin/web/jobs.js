// The chosen queue's waiting and running jobs.
import { byId, element, fill, kindName, name, shownKind } from "./dom.js";
import { count, counted, duration, durationBeside, NONE } from "./format.js";
import { numbers, Table } from "./table.js";

/** @typedef {Partial<WaitingKind> & Waiting & {place?: string}} WaitingRow */

/** @type {Record<string, string>} */
const PLACES = {
  daemon: "other jobs in Harbinger",
  intake: "still in RabbitMQ",
  spilled: "in spill queues",
  work_queue: "other jobs in the work queue",
  replicas: "at other replicas",
};

/** @param {WaitingRow} row */
function title(row) {
  return row.place === undefined ? kindName(row.key || "", row.name || "") : element("i", "muted", PLACES[row.place] || row.place);
}

/**
 * @param {number | null | undefined} ms
 * @param {Waiting} row
 */
function ifWaiting(ms, row) {
  return row.waiting > 0 && typeof ms === "number" ? ms : null;
}

/** @type {import("./table.js").Column<WaitingRow>[]} */
const waitingColumns = [
  { title: "Kind", sortBy: row => row.name ? shownKind(row.name) : null, show: title },
  numbers("Waiting", row => row.waiting, count),
  numbers("Oldest", row => row.oldest_ms, duration, { help: "How long the oldest waiting job has waited" }),
  numbers("Work", row => ifWaiting(row.work_ms, row), duration, { minor: true, help: "Expected duration of the waiting jobs, added up" }),
  { title: "Done in", sortBy: row => ifWaiting(row.done_in_ms, row), style: "number minor", help: "If no other jobs arrive",
    show: row => row.limit === 0 ? element("span", "warn", "paused") : duration(ifWaiting(row.done_in_ms, row)) },
  numbers("Running", row => typeof row.running === "number" ? row.running : null, count, { minor: true, optional: true }),
];

/** @param {RunningJob} job */
function runningJob({ key, name: text, id }) {
  return element("div", "", kindName(key, text), id === null ? "" : element("small", "id muted", name(id)));
}

/** @param {RunningJob} job */
function elapsed({ elapsed_ms: ms, estimate_ms: estimate, overdue }) {
  const text = durationBeside(ms, estimate);
  return overdue ? element("span", "bad", element("span", "pill", "overdue"), ` ${text}`) : text;
}

/** @type {import("./table.js").Column<RunningJob>[]} */
const runningColumns = [
  { title: "Kind", sortBy: row => shownKind(row.name), show: runningJob },
  { title: "Worker", sortBy: row => row.worker, show: row => name(row.worker), style: "minor" },
  { title: "Elapsed", sortBy: row => row.elapsed_ms, show: elapsed, style: "number",
    help: "A job is overdue after three times its estimate, if that is also beyond its kind's p99" },
  { title: "Estimate", sortBy: row => row.estimate_ms, show: row => durationBeside(row.estimate_ms, row.elapsed_ms), style: "number minor",
    help: "The mean duration of its kind" },
];

const waiting = new Table(byId("waiting"), waitingColumns, { sortedBy: "Work" });
const running = new Table(byId("running"), runningColumns);

/** @param {Jobs} jobs */
function waitingNote(jobs) {
  return [
    jobs.elsewhere.length > 0 ? "Harbinger cannot see the kinds in the grey rows, so their work is a rough estimate." : "",
    jobs.work !== null && jobs.kinds.length > 0 ? "The kinds' counts are estimated from the jobs without a report." : "",
    jobs.omitted_kinds > 0 ? `${counted(jobs.omitted_kinds, "kind")} with less work are not listed.` : "",
    jobs.scheduled_jobs > 0 ? `Not counted: ${counted(jobs.scheduled_jobs, "task")} with an ETA in the future.` : "",
  ].filter(Boolean).join(" ");
}

/**
 * @param {Jobs} jobs
 * @param {number} nListed
 */
function runningNote(jobs, nListed) {
  if (jobs.unlisted_consumers > 0) return `The jobs of ${counted(jobs.unlisted_consumers, "other consumer")} cannot be listed.`;
  return jobs.work !== null && nListed < jobs.running_jobs ? "A job is listed once it has run for a second or two." : "";
}

/**
 * The tiles about the backlog and the workers.
 * @param {Jobs} jobs
 * @returns {[string, Node | string][]}
 */
export function jobTiles(jobs) {
  const wanted = jobs.wanted_slots === null ? null : Math.ceil(jobs.wanted_slots);
  const slots = element("span", "", jobs.slots > 0 ? `${count(jobs.running_jobs)} of ${count(jobs.slots)}` : "0",
    element("small", "muted", jobs.slots > 0 ? " busy" : " known"),
    wanted === null ? "" : element("small", wanted > jobs.slots ? "warn" : "muted", `, ${count(wanted)} wanted`));
  slots.title = "A slot is room for one running job. Wanted are the running jobs, " +
    "plus the slots that would start every waiting job within a minute";
  return [
    ["Waiting jobs", count(jobs.waiting_jobs)],
    ["Backlog done in", jobs.waiting_jobs > 0 && jobs.done_in_ms ? duration(jobs.done_in_ms) : NONE],
    ["Worker slots", slots],
  ];
}

/** @param {Jobs} jobs */
export function showJobs(jobs) {
  const listed = jobs.running || [];
  const nOverdue = listed.filter(job => job.overdue).length;
  waiting.show([...jobs.kinds, ...jobs.elsewhere], "No job waits.");
  fill(byId("waiting-count"), jobs.waiting_work_ms ? `${duration(jobs.waiting_work_ms)} of work` : "");
  fill(byId("waiting-note"), waitingNote(jobs));
  byId("running-card").hidden = jobs.running === null;
  running.show(listed, jobs.work === null ? "No job runs at this daemon's workers." : jobs.running_jobs > 0 ? "" : "No job runs.");
  fill(byId("running-note"), runningNote(jobs, listed.length));
  fill(byId("running-count"), count(jobs.running_jobs),
    listed.length > 0 && listed.length < jobs.running_jobs ? `, ${count(listed.length)} of them listed` : "",
    nOverdue > 0 ? element("span", "bad", `, ${count(nOverdue)} overdue`) : "");
}
