// The table of background jobs, with buttons to pause, resume and cancel them.

import { query } from "./api.js";
import { html } from "./dom.js";
import { MISSING, count, seconds, shorten } from "./format.js";
import { badge, bar, note, problemList } from "./panel.js";
import { table } from "./table.js";

/** @typedef {import("./api.js").Row} Row */

const ERRORS_SHOWN_MAX = 10;
const ACTIVE = ["pending", "running", "failing"];
const PAUSED = ["paused", "pause-requested"];
/** The server refuses to cancel these. */
const PERMANENT = ["SUBSCRIPTION", "CHANGE LOG", "BACKUP ARCHIVE", "DROPPED DATA", "MIGRATION"];

/**
 * @param {Row[]} jobs
 * @param {(text: string) => void} report Shows the outcome of a button.
 */
export function jobList(jobs, report) {
  /** @type {import("./table.js").Column<Row>[]} */
  const columns = [
    { title: "Job", cell: (job) => job.id },
    { title: "Type", cell: (job) => job.job_type },
    { title: "Description", kind: "wide", cell: (job) => html("span", { title: job.description }, job.description) },
    { title: "Role", cell: (job) => job.role },
    { title: "Node", cell: (job) => job.node_id ?? MISSING },
    { title: "Status", cell: (job) => badge(severity(job), job.status) },
    { title: "Details", cell: (job) => html("span", { title: job.error }, details(job)) },
    { title: "", kind: "bar", cell: (job) => job.status === "running" && job.fraction_completed != null && bar(job.fraction_completed, 1) },
    { title: "", kind: "number", cell: (job) => buttons(job, report) },
  ];
  const failing = jobs.filter((job) => job.status === "failing").slice(0, ERRORS_SHOWN_MAX);
  const advice = "It runs again by itself. Repair the cause, or pause it.";
  const omitted = (jobs[0]?.total ?? 0) - jobs.length;
  return [
    problemList(failing.map((job) => ({ severity: "warning", text: `Job ${job.id} is failing: ${job.description}.`, code: job.error, advice }))),
    table(columns, jobs, { empty: "There is no background job." }),
    omitted > 0 && note(`SHOW JOBS lists ${count(omitted, "more job")}.`),
  ];
}

/** @param {Row} job */
function severity({ status }) {
  if (status === "failing" || status === "failed") return "warning";
  return ACTIVE.includes(status) || status === "succeeded" ? "ok" : "notice";
}

/** @param {Row} job @returns {string} */
function details(job) {
  if (job.next_run_seconds != null) return job.next_run_seconds > 0 ? `next run in ${seconds(job.next_run_seconds)}` : "due";
  return shorten(job.running_status ?? job.error ?? MISSING, 48);
}

/**
 * @param {Row} job
 * @param {(text: string) => void} report
 */
function buttons({ id, status, job_type }, report) {
  /** @type {(label: string) => HTMLElement} */
  const button = (label) => {
    const onclick = async () => {
      if (label === "Cancel" && !confirm(`Cancel job ${id}?`)) return;
      try {
        const { rows } = await query(`${label.toLowerCase()}_job`, { id });
        report(`Job ${id} is now ${rows[0].status}.`);
      } catch (error) {
        report(`Job ${id} is unchanged: ${/** @type {Error} */ (error).message}.`);
      }
    };
    return html("button", { onclick }, label);
  };
  const [isActive, isPaused] = [ACTIVE.includes(status), PAUSED.includes(status)];
  const mayCancel = (isActive || isPaused) && status !== "pending" && !PERMANENT.includes(job_type);
  const all = [isActive && button("Pause"), isPaused && button("Resume"), mayCancel && button("Cancel")];
  return html("span", { class: "actions", "data-key": `${id} ${status}` }, all);
}
