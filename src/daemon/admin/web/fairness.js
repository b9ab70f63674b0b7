// The chosen queue's tenants and limited kinds. Each table is hidden while it has no rows.
import { byId, element, name } from "./dom.js";
import { count, duration } from "./format.js";
import { numbers, Table } from "./table.js";

const HELD = { help: "Jobs that wait in Harbinger; more may wait in RabbitMQ" };

/** @type {import("./table.js").Column<Tenant>[]} */
const tenantColumns = [
  { title: "Tenant", sortBy: row => row.name, show: row => row.name === "-" ? element("i", "muted", "no tenant") : name(row.name) },
  numbers("Running", row => row.running, count),
  numbers("Held", row => row.waiting, count, HELD),
  numbers("Work", row => row.waiting_work_ms, duration, { help: "Expected duration of the held jobs" }),
];

/** @type {import("./table.js").Column<KindLimit>[]} */
const limitColumns = [
  { title: "Kind", sortBy: row => row.kind, show: row => name(row.kind) },
  numbers("Limit", row => row.limit, limit => limit === 0 ? "paused" : count(limit)),
  numbers("Running", row => row.running, count),
  numbers("Held", row => row.waiting, count, HELD),
];

const tenants = new Table(byId("tenants"), tenantColumns, { sortedBy: "Work" });
const limits = new Table(byId("limits"), limitColumns, { sortedBy: "Held" });

/** @param {Detail} detail */
export function showFairness(detail) {
  byId("tenants-card").hidden = detail.tenants.length === 0;
  byId("limits-card").hidden = detail.limits.length === 0;
  tenants.show(detail.tenants, "");
  limits.show(detail.limits, "");
}
