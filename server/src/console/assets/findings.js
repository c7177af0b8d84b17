// Problems that show in SQL statistics: blocking transactions, forgotten transactions and missing indexes.

import { ApiError, query } from "./api.js";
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
  const untraced = sessions.filter((session) => session.wait_event_type === "Lock" && session.blocked_by == null).length;
  const advice = "Blockers are looked up only for the sessions that have waited longest.";
  /** @type {Problem[]} */
  const further = untraced > 0 && blocking.length > 0 ? [{ severity: "notice", text: `Locks also hold up ${count(untraced, "further session")}.`, advice }] : [];
  return [...blocking, ...further, ...forgotten.slice(0, 3).map(idleProblem)];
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
 * The scans of a plan that read a whole table or index and discard rows by a filter.
 * @param {string | null} plan The text of EXPLAIN.
 * @returns {{table: string, filter: string}[]}
 */
export function filteredScans(plan) {
  return (plan ?? "").split(/\n\s*->\s+/).flatMap((step) => {
    const table = /^\s*(?:Seq Scan|Index (?:Only )?Scan(?: Backward)? using .+?) on ((?:"(?:[^"]|"")*"|[^\s"])+)/.exec(step)?.[1];
    const filter = /\n\s*Filter: (.*)/.exec(step)?.[1];
    return table && filter && !/\n\s*Index Cond: /.test(step) ? [{ table, filter }] : [];
  });
}

/**
 * The statements that probably lack an index. Asks for the size of their tables, since a scan of a small table is no problem.
 * @param {Row[]} statements
 * @returns {Promise<Problem[]>}
 */
export async function statementProblems(statements) {
  // Time spent waiting for locks is not the scan's.
  const workMs = (/** @type {Row} */ statement) => Math.max(0, statement.total_time - statement.contention_time);
  const totalWorkMs = statements.reduce((sum, statement) => sum + workMs(statement), 0);
  const suspects = statements.filter((statement) => {
    const runs = statement.calls + statement.errors;
    const isCostly = runs >= SCAN.callsMin && workMs(statement) / runs >= SCAN.meanMsMin && workMs(statement) >= SCAN.shareMin * totalWorkMs;
    return isCostly && statement.database && statement.rows / runs <= SCAN.rowsPerCallMax && filteredScans(statement.plan).length > 0;
  });
  const problems = suspects.map(async (statement) => {
    const sizes = await largeTables(statement.database);
    const scan = filteredScans(statement.plan).find(({ table }) => sizes.has(table));
    return scan ? [scanProblem(statement, scan, sizes.get(scan.table), workMs(statement) / totalWorkMs)] : [];
  });
  return (await Promise.all(problems)).flat();
}

/**
 * The estimated rows of a database's large tables, by name. Empty if the role may not connect to it.
 * @param {string} database
 * @returns {Promise<Map<string, number>>}
 */
async function largeTables(database) {
  try {
    return new Map((await query("large_tables", { database })).rows.map((row) => [row.name, row.estimated_rows]));
  } catch (error) {
    if (error instanceof ApiError && error.status === 403) return new Map();
    throw error;
  }
}

/**
 * @param {Row} statement
 * @param {{table: string, filter: string}} scan
 * @param {number | undefined} tableRows
 * @param {number} share Of the time of all statements, without lock waits.
 * @returns {Problem}
 */
function scanProblem(statement, scan, tableRows, share) {
  const runs = statement.calls + statement.errors;
  const [returned, cost] = [count(Math.round(statement.rows / runs), "row"), milliseconds(statement.total_time / runs)];
  return {
    severity: "warning",
    text: `An index is probably missing on table ${scan.table}: a statement scans about ${number(tableRows)} rows to return ${returned}.`,
    code: shorten(statement.query, STATEMENT_LENGTH_MAX),
    advice: `It takes ${cost} per call and ${Math.round(100 * share)}% of all statement time. No index serves the condition ${shorten(scan.filter, 120)}.`,
    link: `#statements/${statement.id}`,
  };
}
