// Time series of the last hour, drawn by uPlot.

import { html } from "./dom.js";
import uPlot from "./vendor/uPlot.esm.js";

/** @typedef {{label: string, field: string, color: string}} Series `color` names a CSS variable. */

const HEIGHT = 128;
const SAMPLE_SECONDS = 5;
/** A cluster that started a moment ago is shown with this much time. */
const SPAN_SECONDS_MIN = 300;
const TIME = new Intl.DateTimeFormat("en", { hour: "2-digit", minute: "2-digit", hourCycle: "h23" });

/** @param {string} name */
const cssColor = (name) => () => getComputedStyle(document.documentElement).getPropertyValue(name);

export class Chart {
  /**
   * @param {string} title
   * @param {Series[]} series
   * @param {(value: number | null) => string} format
   * @param {AbortSignal} signal Ends the chart.
   */
  constructor(title, series, format, signal) {
    this.series = series;
    this.element = html("figure", { class: "chart" }, html("figcaption", {}, title));
    this.plot = new uPlot(options(series, format), [[], ...series.map(() => [])], this.element);
    const resizing = new ResizeObserver(([entry]) => this.plot.setSize({ width: Math.floor(entry.contentRect.width), height: HEIGHT }));
    resizing.observe(this.element);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.plot.redraw(), { signal });
    signal.addEventListener("abort", () => {
      resizing.disconnect();
      this.plot.destroy();
    });
  }

  /** @param {import("./api.js").History} history */
  show({ now, points }) {
    // An empty point after a gap keeps the line from bridging it.
    const padded = points.flatMap((point, i) => {
      const next = Number(point.time) + SAMPLE_SECONDS;
      return Number(points[i + 1]?.time) > next ? [point, { time: next }] : [point];
    });
    const times = padded.map((point) => Number(point.time));
    const columns = this.series.map(({ field }) => padded.map((point) => point[field] ?? null));
    this.plot.batch(() => {
      this.plot.setData([times, ...columns], false);
      this.plot.setScale("x", { min: Math.min(points[0]?.time ?? now, now - SPAN_SECONDS_MIN), max: now });
    });
    this.plot.setLegend({ idxs: this.plot.series.map(() => this.plot.cursor.idx ?? null) });
  }
}

/**
 * @param {Series[]} series
 * @param {(value: number | null) => string} format
 * @returns {uPlot.Options}
 */
function options(series, format) {
  const axis = { stroke: cssColor("--muted"), font: "11px system-ui, sans-serif", ticks: { show: false } };
  /**
   * The legend shows the value under the pointer, and otherwise the newest one.
   * @type {(plot: any, value: number | null, column: number, row: number | null) => string}
   */
  const value = (plot, value, column, row) => format(row == null ? plot.data[column].at(-1) : value);
  /** @type {(label: (tick: number) => string) => (plot: uPlot, ticks: number[]) => string[]} */
  const labels = (label) => (_plot, ticks) => ticks.map(label);
  /** @type {(plot: uPlot, min: number, max: number | null) => uPlot.Range.MinMax} */
  const fromZero = (_plot, _min, max) => [0, max ? max * 1.15 : 1];
  return {
    width: 300,
    height: HEIGHT,
    padding: [8, 14, 0, 0],
    cursor: { y: false, drag: { x: false }, sync: { key: "history" } },
    scales: { y: { range: fromZero } },
    axes: [
      { ...axis, size: 24, space: 64, incrs: [60, 120, 300, 600, 900, 1800], grid: { show: false }, values: labels((t) => TIME.format(t * 1000)) },
      { ...axis, size: 56, space: 28, grid: { stroke: cssColor("--border"), width: 1 }, values: labels(format) },
    ],
    series: [{}, ...series.map(({ label, color }) => ({ label, value, stroke: cssColor(color), width: 1.5, points: { show: false } }))],
  };
}
