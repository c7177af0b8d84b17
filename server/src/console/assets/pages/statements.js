// What is slow? The cluster's statements by total time, with their plans.

import { query } from "../api.js";
import { html } from "../dom.js";
import { filteredScans, statementProblems } from "../findings.js";
import { MISSING, count, milliseconds, number, shorten } from "../format.js";
import { Panel, badge, bar, note, poll, problemList } from "../panel.js";
import { disclosure, table } from "../table.js";

/** @typedef {import("../api.js").Problem} Problem */
/** @typedef {import("../api.js").Row} Row */
/** @typedef {{title: string, value: (row: Row) => number | null, format: (value: number | null) => string, help?: string}} Measure */

const PAUSE_MS = 3000;

/** @type {Measure[]} */
const MEASURES = [
  { title: "Total time", value: (row) => row.total_time, format: milliseconds, help: "Since the statistics were reset, failed calls included" },
  { title: "Load now", value: (row) => row.load, format: number, help: "Sessions that ran it at once, on average since the last refresh" },
  { title: "Calls", value: (row) => row.calls, format: number },
  { title: "Mean", value: (row) => row.mean_exec_time, format: milliseconds },
  { title: "p99", value: (row) => row.p99_exec_time, format: milliseconds },
  { title: "Rows", value: (row) => (row.calls > 0 ? row.rows / row.calls : null), format: number, help: "Rows per call" },
  { title: "Trips", value: (row) => row.region_round_trips / (row.calls + row.errors), format: number, help: "Round trips between regions per call" },
  { title: "Contention", value: (row) => row.contention_time, format: milliseconds, help: "Total time spent waiting for other transactions" },
  { title: "Retries", value: (row) => row.retries, format: number },
  { title: "Errors", value: (row) => row.errors, format: number },
];

/** @param {import("../panel.js").PageContext} context */
export function statementsPage({ root, signal, argument }) {
  const state = { rows: /** @type {Row[]} */ ([]), problems: /** @type {Problem[]} */ ([]), readAt: 0, order: MEASURES[0], search: "", openId: argument };
  /** @param {Partial<typeof state>} changes */
  const change = (changes) => {
    Object.assign(state, changes);
    draw();
  };
  const oninput = (/** @type {{target: HTMLInputElement}} */ event) => change({ search: event.target.value.toLowerCase() });
  const panel = new Panel("Statements", html("input", { type: "search", placeholder: "Filter", "aria-label": "Filter statements", oninput }));
  root.append(panel.element);

  function draw() {
    const { rows, problems, order, search, openId } = state;
    const shown = rows.filter((row) => `${row.query} ${row.role} ${row.database}`.toLowerCase().includes(search));
    shown.sort((a, b) => (order.value(b) ?? 0) - (order.value(a) ?? 0));
    const total = rows.reduce((sum, row) => sum + row.total_time, 0);
    const toggle = (/** @type {Row} */ row) => () => change({ openId: row.id === openId ? "" : row.id });
    /** @type {import("../table.js").Column<Row>[]} */
    const columns = [
      { title: "Statement", kind: "wide", cell: (row) => disclosure(row.id === openId, toggle(row), label(row)) },
      { title: "Share", kind: "bar", cell: (row) => bar(row.total_time, total), help: "Share of the total time" },
      ...MEASURES.map((measure) => ({
        title: html("button", { class: "sort", "aria-pressed": String(measure === order), onclick: () => change({ order: measure }) }, measure.title),
        kind: /** @type {const} */ ("number"),
        help: measure.help,
        cell: (/** @type {Row} */ row) => measure.format(measure.value(row)),
      })),
    ];
    const empty = rows.length > 0 ? "No statement matches the filter." : "No statements that this role may see have been recorded.";
    panel.show(problemList(problems), table(columns, shown, { empty, details: (row) => row.id === openId && details(row) }));
  }

  async function refresh() {
    const { rows } = await query("statements");
    const [readAt, before] = [performance.now(), new Map(state.rows.map((row) => [row.id, row.total_time]))];
    for (const row of rows) {
      row.load = before.has(row.id) ? Math.max(0, row.total_time - before.get(row.id)) / (readAt - state.readAt) : null;
    }
    change({ rows, readAt });
    change({ problems: await statementProblems(rows) });
  }

  poll(signal, PAUSE_MS, refresh, (error) => panel.fail(error));
}

/** @param {Row} row */
function label(row) {
  return [filteredScans(row.plan).length > 0 && badge("notice", "full scan"), html("code", {}, shorten(row.query ?? "", 300))];
}

/** @param {Row} row */
function details(row) {
  const facts = `Role ${row.role ?? MISSING} in database ${row.database ?? MISSING}: ${count(row.calls, "call")}, median ${milliseconds(row.p50_exec_time)}.`;
  return [html("pre", {}, row.query), note(facts), row.plan ? html("pre", {}, row.plan) : note("This statement has no plan.")];
}
