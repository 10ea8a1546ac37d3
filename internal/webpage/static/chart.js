// Draws one plot over time, with its gaps and the marks of events.

import { h, own, svg, update } from "./dom.js";
import { clock, dayOf, moment } from "./format.js";

/** @import { Point, Tone } from "./types.js" */
/** @typedef {{label: string, tone: Tone, value: (point: Point) => number | undefined, filled?: boolean, quiet?: boolean}} Series a quiet series has no line while it is zero */
/** @typedef {{ticks: number[], place: (value: number) => number}} Axis place is 0 at the bottom and 1 at the top */
/** @typedef {{axis: (values: number[]) => Axis, tick: (n: number) => string, value: (n: number) => string}} Scale */
/** @typedef {{time: number, tone: Tone, text: string}} Mark */
/** @typedef {{start: number, end: number, points: Point[], last?: Point, marks: Mark[], cursor?: number}} Scene times are in milliseconds */
/** @typedef {{from: number, to: number}} Span */
/**
 * @typedef {Pick<Scene, "start" | "end" | "marks" | "cursor"> & {values: number[], gaps: Span[], when: string,
 *   legend: {label: string, tone: Tone, text: string}[],
 *   lines: (x: (time: number) => number, y: (value: number) => number, bottom: number) => Element[]}} Picture
 */

/** In pixels. */
const margin = { left: 52, right: 6, top: 16, bottom: 22 }, tickSpacing = 64, narrowestGap = 3, slope = 2;
const minute = 60_000, hour = 60 * minute, day = 24 * hour;
const tickSteps = [minute, 2 * minute, 5 * minute, 10 * minute, 20 * minute, hour, 2 * hour, 3 * hour, 6 * hour, 12 * hour, day, 2 * day, 5 * day];

/**
 * An axis from zero to a round and even number above the values.
 * @param {number[]} values
 * @param {number} unit of which the number is a round multiple
 * @returns {Axis}
 */
export function linear(values, unit = 1) {
  const highest = Math.max(1, Math.max(0, ...values) / unit), power = 10 ** Math.floor(Math.log10(highest));
  const top = unit * power * ([2, 3, 4, 6, 8].find((step) => step * power > highest && (step * power) % 2 === 0) ?? 10);
  return { ticks: [0, top / 2, top], place: (value) => value / top };
}

/**
 * An axis for bytes.
 * @param {number[]} values
 */
export const binary = (values) => linear(values, 1024 ** Math.floor(Math.log2(Math.max(1024, ...values)) / 10));

/**
 * An axis for durations in seconds, in powers of ten, so that one slow second does not flatten the rest.
 * @param {number[]} values
 * @returns {Axis}
 */
export function logarithmic(values) {
  const low = Math.max(-5, Math.floor(Math.log10(Math.min(1e-3, ...values))));
  const high = Math.max(low + 2, Math.ceil(Math.log10(Math.max(1e-3, ...values))));
  return {
    ticks: Array.from({ length: high - low + 1 }, (_, i) => 10 ** (low + i)),
    place: (value) => Math.max(0, (Math.log10(value) - low) / (high - low)),
  };
}

/**
 * An axis between two round numbers around the values. It need not include zero.
 * @param {number[]} values at least one
 * @returns {Axis}
 */
export function spanning(values) {
  const lowest = Math.min(...values), highest = Math.max(...values);
  const least = Math.max(highest / 4 - lowest / 4, Math.abs(highest) * 1e-9) || 1, power = 10 ** Math.floor(Math.log10(least));
  const step = power * ([1, 2, 5].find((each) => each * power >= least) ?? 10);
  const low = Math.ceil(lowest / step) - 1, high = Math.floor(highest / step) + 1;
  return { ticks: Array.from({ length: high - low + 1 }, (_, i) => (low + i) * step), place: (value) => (value / step - low) / (high - low) };
}

/** The axes, gaps, marks and legend of a plot. Its caller supplies the lines. */
export class Chart {
  /** @type {Picture | undefined} */
  #picture;
  #when = h("span", "when");
  #legend = h("dl", "legend");

