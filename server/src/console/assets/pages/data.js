// Where is the data? Tables with their sizes and localities, leases by node, and hot ranges.

import { query } from "../api.js";
import { html, update } from "../dom.js";
import { MISSING, bytes, count, number, shorten } from "../format.js";
import { Panel, bar, note, poll } from "../panel.js";
import { disclosure, table } from "../table.js";

/** @typedef {import("../api.js").Row} Row */
/** @typedef {import("../table.js").Column<Row>} Column */

const HOT_RANGES_PAUSE_MS = 5000;
const RANGES_PAUSE_MS = 15_000;
/** Locality and leases take two queries for each table, so they are read for this many, and for others when they are opened. */
const TABLES_DESCRIBED_MAX = 20;
const TABLES_SHOWN_MAX = 200;
const RANGES_SHOWN_MAX = 50;

/** @param {import("../panel.js").PageContext} context */
export function dataPage({ root, viewer, signal }) {
  const tables = new TableList(viewer.superuser, signal);
  const [hot, leases] = [new Panel("Hot ranges"), new Panel("Leases and replicas by node")];
  root.append(tables.panel.element, hot.element, leases.element);
  tables.load(undefined);
  if (!viewer.superuser) {
    [hot, leases].forEach((panel) => panel.show(note("Ranges are shown to superusers only, because their keys contain row values.")));
    return;
  }
  poll(signal, HOT_RANGES_PAUSE_MS, async () => hot.show(hotRanges((await query("hot_ranges")).rows)), (error) => hot.fail(error));
  poll(signal, RANGES_PAUSE_MS, async () => leases.show(rangesByNode(await query("ranges"))), (error) => leases.fail(error));
}

/** The tables of one database. Measuring them reads data, so the list refreshes only on request. */
class TableList {
  /**
   * @param {boolean} showsRanges
   * @param {AbortSignal} signal
   */
  constructor(showsRanges, signal) {
    this.showsRanges = showsRanges;
    this.signal = signal;
    this.database = "";
    this.search = "";
    /** @type {Row[]} */
    this.rows = [];
    /** @type {Row | null} */
    this.opened = null;
    this.chooser = html("select", { "aria-label": "Database", onchange: (event) => this.load(event.target.value) });
    const oninput = (/** @type {{target: HTMLInputElement}} */ event) => {
      this.search = event.target.value.toLowerCase();
      this.draw();
    };
    const filter = html("input", { type: "search", placeholder: "Filter", "aria-label": "Filter tables", oninput });
    this.panel = new Panel("Tables", this.chooser, filter, html("button", { onclick: () => this.load(this.database || undefined) }, "Refresh"));
  }

  /** @param {string | undefined} wanted */
  async load(wanted) {
    try {
      const [{ database, rows }, databases] = await Promise.all([query("tables", { database: wanted }), query("databases")]);
      Object.assign(this, { database, rows, opened: null });
      update(this.chooser, databases.rows.map(({ name }) => html("option", { value: name, selected: name === database }, name)));
      this.draw();
      await Promise.all([this.measure(rows), this.describeFirst(rows)]);
    } catch (error) {
      this.panel.fail(/** @type {Error} */ (error));
    }
  }

  /** @param {Row[]} rows */
  async measure(rows) {
    const sizes = new Map((await query("table_sizes", { database: this.database })).rows.map((row) => [row.id, row.bytes]));
    rows.forEach((row) => (row.bytes = sizes.get(row.id)));
    this.draw();
  }

  /** @param {Row[]} rows */
  async describeFirst(rows) {
    for (const row of rows.slice(0, TABLES_DESCRIBED_MAX)) {
      if (this.signal.aborted || rows !== this.rows) return;
      await this.describe(row);
    }
  }

  /** @param {Row} row */
  async describe(row) {
    const name = { database: this.database, schema: row.schema, table: row.name };
    try {
      if (this.showsRanges) row.ranges = (await query("table_ranges", name)).rows;
      row.definition = (await query("table_definition", name)).rows[0].create_statement;
    } catch (error) {
      row.error = /** @type {Error} */ (error).message;
    }
    this.draw();
  }

  /** @param {Row} row */
  toggle(row) {
    this.opened = this.opened === row ? null : row;
    this.draw();
    if (this.opened) this.describe(row);
  }

