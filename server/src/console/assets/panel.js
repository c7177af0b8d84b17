// The parts that all pages share: titled panels, periodic refresh, and lists of problems.

import { html, update } from "./dom.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {{root: HTMLElement, viewer: import("./api.js").Viewer, signal: AbortSignal, argument: string}} PageContext */

/** A titled section. After an error it keeps its last content, dimmed, below the message. */
export class Panel {
  /**
   * @param {string} title
   * @param {...Child} controls
   */
  constructor(title, ...controls) {
    this.message = html("p", { class: "error", role: "status", hidden: true });
    this.body = html("div", { class: "panel-body" }, note("Loading…"));
    this.isLoaded = false;
    const heading = html("div", { class: "panel-heading" }, html("h2", {}, title), controls);
    this.element = html("section", { class: "panel" }, heading, this.message, this.body);
  }

  /** @param {...Child} content */
  show(...content) {
    this.isLoaded = true;
    this.message.hidden = true;
    this.body.classList.remove("stale");
    update(this.body, content);
  }

  /** @param {Error} error */
  fail(error) {
    this.message.hidden = false;
    update(this.message, `${this.isLoaded ? "Not up to date" : "Not available"}: ${error.message}.`);
    this.body.classList.add("stale");
    if (!this.isLoaded) update(this.body);
  }
}

/**
 * Calls `refresh` again and again, with a pause between calls, until the page is left. Rests while the tab is hidden.
 * @param {AbortSignal} signal
 * @param {number} pauseMs
 * @param {() => Promise<void>} refresh
 * @param {(error: Error) => void} fail
 */
export async function poll(signal, pauseMs, refresh, fail) {
  while (!signal.aborted) {
    await refresh().catch(fail);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
    if (document.hidden) await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
  }
}

/** @param {...Child} text */
export function note(...text) {
  return html("p", { class: "note" }, text);
}

/**
 * @param {string} kind A severity, or "ok".
 * @param {string} text
 */
export function badge(kind, text) {
  return html("span", { class: `badge ${kind}` }, text);
}

/**
 * A horizontal bar.
 * @param {number} value
 * @param {number} max
 */
export function bar(value, max) {
  return html("progress", { value, max: max || 1 });
}

/** @param {import("./api.js").Problem[]} problems */
export function problemList(problems) {
  const labels = { critical: "Critical", warning: "Warning", notice: "Notice" };
  const items = problems.map(({ severity, text, details = [], code, advice, link }) => {
    const more = link && html("a", { href: link }, "Details");
    const lines = details.map((detail) => html("div", {}, detail));
    const body = html("div", {}, html("strong", {}, text), lines, code && html("code", {}, code), html("p", {}, advice, " ", more));
    return html("li", {}, badge(severity, labels[severity]), body);
  });
  return items.length > 0 && html("ul", { class: "problems" }, items);
}
