// Who blocks whom? The wait graph and the sessions that are not idle, with buttons to cancel and terminate.

import { query } from "../api.js";
import { html, update } from "../dom.js";
import { isIdleInTransaction, sessionProblems } from "../findings.js";
import { MISSING, count, nodeOfSession, seconds, shorten } from "../format.js";
import { Panel, badge, note, poll, problemList } from "../panel.js";
import { table } from "../table.js";
import { allWaiters, blockersOf, waitTrees } from "../wait-graph.js";

/** @typedef {import("../api.js").Row} Row */
/** @typedef {import("../wait-graph.js").WaitTree} WaitTree */
/** @typedef {(session: Row) => HTMLElement} Actions */

const PAUSE_MS = 1500;
/** The graph shows this many waiters of one session. */
const WAITERS_SHOWN_MAX = 10;
const SESSIONS_SHOWN_MAX = 200;
/** The graph names the awaited locks in this many databases. */
const LOCK_DATABASES_MAX = 4;

/** @param {import("../panel.js").PageContext} context */
export function sessionsPage({ root, signal }) {
  const outcome = html("span", { class: "muted", role: "status" });
  const [graph, list] = [new Panel("Wait graph", outcome), new Panel("Active sessions and open transactions")];
  root.append(graph.element, list.element);
  /** @type {Actions} */
  const actions = (session) => actionButtons(session, (text) => update(outcome, text));

  async function refresh() {
    const { rows } = await query("sessions");
    const trees = waitTrees(rows);
    const locks = await awaitedLocks(trees.flatMap(allWaiters));
    const problems = sessionProblems(rows).map((problem) => ({ ...problem, code: undefined, link: undefined }));
    const drawn = html("ul", { class: "wait-graph" }, trees.map((tree) => treeItem(tree, locks, actions)));
    graph.show(problemList(problems), trees.length > 0 ? drawn : note("No session is waiting for a lock."));
    const visible = rows.filter((session) => session.state != null);
    const [hidden, omitted] = [rows.length - visible.length, visible.length - SESSIONS_SHOWN_MAX];
    list.show(
      sessionTable(visible.slice(0, SESSIONS_SHOWN_MAX), actions),
      omitted > 0 && note(`${count(omitted, "newer session")} not shown.`),
      hidden > 0 && note(`This role may not see the activity of ${count(hidden, "other session")}.`),
    );
  }

  poll(signal, PAUSE_MS, refresh, (error) => [graph, list].forEach((panel) => panel.fail(error)));
}

/**
 * The locks that these sessions wait for. Only a query in a table's own database can name the table.
 * @param {Row[]} waiters
 * @returns {Promise<Row[]>}
 */
async function awaitedLocks(waiters) {
  const databases = [...new Set(waiters.map((waiter) => waiter.database))].slice(0, LOCK_DATABASES_MAX);
  const results = await Promise.allSettled(databases.map((database) => query("locks", { database })));
  return results.flatMap((result) => {
    if (result.status === "rejected") return [];
    const { database, rows } = result.value;
    return rows.filter((lock) => waiters.some((waiter) => waiter.pid === lock.pid && waiter.database === database));
  });
}

/**
 * @param {Row} session
 * @param {(text: string) => void} report
 */
function actionButtons({ pid, state }, report) {
  /** @type {(name: string, question: string, done: string) => () => Promise<void>} */
  const send = (name, question, done) => async () => {
    if (!confirm(question)) return;
    try {
      const { rows } = await query(name, { pid });
      report(rows[0].signalled ? done : `Session ${pid} has already ended, or its node is not responding.`);
    } catch (error) {
      report(`Session ${pid} was not signalled: ${/** @type {Error} */ (error).message}.`);
    }
  };
  const cancel = send("cancel", `Cancel the current statement of session ${pid}?`, `The statement of session ${pid} was cancelled.`);
  const terminate = send("terminate", `Terminate session ${pid} and roll back its transaction?`, `Session ${pid} was terminated.`);
  return html(
    "span",
    { class: "actions", "data-key": pid },
    state === "active" && html("button", { onclick: cancel }, "Cancel"),
    state != null && html("button", { class: "danger", onclick: terminate }, "Terminate"),
  );
}

/**
 * @param {WaitTree} tree
 * @param {Row[]} locks The locks that sessions wait for.
 * @param {Actions} actions
 * @returns {HTMLElement}
 */
function treeItem(tree, locks, actions) {
  const { session, waiters } = tree;
  const blockers = blockersOf(session);
  const lock = locks.find((candidate) => candidate.pid === session.pid);
  const target = lock && [lock.table_name ? `table ${lock.table_name}` : `${lock.locktype} lock`, lock.key].filter(Boolean).join(", ");
  const age = isIdleInTransaction(session) ? session.state_seconds : session.statement_seconds;
  const status =
    blockers.length > 0
      ? [badge("warning", `waiting for ${seconds(session.statement_seconds)}`), ` behind ${blockers.join(", ")}`, target && `, on ${target}`]
      : [badge("critical", `blocks ${count(allWaiters(tree).length, "session")}`), session.state && ` ${session.state} for ${seconds(age)}`];
  const who = [`node ${nodeOfSession(session.pid)}`, session.role, session.application, session.client].filter(Boolean).join(" · ");
  const card = html(
    "div",
    { class: "session" },
    html("div", {}, html("strong", {}, `Session ${session.pid}`), html("span", { class: "muted" }, ` ${who}`)),
    actions(session),
    html("div", {}, status),
    session.query && html("code", {}, shorten(session.query, 400)),
  );
  const omitted = waiters.length - WAITERS_SHOWN_MAX;
  const below = waiters.slice(0, WAITERS_SHOWN_MAX).map((waiter) => treeItem(waiter, locks, actions));
  return html("li", {}, card, below.length > 0 && html("ul", {}, below, omitted > 0 && html("li", {}, note(`and ${omitted} more`))));
}

/**
 * @param {Row[]} sessions
 * @param {Actions} actions
 */
function sessionTable(sessions, actions) {
  /** @type {import("../table.js").Column<Row>[]} */
  const columns = [
    { title: "Session", cell: (row) => row.pid },
    { title: "Node", cell: (row) => nodeOfSession(row.pid) },
    { title: "Role", cell: (row) => row.role },
    { title: "Application", cell: (row) => shorten(row.application || MISSING, 24) },
    { title: "State", cell: (row) => row.state },
    { title: "Waits for", cell: (row) => (row.wait_event ? `${row.wait_event_type}: ${row.wait_event}` : MISSING) },
    { title: "Transaction", kind: "number", cell: (row) => seconds(row.transaction_seconds), help: "Age of the transaction" },
    { title: "Last statement", kind: "wide", cell: (row) => html("code", { title: row.query }, row.query) },
    { title: "", kind: "number", cell: actions },
  ];
  return table(columns, sessions, { empty: "All sessions are idle." });
}