  draw() {
    const matching = this.rows.filter((row) => `${row.schema}.${row.name}`.toLowerCase().includes(this.search));
    matching.sort((a, b) => (b.bytes ?? -1) - (a.bytes ?? -1));
    const name = (/** @type {Row} */ row) => [html("span", { class: "muted" }, `${row.schema}.`), row.name];
    /** @type {Column[]} */
    const columns = [
      { title: "Table", kind: "wide", cell: (row) => disclosure(row === this.opened, () => this.toggle(row), name(row)) },
      { title: "Locality", cell: (row) => locality(row.definition) },
      { title: "Leases", cell: (row) => leaseholders(row.ranges) },
      { title: "Ranges", kind: "number", cell: (row) => number(row.ranges?.length) },
      { title: "Rows", kind: "number", cell: (row) => number(row.estimated_rows < 0 ? null : row.estimated_rows), help: "As of the last ANALYZE" },
      { title: "Size", kind: "number", cell: (row) => bytes(row.bytes), help: "One replica with its indexes, before compression" },
      { title: "", kind: "bar", cell: (row) => bar(row.bytes ?? 0, matching[0].bytes) },
    ];
    const options = { empty: "No table here is visible to this role.", details: (/** @type {Row} */ row) => row === this.opened && details(row) };
    const omitted = matching.length - TABLES_SHOWN_MAX;
    this.panel.show(table(columns, matching.slice(0, TABLES_SHOWN_MAX), options), omitted > 0 && note(`${count(omitted, "more table")}: use the filter.`));
  }
}

/** @param {string | undefined} definition The text of SHOW CREATE TABLE. */
function locality(definition) {
  if (definition == null) return MISSING;
  return /^\).* LOCALITY ([^;\n]+)/m.exec(definition)?.[1] ?? "default";
}

/**
 * How often each value occurs, the most frequent first.
 * @param {number[]} values
 */
function tally(values) {
  /** @type {Map<number, number>} */
  const counts = new Map();
  values.forEach((value) => counts.set(value, (counts.get(value) ?? 0) + 1));
  return new Map([...counts].sort((a, b) => b[1] - a[1]));
}

/** @param {Row[] | undefined} ranges */
function leaseholders(ranges = []) {
  const nodes = [...tally(ranges.flatMap((range) => range.leaseholder ?? [])).keys()];
  if (nodes.length === 0) return MISSING;
  return nodes.length > 4 ? count(nodes.length, "node") : `${nodes.length === 1 ? "node" : "nodes"} ${nodes.join(", ")}`;
}

/**
 * @param {Row} range
 * @returns {number[]}
 */
function replicasOf(range) {
  return (range.replicas.match(/\d+/g) ?? []).map(Number);
}

/** @param {Row} row */
function details({ definition, ranges, error }) {
  /** @type {Column[]} */
  const columns = [
    { title: "Range", cell: (range) => range.range_id },
    { title: "Index", cell: (range) => range.index_name ?? MISSING },
    { title: "Keys", kind: "wide", cell: (range) => html("code", {}, `${range.start_key_text ?? ""} … ${range.end_key_text ?? ""}`) },
    { title: "Leaseholder", kind: "number", cell: (range) => range.leaseholder ?? "none" },
    { title: "Replicas", kind: "number", cell: (range) => replicasOf(range).join(", ") },
  ];
  return [
    error && html("p", { class: "error" }, `Not available: ${error}.`),
    definition && html("pre", {}, definition),
    ranges && table(columns, ranges.slice(0, RANGES_SHOWN_MAX)),
    ranges?.length > RANGES_SHOWN_MAX && note(`The first ${RANGES_SHOWN_MAX} of ${number(ranges.length)} ranges.`),
  ];
}

/** @param {Row[]} rows */
function hotRanges(rows) {
  /** @type {Column[]} */
  const columns = [
    { title: "Range", cell: (row) => row.range_id },
    { title: "Table", cell: (row) => shorten([row.table_name, row.index_name].filter(Boolean).join(" / "), 60) },
    { title: "Leaseholder", cell: (row) => `node ${row.leaseholder}` },
    { title: "Pattern", cell: (row) => row.load ?? MISSING },
    { title: "Busiest key", kind: "wide", cell: (row) => html("code", {}, row.key ?? MISSING) },
    { title: "Requests/s", kind: "number", cell: (row) => number(row.requests_per_second) },
    { title: "", kind: "bar", cell: (row) => bar(row.requests_per_second, rows[0].requests_per_second) },
  ];
  const advice = (/** @type {Row} */ row) =>
    row.hint && (row.statement ? [html("pre", {}, row.statement), note(row.hint)] : row.load === "ascending key" && [note(row.hint)]);
  return table(columns, rows.slice(0, 10), { empty: "No range is busy.", details: advice });
}

/** @param {import("../api.js").Result} result */
function rangesByNode({ rows, truncated }) {
  const [leases, replicas] = [tally(rows.flatMap((range) => range.leaseholder ?? [])), tally(rows.flatMap(replicasOf))];
  const tiles = [...replicas.keys()].sort((a, b) => a - b).map((node) => {
    const figures = `${count(leases.get(node) ?? 0, "lease")}, ${count(replicas.get(node) ?? 0, "replica")}`;
    return html("li", {}, html("strong", {}, `Node ${node}`), html("span", { class: "muted" }, figures), bar(leases.get(node) ?? 0, Math.max(...leases.values())));
  });
  const leaderless = rows.filter((range) => range.leaseholder == null).length;
  const total = `${truncated ? "The first " : ""}${count(rows.length, "range")}${leaderless > 0 ? `, ${leaderless} without a leaseholder` : ""}.`;
  return [html("ul", { class: "tiles" }, tiles), note(total)];
}