  /**
   * @param {string} id
   * @param {string} title
   * @param {Scale} scale
   */
  constructor(id, title, scale) {
    this.scale = scale;
    this.plot = svg("svg", { role: "img", "aria-label": `${title} over time` });
    this.element = own(h("figure", "card chart", h("figcaption", "", h("h3", "", title), this.#when), this.#legend, this.plot));
    this.element.id = id;
    new ResizeObserver(() => this.#picture && this.draw(this.#picture)).observe(this.plot);
  }

  /**
   * Reports the time under the pointer whenever it moves, and undefined when it leaves.
   * @param {(time: number | undefined) => void} moved
   */
  followPointer(moved) {
    const point = (/** @type {PointerEvent} */ { clientX }) => {
      const { left, width } = this.plot.getBoundingClientRect(), { start = 0, end = 0 } = this.#picture ?? {};
      const fraction = (clientX - left - margin.left) / (width - margin.left - margin.right);
      moved(start + (end - start) * Math.min(1, Math.max(0, fraction)));
    };
    this.plot.addEventListener("pointerdown", point);
    this.plot.addEventListener("pointermove", point);
    this.plot.addEventListener("pointerleave", () => moved(undefined));
  }

  /** @param {Picture} picture */
  draw(picture) {
    this.#picture = picture;
    const { start, end, marks, cursor } = picture, { width, height } = this.plot.getBoundingClientRect();
    const right = width - margin.right, bottom = height - margin.bottom;
    if (right <= margin.left) return; // the chart is hidden
    const axis = this.scale.axis(picture.values);
    const x = (/** @type {number} */ time) => right - ((end - time) / (end - start)) * (right - margin.left);
    const y = (/** @type {number} */ value) => bottom - axis.place(value) * (bottom - margin.top);
    const visibleMarks = new Map(marks.map((mark) => [Math.round(x(mark.time)), mark])); // the last in each column

    update(this.plot,
      svg("g", {}, ...picture.gaps.map(({ from, to }) =>
        svg("rect", { class: "gap", x: x(from), width: Math.max(narrowestGap, x(to) - x(from)), y: margin.top, height: bottom - margin.top },
          svg("title", {}, `No record from ${moment(from)} to ${moment(to)}`)))),
      svg("g", {}, ...axis.ticks.flatMap((value) => [
        svg("line", { class: "grid", x1: margin.left, x2: right, y1: y(value), y2: y(value) }),
        svg("text", { x: margin.left - 7, y: y(value) + 4, "text-anchor": "end" }, this.scale.tick(value)),
      ])),
      svg("g", {}, ...timeTicks(start, end, (right - margin.left) / tickSpacing).filter((time) => x(time) < width - tickSpacing / 3).map((time) =>
        svg("text", { x: x(time), y: height - 5, "text-anchor": "middle" }, clock(time) === "00:00" ? dayOf(time) : clock(time)))),
      svg("g", {}, ...picture.lines(x, y, bottom)),
      svg("g", {}, ...[...visibleMarks.values()].map(({ time, tone, text }) =>
        svg("path", { class: `mark ${tone}`, d: `M${x(time).toFixed(1)} ${margin.top - 3}l-4-7h8z` }, svg("title", {}, text)))),
      cursor !== undefined && svg("line", { class: "cursor", x1: x(cursor), x2: x(cursor), y1: margin.top, y2: bottom }));
    update(this.#when, picture.when);
    update(this.#legend, ...picture.legend.map(({ label, tone, text }) => h("div", tone, h("dt", "", label), h("dd", "", text))));
  }
}

/** A plot of the node's history. The legend shows the latest values, or those at the cursor. */
export class HistoryChart extends Chart {
  /**
   * @param {string} id
   * @param {string} title
   * @param {Series[]} series
   * @param {Scale} scale
   */
  constructor(id, title, series, scale) {
    super(id, title, scale);
    this.series = series;
  }

  /** @param {Scene} scene */
  show(scene) {
    const { start, end, points, marks, cursor } = scene;
    const drawn = this.series.filter((series) => !series.quiet || points.some(series.value));
    const isNow = cursor === undefined || cursor > (points.at(-1)?.time ?? end);
    const picked = isNow ? scene.last : points.find((point) => point.from <= cursor && cursor <= point.time);
    this.draw({
      start, end, marks, cursor,
      values: this.series.flatMap((series) => points.flatMap((point) => series.value(point) ?? [])),
      gaps: gaps(scene),
      lines: (x, y, bottom) => drawn.toReversed().map((series) => lines(points, series, x, y, bottom)),
      when: isNow ? "now" : `${picked ? "" : "no record at "}${moment(cursor)}`,
      legend: this.series.map(({ label, tone, value }) => {
        const n = picked && value(picked);
        return { label, tone, text: n === undefined ? "–" : this.scale.value(n) };
      }),
    });
  }
}

/**
 * Returns round times in the user's zone.
 * @param {number} start
 * @param {number} end
 * @param {number} most
 */
function timeTicks(start, end, most) {
  const step = tickSteps.find((each) => (end - start) / each <= most) ?? 10 * day * Math.ceil((end - start) / most / (10 * day)), ticks = [];
  // The date counts in minutes of the user's zone, so a tick stays round when summer time begins.
  const date = new Date(start);
  for (date.setHours(0, 0, 0, 0); date.getTime() <= end; date.setMinutes(date.getMinutes() + step / minute)) {
    if (date.getTime() >= start) ticks.push(date.getTime());
  }
  return ticks;
}

/**
 * Returns the times between points of which the node has no record.
 * @param {Pick<Scene, "start" | "points">} scene
 * @returns {Span[]}
 */
export const gaps = ({ start, points }) => points.flatMap((point, i) => {
  const before = points[i - 1]?.time ?? start;
  return point.from > before ? [{ from: before, to: point.from }] : [];
});

/**
 * Draws a series. A point is level over its time, and the line breaks at a gap.
 * @param {Point[]} points
 * @param {Series} series
 * @param {(time: number) => number} x
 * @param {(value: number) => number} y
 * @param {number} bottom
 */
function lines(points, series, x, y, bottom) {
  /** @type {{left: number, path: string[], end: number}[]} */
  const runs = [];
  for (const point of points) {
    const value = series.value(point);
    if (value === undefined) continue;
    const left = x(point.from), right = x(point.time), inset = Math.min(slope, (right - left) / 2), level = y(value).toFixed(1);
    let run = runs.at(-1);
    if (run?.end !== point.from) runs.push(run = { left, path: [`M${left.toFixed(1)} ${level}`], end: 0 });
    run.path.push(`L${(left + inset).toFixed(1)} ${level}H${(right - inset).toFixed(1)}`);
    run.end = point.time;
  }
  const through = (/** @type {typeof runs[0]} */ run) => `${run.path.join("")}H${x(run.end).toFixed(1)}`;
  return svg("g", { class: series.tone },
    series.filled && svg("path", { class: "area", d: runs.map((run) => `${through(run)}V${bottom}H${run.left.toFixed(1)}Z`).join("") }),
    svg("path", { class: "line", d: runs.map(through).join("") }));
}
