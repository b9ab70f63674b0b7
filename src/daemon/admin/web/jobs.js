// The chosen queue's waiting and running jobs.
import { byId, element, fill, kindName, name, shownKind } from "./dom.js";
import { count, counted, duration, durationBeside, marked } from "./format.js";
import { inexactNumbers, numbers, Table } from "./table.js";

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

/** @type {import("./table.js").Column<WaitingRow>} */
const doneIn = inexactNumbers("Done in", "done_in_ms", row => ifWaiting(row.done_in_ms, row), duration,
  { minor: true, help: "If no other jobs arrive" });

/** @type {import("./table.js").Column<WaitingRow>[]} */
const waitingColumns = [
  { title: "Kind", sortBy: row => row.name ? shownKind(row.name) : null, show: title },
  inexactNumbers("Waiting", "waiting", row => row.waiting, count),
  inexactNumbers("Oldest", "oldest_ms", row => row.oldest_ms, duration, { help: "How long the oldest waiting job has waited" }),
  inexactNumbers("Work", "work_ms", row => ifWaiting(row.work_ms, row), duration,
    { minor: true, help: "Expected duration of the waiting jobs, added up" }),
  { ...doneIn, show: row => row.limit === 0 ? element("span", "warn", "paused") : doneIn.show(row) },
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
  return jobs.work !== null && nListed < (jobs.running_jobs ?? 0) ? "A job is listed once it has run for a second or two." : "";
}

/** @param {Jobs} jobs */
function slotsOf({ slots, busy_slots: busy, wanted_slots: wantedSlots, inexact }) {
  if (busy === null) return count(busy);
  const wanted = Math.ceil(wantedSlots ?? 0);
  const share = `${marked(count(busy), inexact.busy_slots)} of ${marked(count(slots), inexact.slots)}`;
  const shown = element("span", "", slots > 0 ? share : "0",
    element("small", "muted", slots > 0 ? " busy" : " known"),
    wantedSlots === null ? "" :
      element("small", wanted > slots ? "warn" : "muted", `, ${marked(count(wanted), inexact.wanted_slots)} wanted`));
  shown.title = "A slot is room for one running job. Wanted are the running jobs, " +
    "plus the slots that would start every waiting job within a minute";
  return shown;
}

/**
 * The tiles about the backlog and the workers.
 * @param {Jobs} jobs
 * @returns {Tile[]}
 */
export function jobTiles(jobs) {
  const { inexact } = jobs;
  const doneInMs = jobs.waiting_jobs && jobs.done_in_ms || null;
  return [
    ["Waiting jobs", marked(count(jobs.waiting_jobs), inexact.waiting_jobs), inexact.waiting_jobs],
    ["Backlog done in", marked(duration(doneInMs), inexact.done_in_ms), inexact.done_in_ms],
    ["Worker slots", slotsOf(jobs), inexact.busy_slots ?? inexact.slots ?? inexact.wanted_slots],
  ];
}

/** @param {Doubt} doubt */
function unknown({ why }) {
  return `Not known: ${why}.`;
}

/** @param {Jobs} jobs */
function ifNoneIsListed({ running_jobs: n, work, inexact }) {
  if (n === null) return unknown(inexact.running_jobs);
  return work === null ? "No job runs at this daemon's workers." : n > 0 ? "" : "No job runs.";
}

/** @param {Jobs} jobs */
export function showJobs(jobs) {
  const { inexact } = jobs;
  const listed = jobs.running || [];
  const nOverdue = listed.filter(job => job.overdue).length;
  waiting.show([...jobs.kinds, ...jobs.elsewhere], jobs.waiting_jobs === null ? unknown(inexact.waiting_jobs) : "No job waits.");
  fill(byId("waiting-count"), jobs.waiting_work_ms ? `${marked(duration(jobs.waiting_work_ms), inexact.waiting_work_ms)} of work` : "");
  fill(byId("waiting-note"), waitingNote(jobs));
  byId("running-card").hidden = jobs.running === null;
  running.show(listed, ifNoneIsListed(jobs));
  fill(byId("running-note"), runningNote(jobs, listed.length));
  fill(byId("running-count"), marked(count(jobs.running_jobs), inexact.running_jobs),
    listed.length > 0 && listed.length < (jobs.running_jobs ?? 0) ? `, ${count(listed.length)} of them listed` : "",
    nOverdue > 0 ? element("span", "bad", `, ${count(nOverdue)} overdue`) : "");
}
