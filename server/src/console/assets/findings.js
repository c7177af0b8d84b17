// Problems that show in SQL statistics: blocking transactions, forgotten transactions and missing indexes.

import { count, milliseconds, nodeOfSession, number, seconds, shorten } from "./format.js";
import { allWaiters, waitTrees } from "./wait-graph.js";

/** @typedef {import("./api.js").Problem} Problem */
/** @typedef {import("./api.js").Row} Row */

/** A lock wait is a problem from this duration. */
const BLOCKED_SECONDS_MIN = 2;
/** An idle transaction that blocks nobody is reported from this duration. */
const IDLE_SECONDS_MIN = 300;
/** A full scan is reported for a statement that is repeated, slow, selective, and a good part of all statement time. */
const SCAN = { callsMin: 5, meanMsMin: 5, rowsPerCallMax: 100, shareMin: 0.1 };
const STATEMENT_LENGTH_MAX = 200;

/**
 * @param {Row[]} sessions
 * @returns {Problem[]}
 */
export function sessionProblems(sessions) {
  const trees = waitTrees(sessions);
  const blocking = trees.flatMap((tree) => {
    const waiters = allWaiters(tree);
    const longest = Math.max(0, ...waiters.map((waiter) => waiter.statement_seconds ?? 0));
    return longest >= BLOCKED_SECONDS_MIN ? [blockingProblem(tree.session, waiters.length, longest)] : [];
  });
  const forgotten = sessions.filter(
    (session) => isIdleInTransaction(session) && session.state_seconds >= IDLE_SECONDS_MIN && !trees.some((tree) => tree.session === session),
  );
  return [...blocking, ...forgotten.slice(0, 3).map(idleProblem)];
}

/** @param {Row} session */
export function isIdleInTransaction(session) {
  return Boolean(session.state?.startsWith("idle in transaction"));
}

/** @param {Row} session */
function describe({ pid, role, application }) {
  const who = [role && `role ${role}`, application && `application ${application}`].filter(Boolean).join(", ");
  return `Session ${pid} on node ${nodeOfSession(pid)}${who && ` (${who})`}`;
}

/**
 * @param {Row} blocker
 * @param {number} waiterCount
 * @param {number} longestSeconds
 * @returns {Problem}
 */
function blockingProblem(blocker, waiterCount, longestSeconds) {
  const isIdle = isIdleInTransaction(blocker);
  const cause = isIdle ? `has been idle in a transaction for ${seconds(blocker.state_seconds)} and blocks` : "holds a lock that blocks";
  return {
    severity: "warning",
    text: `${describe(blocker)} ${cause} ${count(waiterCount, "other session")}.`,
    code: blocker.query && shorten(blocker.query, STATEMENT_LENGTH_MAX),
    advice: `The longest wait is ${seconds(longestSeconds)}. Its locks are freed when it commits, rolls back or is terminated.`,
    link: "#sessions",
  };
}

/**
 * @param {Row} session
 * @returns {Problem}
 */
function idleProblem(session) {
  return {
    severity: "notice",
    text: `${describe(session)} has been idle in a transaction for ${seconds(session.state_seconds)}.`,
    advice: "It keeps its locks, and old row versions stay on disk.",
    link: "#sessions",
  };
}

/**
 * The sequential scans of a plan that discard rows by a filter.
 * @param {string | null} plan The text of EXPLAIN.
 * @returns {{table: string, filter: string}[]}
 */
export function filteredScans(plan) {
  return (plan ?? "").split(/\n\s*->\s+/).flatMap((step) => {
    const table = /^\s*Seq Scan on ((?:"(?:[^"]|"")*"|[^\s"])+)/.exec(step)?.[1];
    const filter = /\n\s*Filter: (.*)/.exec(step)?.[1];
    return table && filter ? [{ table, filter }] : [];
  });
}

/**
 * @param {Row[]} statements
 * @returns {Problem[]}
 */
export function statementProblems(statements) {
  const total = statements.reduce((sum, statement) => sum + statement.total_exec_time, 0);
  return statements.flatMap((statement) => {
    // Time spent waiting for locks is not the scan's.
    const workMs = statement.total_exec_time - (statement.contention_time ?? 0);
    const [scan] = filteredScans(statement.plan);
    const rowsPerCall = statement.rows / statement.calls;
    const isCostly = statement.calls >= SCAN.callsMin && workMs / statement.calls >= SCAN.meanMsMin && workMs >= SCAN.shareMin * total;
    if (!scan || !isCostly || rowsPerCall > SCAN.rowsPerCallMax) return [];
    const cost = `${milliseconds(statement.mean_exec_time)} per call, ${number(Math.round((100 * statement.total_exec_time) / total))}% of all statement time`;
    return {
      severity: "warning",
      text: `An index is probably missing on table ${scan.table}: a statement reads the whole table for ${count(Math.round(rowsPerCall), "row")}.`,
      code: shorten(statement.query, STATEMENT_LENGTH_MAX),
      advice: `It takes ${cost}. No index is used for the condition ${shorten(scan.filter, 120)}.`,
      link: `#statements/${statement.id}`,
    };
  });
}
