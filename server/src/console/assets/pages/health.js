// Is it healthy? Problems, the map of regions and nodes, and the last hour.

import { query, request } from "../api.js";
import { Chart } from "../charts.js";
import { html, update } from "../dom.js";
import { sessionProblems, statementProblems } from "../findings.js";
import { MISSING, bytes, compact, count, milliseconds, number, seconds } from "../format.js";
import { Panel, badge, note, poll, problemList } from "../panel.js";
import { regionMap } from "../region-map.js";
import { table } from "../table.js";

/** @typedef {import("../api.js").NodeView} NodeView */
/** @typedef {import("../api.js").Overview} Overview */
/** @typedef {import("../api.js").Problem} Problem */
/** @typedef {import("../panel.js").PageContext} PageContext */

const OVERVIEW_PAUSE_MS = 500;
const OVERVIEW_TIMEOUT_MS = 4000;
const SQL_PAUSE_MS = 3000;
const HISTORY_PAUSE_MS = 5000;
const SURVIVAL_PAUSE_MS = 5000;
const SEVERITIES = ["critical", "warning", "notice"];

/** The verdict at the top of the page. Its sources refresh separately, so SQL that hangs does not delay news about nodes. */
class Summary {
  /** @param {boolean} mayMonitor */
  constructor(mayMonitor) {
    this.mayMonitor = mayMonitor;
    this.element = html("section", { class: "panel summary" });
    /** @type {Map<string, Problem[]>} */
    this.problems = new Map([["nodes", []], ["sessions", []], ["statements", []]]);
    this.caption = mayMonitor ? "" : "Only this role's sessions and statements are checked.";
  }

  /**
   * @param {string} source
   * @param {Problem[]} problems
   */
  set(source, problems) {
    this.problems.set(source, problems);
    const distinct = new Map([...this.problems.values()].flat().map((problem) => [problem.text, problem]));
    const all = [...distinct.values()].sort((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));
    const serious = all.filter((problem) => problem.severity !== "notice").length;
    const isKnown = this.mayMonitor && this.caption !== "";
    const calm = isKnown ? "The cluster is healthy" : this.mayMonitor ? "Checking the cluster…" : "No problems are visible to this role";
    const title = serious > 0 ? `${count(serious, "problem")} ${serious === 1 ? "needs" : "need"} attention` : calm;
    const kind = serious > 0 ? all[0].severity : isKnown ? "ok" : "notice";
    const heading = html("div", { class: `verdict ${kind}` }, html("h1", {}, title), html("span", { class: "muted" }, this.caption));
    update(this.element, heading, problemList(all));
  }
}

/** @param {PageContext} context */
export function healthPage(context) {
  const { root, viewer, signal } = context;
  const summary = new Summary(viewer.may_monitor);
  summary.set("nodes", []);
  root.append(summary.element);
  for (const [source, find] of Object.entries({ sessions: sessionProblems, statements: statementProblems })) {
    const refresh = async () => summary.set(source, await find((await query(source)).rows));
    poll(signal, SQL_PAUSE_MS, refresh, (error) => summary.set(source, [uncheckedProblem(error)]));
  }
  if (viewer.may_monitor) showNodes(context, summary);
  else showRegions(context);
}

/**
 * @param {Error & {status?: number}} error
 * @returns {Problem}
 */
function uncheckedProblem(error) {
  const text = `Sessions and statements cannot be checked: ${error.message}.`;
  return { severity: error.status === 403 ? "notice" : "warning", text, advice: "Blocking transactions and slow statements may go unnoticed." };
}

/**
 * @param {PageContext} context
 * @param {Summary} summary
 */
function showNodes({ root, signal }, summary) {
  const [map, nodes] = [new Panel("Regions and round trips"), new Panel("Nodes")];
  root.append(html("div", { class: "columns" }, map.element, historyPanel(signal).element), nodes.element, survivalPanel(signal).element);

  async function refresh() {
    /** @type {Overview} */
    const { cluster, problems } = await request("overview", { timeoutMs: OVERVIEW_TIMEOUT_MS });
    const up = cluster.nodes.filter((node) => node.reachability === "up").length;
    const archive = cluster.archive_age_seconds == null ? "" : `; the backup archive is ${seconds(cluster.archive_age_seconds)} behind`;
    summary.caption = `${up} of ${count(cluster.nodes.length, "node")} up, as seen from node ${cluster.here}${archive}`;
    summary.set("nodes", problems);
    const stateOf = (/** @type {NodeView} */ node) => nodeState(node, problems);
    map.show(regionMap(cluster, stateOf));
    nodes.show(nodeTable(cluster.nodes, stateOf));
  }

  poll(signal, OVERVIEW_PAUSE_MS, refresh, (error) => {
    const advice = "Open the console on another node if this lasts.";
    summary.caption = "The figures below are the last ones received";
    summary.set("nodes", [{ severity: "critical", text: `The cluster's state is unknown: ${error.message}.`, advice }]);
    [map, nodes].forEach((panel) => panel.fail(error));
  });
}

/**
 * @param {NodeView} node
 * @param {Problem[]} problems The most severe first.
 */
