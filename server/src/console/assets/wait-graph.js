// The graph of sessions that wait for each other's locks.

/** @typedef {import("./api.js").Row} Row */
/** @typedef {{session: Row, waiters: WaitTree[]}} WaitTree A session, and those that wait for it. */

/**
 * The sessions that this one waits for.
 * @param {Row} session
 * @returns {number[]}
 */
export function blockersOf(session) {
  return session.blocked_by ? session.blocked_by.split(",").map(Number) : [];
}

/**
 * Arranges the waiting sessions below the ones that block them. A session appears once, as close to a root as possible.
 * The roots wait for nobody, except in a deadlock. A blocker that the role may not see has only its `pid`.
 * @param {Row[]} sessions
 * @returns {WaitTree[]}
 */
export function waitTrees(sessions) {
  const known = new Map(sessions.map((session) => [session.pid, session]));
  /** @type {Map<number, Row[]>} */
  const waitersOf = new Map();
  for (const session of sessions) {
    for (const pid of blockersOf(session)) waitersOf.set(pid, [...(waitersOf.get(pid) ?? []), session]);
  }
  const blockers = [...waitersOf.keys()].map((pid) => known.get(pid) ?? { pid });
  blockers.sort((a, b) => Math.sign(blockersOf(a).length) - Math.sign(blockersOf(b).length));
  const placed = new Set();
  /** @type {(session: Row) => WaitTree} */
  const grow = (session) => {
    placed.add(session.pid);
    const waiters = [...new Set(waitersOf.get(session.pid))].filter((waiter) => !placed.has(waiter.pid));
    waiters.forEach((waiter) => placed.add(waiter.pid));
    return { session, waiters: waiters.map(grow) };
  };
  return blockers.flatMap((blocker) => (placed.has(blocker.pid) ? [] : [grow(blocker)]));
}

/**
 * All sessions that wait for the root of a tree, directly or not.
 * @param {WaitTree} tree
 * @returns {Row[]}
 */
export function allWaiters(tree) {
  return tree.waiters.flatMap((waiter) => [waiter.session, ...allWaiters(waiter)]);
}
