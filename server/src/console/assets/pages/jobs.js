// What is running? Background jobs, schema changes and other long statements, rebalancing, and the upgrade.

import { query, request } from "../api.js";
import { html, update } from "../dom.js";
import { MISSING, count, nodeOfSession, number, seconds } from "../format.js";
import { jobList } from "../job-list.js";
import { Panel, badge, bar, note, poll } from "../panel.js";
import { table } from "../table.js";

/** @typedef {import("../api.js").Row} Row */
/** @typedef {import("../api.js").Cluster} Cluster */
/** @typedef {import("../api.js").NodeView} NodeView */

const PAUSE_MS = 2000;
/** Any statement is listed once it has run this long. */
const LONG_STATEMENT_SECONDS = 10;
const MAINTENANCE = /^\s*(create|alter|drop|reindex|truncate|refresh|analyze|vacuum|cluster|copy)\b/i;

/** @param {import("../panel.js").PageContext} context */
export function jobsPage({ root, viewer, signal }) {
  const [work, rebalancing, upgrade] = [new Panel("Schema changes and long statements"), new Panel("Rebalancing"), new Panel("Upgrade")];
  const outcome = html("span", { class: "muted", role: "status" });
  const jobs = new Panel("Background jobs", outcome);
  root.append(work.element, jobs.element, rebalancing.element, upgrade.element);
  const report = (/** @type {string} */ text) => update(outcome, text);
  poll(signal, PAUSE_MS, async () => jobs.show(jobList((await query("jobs")).rows, report)), (error) => jobs.fail(error));
  poll(signal, PAUSE_MS, async () => work.show(workTable(await runningWork())), (error) => work.fail(error));
  if (!viewer.may_monitor) {
    [rebalancing, upgrade].forEach((panel) => panel.show(note("This is for superusers and members of pg_monitor.")));
    return;
  }
  const cluster = async () => (await request("overview")).cluster;
  poll(signal, PAUSE_MS, async () => rebalancing.show(rebalancingTable(await cluster())), (error) => rebalancing.fail(error));
  poll(signal, 5 * PAUSE_MS, async () => upgrade.show(await upgradeState(await cluster())), (error) => upgrade.fail(error));
}

/** The active sessions that do long work, each with its row of a progress view. */
async function runningWork() {
  const { rows } = await query("sessions");
  const active = rows.filter((session) => session.state === "active");
  if (active.length === 0) return [];
  const progress = new Map((await query("progress")).rows.map((row) => [row.pid, row]));
  return active
    .filter((session) => progress.has(session.pid) || MAINTENANCE.test(session.query) || session.statement_seconds >= LONG_STATEMENT_SECONDS)
    .map((session) => ({ ...session, ...progress.get(session.pid) }));
}

/** @param {Row} row */
function phase(row) {
  if (row.wait_event_type !== "Lock") return row.phase ?? "running";
  return html("a", { href: "#sessions" }, row.blocked_by ? `blocked by ${row.blocked_by}` : "waiting for a lock");
}

/** @param {Row[]} rows */
function workTable(rows) {
  /** @type {(row: Row) => string} */
  const done = ({ done, total }) => (done == null ? MISSING : total > 0 ? `${number(done)} of ${count(total, "row")}` : count(done, "row"));
  /** @type {import("../table.js").Column<Row>[]} */
  const columns = [
    { title: "Statement", kind: "wide", cell: (row) => html("code", { title: row.query }, row.query) },
    { title: "Node", cell: (row) => nodeOfSession(row.pid) },
    { title: "Role", cell: (row) => row.role },
    { title: "Phase", cell: phase },
    { title: "Running for", kind: "number", cell: (row) => seconds(row.statement_seconds) },
    { title: "Progress", kind: "number", cell: done },
    { title: "", kind: "bar", cell: (row) => row.total > 0 && bar(row.done, row.total) },
  ];
  return table(columns, rows, { empty: "No schema change, load or long statement is running." });
}

/** @param {Cluster} cluster */
function rebalancingTable({ nodes }) {
  const isBusy = (/** @type {NodeView} */ { duty, report }) =>
    duty !== "Serving" || (report != null && report.ranges_moving + report.ranges_underreplicated + report.ranges_misplaced > 0);
  /** @type {import("../table.js").Column<NodeView>[]} */
  const columns = [
    { title: "Node", cell: (node) => node.id },
    { title: "Duty", cell: (node) => badge(node.duty === "Serving" ? "ok" : "notice", node.duty.toLowerCase()) },
    { title: "Region", kind: "wide", cell: (node) => node.region ?? MISSING },
    { title: "Moving", kind: "number", cell: (node) => number(node.report?.ranges_moving), help: "Ranges led here whose replicas are changing" },
    { title: "Under-replicated", kind: "number", cell: (node) => number(node.report?.ranges_underreplicated) },
    { title: "Misplaced", kind: "number", cell: (node) => number(node.report?.ranges_misplaced) },
    { title: "Replicas", kind: "number", cell: (node) => number(node.replicas) },
    { title: "Leases", kind: "number", cell: (node) => number(node.leases) },
  ];
  const unreported = nodes.filter((node) => !node.report).length;
  return [
    table(columns, nodes.filter(isBusy), { empty: "No replica is being moved." }),
    unreported > 0 && note(`There is no report from ${count(unreported, "node")}.`),
  ];
}

/** @param {Cluster} cluster */
async function upgradeState({ active_version, newest_version }) {
  if (active_version >= newest_version) return note(`The cluster runs version ${active_version}, the newest that this node supports.`);
  /** @type {{next: number | null, held_back: string[], seconds_left: number}} */
  const { next, held_back, seconds_left } = await request("upgrade");
  const heading = note(html("strong", {}, `An upgrade from version ${active_version} to ${next ?? newest_version} is in progress.`));
  if (held_back.length > 0) return [heading, held_back.map((reason) => note(`It is held back: ${reason}`))];
  return [heading, note(`All nodes are ready. It finishes in ${seconds(seconds_left)}, or at once with meridian upgrade finish.`)];
}