function nodeState(node, problems) {
  if (node.reachability === "dead") return { kind: "critical", label: "dead" };
  if (node.reachability === "unreachable") {
    return { kind: "critical", label: node.silent_seconds == null ? "down" : `down for ${seconds(node.silent_seconds)}` };
  }
  if (node.duty !== "Serving") return { kind: "notice", label: node.duty.toLowerCase() };
  if (node.report?.not_ready) return { kind: "warning", label: "not ready" };
  return problems.some((problem) => problem.node === node.id) ? { kind: "warning", label: "degraded" } : { kind: "ok", label: "healthy" };
}

/**
 * @param {NodeView[]} nodes
 * @param {import("../region-map.js").NodeState} stateOf
 */
function nodeTable(nodes, stateOf) {
  /** @type {(node: NodeView) => string} */
  const memory = ({ report }) => (report ? `${bytes(report.gauges.memory_bytes)} of ${bytes(report.gauges.memory_budget_bytes)}` : MISSING);
  /** @type {import("../table.js").Column<NodeView>[]} */
  const columns = [
    { title: "Node", cell: (node) => node.id },
    { title: "State", cell: (node) => badge(stateOf(node).kind, stateOf(node).label) },
    { title: "Locality", cell: (node) => [node.region, node.zone].filter(Boolean).join(" / ") || MISSING },
    { title: "Address", kind: "wide", cell: (node) => node.address },
    { title: "Clients", kind: "number", cell: (node) => number(node.report?.gauges.connections) },
    { title: "Statements/s", kind: "number", cell: (node) => number(node.statements_per_second) },
    { title: "p99", kind: "number", cell: (node) => milliseconds(node.p99_ms), help: "99th percentile of statement latency" },
    { title: "Disk sync", kind: "number", cell: (node) => milliseconds(node.sync_ms), help: "Mean duration of a sync of the log" },
    { title: "Disk free", kind: "number", cell: (node) => bytes(node.report?.gauges.disk_free_bytes) },
    { title: "Memory", kind: "number", cell: memory },
    { title: "Replicas", kind: "number", cell: (node) => number(node.replicas) },
    { title: "Leases", kind: "number", cell: (node) => (node.reachability === "up" ? number(node.leases) : MISSING) },
  ];
  const isHealthy = (/** @type {NodeView} */ node) => Number(stateOf(node).kind === "ok");
  return table(columns, nodes.toSorted((a, b) => isHealthy(a) - isHealthy(b)));
}

/** @typedef {{topic: string, is_survived: boolean | null, text: string}} Finding */

/** @param {AbortSignal} signal */
function survivalPanel(signal) {
  const panel = new Panel("What the cluster survives now");
  /** @type {import("../table.js").Column<Finding>[]} */
  const columns = [
    { title: "Loss", cell: ({ topic, is_survived }) => (is_survived === null ? "" : badge(is_survived ? "ok" : "notice", topic)) },
    { title: "Effect", kind: "wide", cell: (finding) => finding.text },
  ];
  const refresh = async () => panel.show(table(columns, (await request("survival")).findings));
  poll(signal, SURVIVAL_PAUSE_MS, refresh, (error) => panel.fail(error));
  return panel;
}

/** @param {AbortSignal} signal */
function historyPanel(signal) {
  /** @type {(label: string, field: string, color?: string) => import("../charts.js").Series} */
  const series = (label, field, color = "--accent") => ({ label, field, color });
  const failures = [series("retries", "retries_per_second", "--muted"), series("errors", "errors_per_second", "--critical")];
  const charts = [
    new Chart("Statements per second", [series("all nodes", "statements_per_second")], compact, signal),
    new Chart("Statement latency", [series("p50", "p50_ms"), series("p99", "p99_ms", "--second")], milliseconds, signal),
    new Chart("Errors per second", failures, compact, signal),
    new Chart("Disk sync", [series("slowest node", "slowest_sync_ms")], milliseconds, signal),
    new Chart("Disk reads per second", [series("all nodes", "reads_per_second")], compact, signal),
    new Chart("Disk read", [series("slowest node", "slowest_read_ms")], milliseconds, signal),
  ];
  const panel = new Panel("Last hour");
  const grid = html("div", { class: "charts" }, charts.map((chart) => chart.element));
  panel.body.replaceChildren(grid);
  panel.isLoaded = true;
  const refresh = async () => {
    const history = await request("history");
    panel.show(grid);
    charts.forEach((chart) => chart.show(history));
  };
  poll(signal, HISTORY_PAUSE_MS, refresh, (error) => panel.fail(error));
  return panel;
}

/** @param {PageContext} context */
function showRegions({ root }) {
  const [nodes, regions] = [new Panel("Nodes"), new Panel("Regions")];
  nodes.show(note("Node health and history are for superusers and members of pg_monitor."));
  root.append(nodes.element, regions.element);
  /** @type {import("../table.js").Column<import("../api.js").Row>[]} */
  const columns = [
    { title: "Region", cell: (row) => row.region },
    { title: "Zones", kind: "wide", cell: (row) => row.zones.slice(1, -1) || MISSING },
  ];
  query("regions").then(
    ({ rows }) => regions.show(table(columns, rows, { empty: "No node has a region." })),
    (error) => regions.fail(error),
  );
}
