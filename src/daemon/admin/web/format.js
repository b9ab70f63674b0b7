// Turns numbers into text.
import { element } from "./dom.js";

export const NONE = "–";

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const fraction = new Intl.NumberFormat("en", { maximumSignificantDigits: 2 });

/** @param {number | null} n */
export function count(n) {
  return n === null ? NONE : whole.format(n);
}

/**
 * @param {number | null} n
 * @param {string} noun
 */
export function counted(n, noun) {
  return `${count(n)} ${noun}${n === 1 ? "" : "s"}`;
}

/** @param {number | null} n */
export function rate(n) {
  return n === null || n >= 100 ? count(n) : n.toFixed(1);
}

/**
 * @param {number} ms
 * @returns {[number, string]} the length of the unit that suits it, and its name
 */
function unitFor(ms) {
  if (ms < 999.5) return [1, "ms"];
  if (ms < 120e3) return [1e3, "s"];
  if (ms < 7200e3) return [60e3, "min"];
  return ms < 172800e3 ? [3600e3, "h"] : [86400e3, "days"];
}

/** @param {number | null} ms */
export function duration(ms) {
  return durationBeside(ms, ms);
}

/**
 * A duration in the unit that it shares with the one it is compared to. That is the smaller one's, but seconds if only the smaller
 * one is below a second.
 * @param {number | null} ms
 * @param {number | null} other
 */
export function durationBeside(ms, other) {
  if (typeof ms !== "number") return NONE;
  const [least, most] = [Math.min(ms, other ?? ms), Math.max(ms, other ?? ms)];
  const [length, unit] = unitFor(Math.max(least, Math.min(most, 1e3)));
  if (ms >= length) return `${short.format(ms / length)} ${unit}`;
  return `${length === 1 ? Number(ms.toFixed(2)) : fraction.format(ms / length)} ${unit}`;
}

/**
 * An upper bound. It is rounded up, so that it stays true.
 * @param {number} ms
 */
export function below(ms) {
  const [length, unit] = unitFor(ms);
  const step = 10 ** (Math.floor(Math.log10(ms / length)) - 1);
  return `< ${short.format(Math.ceil(ms / length / step) * step)} ${unit}`;
}

/**
 * Puts a sign before a figure that is only a bound.
 * @param {string} text
 * @param {Doubt | undefined} doubt
 */
export function marked(text, doubt) {
  return doubt?.is === "at_least" ? `≥\u00a0${text}` : doubt?.is === "at_most" ? `≤\u00a0${text}` : text;
}

/** @param {number | null} ms */
export function ago(ms) {
  return ms === null ? NONE : `${uptime(ms / 1000)} ago`;
}

/**
 * A share that is not 0 never looks like it.
 * @param {number | null} share
 */
export function percent(share) {
  if (share === null) return NONE;
  return share > 0 && share < 0.01 ? "< 1 %" : `${count(100 * share)} %`;
}

/** @param {number} seconds */
export function uptime(seconds) {
  if (seconds < 120) return `${Math.floor(seconds)} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86400)} days`;
}

/**
 * How much Harbinger changes a figure, as a share of its value under FIFO. Negative is faster.
 * @param {Comparison | undefined} of
 * @param {keyof Figures} figure
 */
export function changeOf(of, figure = "mean_ms") {
  if (!of || !of.fifo || !of.harbinger || !(of.fifo[figure] > 0)) return null;
  return of.harbinger[figure] / of.fifo[figure] - 1;
}

/**
 * Changes below 5 % get no colour, because the replay is not that exact.
 * @param {number | null} share
 */
export function change(share) {
  if (share === null) return NONE;
  const points = Math.round(100 * share);
  const sign = points < 0 ? "−" : points > 0 ? "+" : "";
  return element("span", points <= -5 ? "good" : points >= 5 ? "warn" : "", `${sign}${count(Math.abs(points))} %`);
}

/**
 * @param {number | null} share
 * @param {Luck | null | undefined} luck
 */
export function changeOrRange(share, luck) {
  return luck && share !== null ? element("span", "", change(luck.least), " to ", change(luck.most)) : change(share);
}
