// The charts of waits and of the backlog.
import { byId, element, fill } from "./dom.js";
import { count, duration } from "./format.js";
import uPlot from "./vendor/uplot/uPlot.esm.js";

/** A logarithmic axis has no zero, so shorter waits are drawn at this height. */
const FLOOR_MS = 1;
const WAIT_TICKS_MS = [FLOOR_MS, 10, 100, 1e3, 10e3, 120e3, 1200e3, 10800e3, 86400e3, 864000e3];

/** @param {string} name */
function color(name) {
  return () => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
}

/**
 * @param {number} seconds since 1970
 * @param {boolean} withSeconds
 */
function clock(seconds, withSeconds) {
  return new Date(1000 * seconds).toTimeString().slice(0, withSeconds ? 8 : 5);
}

/** @param {number | null} ms */
function wait(ms) {
  return ms === FLOOR_MS ? `≤ ${duration(ms)}` : duration(ms);
}

/**
 * @param {uPlot.Axis} more
 * @returns {uPlot.Axis}
 */
function axis(more) {
  return { stroke: color("--muted"), font: "12px system-ui, sans-serif", ticks: { show: false },
    grid: { stroke: color("--line"), width: 1 }, ...more };
}

/**
 * While the pointer is outside the chart, the legend shows the latest value.
 * @param {string} label
 * @param {(value: number | null) => string} format
 * @param {uPlot.Series} more
 * @returns {uPlot.Series}
 */
function series(label, format, more) {
  return {
    label,
    width: 2,
    points: { show: true, size: 4, filter: (plot, k) => isolated(plot.data[k]) },
    value: (plot, value, k, index) => format(index === null ? latest(plot.data[k]) : value),
    ...more,
  };
}

/** @param {ArrayLike<number | null | undefined>} values */
function latest(values) {
  const last = values[values.length - 1];
  return last === undefined ? null : last;
}

/**
 * The indexes of values without a neighbour, which a line would not show.
 * @param {ArrayLike<number | null | undefined>} values
 */
function isolated(values) {
  const has = (/** @type {number} */ i) => typeof values[i] === "number";
  return Array.from(values, (_, i) => i).filter(i => has(i) && !has(i - 1) && !has(i + 1));
}

class Chart {
  /**
   * @param {string} id
   * @param {{height: number, scale: uPlot.Scale, axis: uPlot.Axis, series: uPlot.Series[]}} options
   */
  constructor(id, options) {
    const parent = byId(id);
    const { height } = options;
    this.empty = parent.appendChild(element("p", "empty", "Nothing has been measured yet."));
    this.plot = new uPlot({
      width: 300,
      height,
      padding: [10, 26, 0, 0],
      cursor: { y: false, drag: { x: false }, sync: { key: "time" } },
      scales: { y: options.scale },
      axes: [
        axis({ size: 26, space: 80, grid: { show: false },
          values: (_plot, ticks, _axis, _space, step) => ticks.map(at => clock(at, step < 60)) }),
        axis({ size: 62, ...options.axis }),
      ],
      series: [series("At", at => at === null ? "" : clock(at, true), {}), ...options.series],
    }, [[], ...options.series.map(() => [])], parent);
    new ResizeObserver(() => parent.clientWidth > 0 && this.plot.setSize({ width: parent.clientWidth, height })).observe(parent);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.plot.redraw());
  }

  /**
   * @param {number[]} times
   * @param {(number | null)[][]} lines
   */
  show(times, lines) {
    const isEmpty = times.length < 2 || lines.every(line => line.every(value => value === null));
    this.empty.hidden = !isEmpty;
    this.plot.root.hidden = isEmpty;
    if (!isEmpty) this.plot.setData([times, ...lines]);
  }
}

const waitsChart = new Chart("waits-chart", {
  height: 190,
  scale: { distr: 3, range: (_plot, _min, max) => [FLOOR_MS, WAIT_TICKS_MS.find(tick => tick > max) || max] },
  axis: {
    splits: (_plot, _axis, _min, max) => WAIT_TICKS_MS.filter(tick => tick <= max),
    filter: (_plot, ticks) => ticks,
    values: (_plot, ticks) => ticks.map(wait),
  },
  series: [
    series("Short", wait, { class: "short", stroke: color("--accent") }),
    series("p99", wait, { class: "short-p99", stroke: color("--accent"), width: 1, dash: [4, 4] }),
    series("Long", wait, { class: "long", stroke: color("--long") }),
    series("p99", wait, { class: "long-p99", stroke: color("--long"), width: 1, dash: [4, 4] }),
  ],
});

const backlogChart = new Chart("backlog-chart", {
  height: 100,
  scale: { range: (_plot, _min, max) => [0, Math.max(4, 1.1 * max)] },
  axis: { space: 24, values: (_plot, ticks) => ticks.map(tick => Number.isInteger(tick) ? count(tick) : "") },
  series: [series("Waiting jobs", count, { class: "backlog", stroke: color("--backlog"), fill: () => `${color("--backlog")()}30` })],
});

/** @type {Waits | undefined} */
let shown;

/** @param {Waits} waits */
export function showCharts(waits) {
  if (waits === shown) return;
  shown = waits;
  const { points, short_up_to_ms: limit } = waits;
  fill(byId("waits-note"), limit ? `median and p99; short jobs run less than ${duration(limit)}` : "");
  const times = points.map(point => point.at);
  const line = (/** @type {"short" | "long"} */ size, /** @type {"median_ms" | "p99_ms"} */ figure) =>
    points.map(point => point[size][figure]).map(ms => ms === null ? null : Math.max(ms, FLOOR_MS));
  waitsChart.show(times, [line("short", "median_ms"), line("short", "p99_ms"), line("long", "median_ms"), line("long", "p99_ms")]);
  backlogChart.show(times, [points.map(point => point.backlog)]);
}
