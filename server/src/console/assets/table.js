// Tables of rows.

import { html } from "./dom.js";
import { note } from "./panel.js";

/** @typedef {import("./dom.js").Child} Child */
/**
 * @template R
 * @typedef {object} Column
 * @property {Child} title
 * @property {(row: R) => Child} cell
 * @property {"number" | "wide" | "bar"} [kind] Numbers align right; the wide column takes the spare width and clips its text.
 * @property {string} [help]
 */

/**
 * @template R
 * @param {Column<R>[]} columns
 * @param {R[]} rows
 * @param {{empty?: string, details?: (row: R) => Child}} [options] `empty` stands in for a table without rows. `details` go below a row.
 */
export function table(columns, rows, { empty = "None.", details } = {}) {
  if (rows.length === 0) return note(empty);
  const heads = columns.map(({ title, kind, help }) => html("th", { class: kind, title: help, scope: "col" }, title));
  const lines = rows.map((row) => {
    const below = details?.(row);
    const cells = columns.map(({ cell, kind }) => html("td", { class: kind }, cell(row)));
    return [html("tr", {}, cells), below && html("tr", { class: "details" }, html("td", { colspan: columns.length }, below))];
  });
  return html("div", { class: "scroll" }, html("table", {}, html("thead", {}, html("tr", {}, heads)), html("tbody", {}, lines)));
}

/**
 * The button that opens and closes a row's details.
 * @param {boolean} isOpen
 * @param {() => void} toggle
 * @param {...Child} label
 */
export function disclosure(isOpen, toggle, ...label) {
  return html("button", { class: "disclosure", "aria-expanded": String(isOpen), onclick: toggle }, label);
}
