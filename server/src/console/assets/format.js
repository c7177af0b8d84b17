// Numbers, durations and sizes for people.

/** @typedef {number | null | undefined} Figure */

export const MISSING = "–";

const WHOLE = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const PRECISE = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const COMPACT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

/** @param {Figure} value */
export function number(value) {
  if (value == null) return MISSING;
  return value >= 100 ? WHOLE.format(value) : PRECISE.format(Math.round(value * 100) / 100);
}

/** @param {Figure} value */
export function compact(value) {
  return value != null && value >= 1000 ? COMPACT.format(value) : number(value);
}

/** @param {Figure} ms */
export function milliseconds(ms) {
  if (ms == null) return MISSING;
  if (ms < 1000) return `${number(ms)} ms`;
  return ms < 60_000 ? `${number(Math.round(ms / 100) / 10)} s` : seconds(ms / 1000);
}

/** @param {Figure} value */
export function seconds(value) {
  if (value == null) return MISSING;
  const whole = Math.max(0, Math.floor(value));
  if (whole < 60) return `${whole} s`;
  if (whole < 3600) return `${Math.floor(whole / 60)} min${whole % 60 > 0 ? ` ${whole % 60} s` : ""}`;
  return `${Math.floor(whole / 3600)} h ${Math.floor(whole / 60) % 60} min`;
}

/** @param {Figure} value */
export function bytes(value) {
  if (value == null) return MISSING;
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, value)) / 10));
  return `${number(value / 1024 ** power)} ${units[power]}`;
}

/**
 * "1 node", "3 nodes".
 * @param {number} value
 * @param {string} noun
 */
export function count(value, noun) {
  return `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
}

/**
 * @param {string} text
 * @param {number} length
 */
export function shorten(text, length) {
  const line = text.replace(/\s+/g, " ");
  return line.length > length ? `${line.slice(0, length - 1)}…` : line;
}

/**
 * The node that a session is connected to: a process id has it above its 21 low bits.
 * @param {number} pid
 */
export function nodeOfSession(pid) {
  return (pid >> 21) + 1;
}
