// The client of the console's HTTP API, and the types of its answers.

/** @typedef {{user: string, may_monitor: boolean, superuser: boolean}} Viewer */
/** @typedef {{viewer: Viewer | null, insecure: boolean, asks_password: boolean, accepts_tokens: boolean}} SessionState */
/** @typedef {"critical" | "warning" | "notice"} Severity */
/** @typedef {{severity: Severity, text: string, details?: string[], advice: string, node?: number | null, code?: string, link?: string}} Problem */
/** @typedef {{connections: number, memory_bytes: number, memory_budget_bytes: number, disk_free_bytes: number | null}} Gauges */
/**
 * @typedef {object} Report
 * @property {string | null} not_ready
 * @property {Gauges} gauges
 * @property {number} ranges_underreplicated
 * @property {number} ranges_moving
 * @property {number} ranges_misplaced
 */
/**
 * @typedef {object} NodeView
 * @property {number} id
 * @property {string | null} region
 * @property {string | null} zone
 * @property {string} address
 * @property {"up" | "unreachable" | "dead"} reachability
 * @property {"Serving" | "Draining" | "Drained" | "Leaving"} duty
 * @property {number | null} silent_seconds
 * @property {number} replicas
 * @property {number} leases
 * @property {number | null} statements_per_second
 * @property {number | null} p99_ms
 * @property {number | null} sync_ms
 * @property {Report | null} report
 */
/** @typedef {{regions: (string | null)[], ms: number}} RoundTrip */
/** @typedef {{here: number, active_version: number, newest_version: number, nodes: NodeView[], round_trips: RoundTrip[], archive_age_seconds: ?number}} Cluster */
/** @typedef {{cluster: Cluster, problems: Problem[]}} Overview */
/** @typedef {{now: number, points: Record<string, number | null>[]}} History */
/** @typedef {Record<string, any>} Row A row of a query, by column name. The queries are in `queries.rs`. */
/** @typedef {{database: string, rows: Row[], truncated: boolean}} Result */

const TOKEN_KEY = "meridian-session";
/** Longer than the server's own limit for a query. */
const TIMEOUT_MS = 20_000;

/** A failed request. `status` is 0 if the node did not answer. */
export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/**
 * GET of an endpoint, or POST if there is a body. An ended session raises the window event `session-ended`.
 * @param {string} endpoint
 * @param {{body?: object, timeoutMs?: number}} [options]
 * @returns {Promise<any>}
 */
export async function request(endpoint, { body, timeoutMs = TIMEOUT_MS } = {}) {
  let response, text;
  try {
    response = await fetch(`api/${endpoint}`, {
      method: body ? "POST" : "GET",
      headers: { "X-Meridian-Session": localStorage.getItem(TOKEN_KEY) ?? "none" },
      body: body && JSON.stringify(body),
      signal: AbortSignal.timeout(timeoutMs),
    });
    text = await response.text();
  } catch {
    throw new ApiError(0, `the node at ${location.host} is not responding`);
  }
  if (response.ok) return JSON.parse(text);
  if (response.status === 401 && endpoint !== "login") dispatchEvent(new Event("session-ended"));
  const isJson = response.headers.get("content-type") === "application/json";
  throw new ApiError(response.status, isJson ? JSON.parse(text).error : text);
}

/**
 * Runs one of the server's fixed queries as the logged-in role.
 * @param {string} name
 * @param {object} [parameters]
 * @returns {Promise<Result>}
 */
export function query(name, parameters = {}) {
  return request("query", { body: { query: name, ...parameters } });
}

/** @param {{user?: string, password?: string}} credentials Empty: the client certificate or the `Authorization` header logs in. */
export async function logIn(credentials) {
  localStorage.setItem(TOKEN_KEY, (await request("login", { body: credentials })).token);
}

export async function logOut() {
  await request("logout", { body: {} }).finally(() => localStorage.removeItem(TOKEN_KEY));
}
