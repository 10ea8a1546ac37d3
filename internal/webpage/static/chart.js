// Draws the plots of rate and latency.

import { find, h, svg, update } from "./dom.js";
import { duration } from "./format.js";

/** @import { Point, Tone } from "./types.js" */
/** @typedef {{label: string, tone: Tone, value: (point: Point) => number | undefined, filled?: boolean, quiet?: boolean}} Series a quiet series has no line while it is zero */
/** @typedef {{ticks: number[], place: (value: number) => number}} Axis place is 0 at the bottom and 1 at the top */
/** @typedef {{x: number, y: number}} Position */

const margin = { left: 48, right: 4, top: 10, bottom: 22 };
/** A line breaks where points are more steps apart than this, because the node was stalled. */
const longestGap = 2.5;

/** In milliseconds. Points are a step apart. The plot covers as much history as there is, in whole units, up to longest. */
export const spans = {
  minutes: { step: 1000, unit: 60_000, unitName: "min", longest: 300_000 },
  day: { step: 60_000, unit: 3_600_000, unitName: "h", longest: 86_400_000 },
};

/**
 * An axis for rates, from zero to a round number.
 * @param {number[]} values
 * @returns {Axis}
 */
export function linear(values) {
  const highest = Math.max(10, ...values), power = 10 ** Math.floor(Math.log10(highest));
  const top = power * ([1, 2, 3, 4, 6, 8].find((step) => step * power >= highest) ?? 10);
  return { ticks: [0, top / 2, top], place: (value) => value / top };
}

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

/** A plot with a legend. The legend shows the latest values, or those under the pointer. */
export class Chart {
  /** @type {Point[]} */
  #points = [];
  #span = spans.minutes;
  /** @type {number | undefined} */
  #pointerX;

  /**
   * @param {string} selector of the figure
   * @param {Series[]} series
   * @param {{axis: (values: number[]) => Axis, tick: (n: number) => string, value: (n: number) => string}} scale
   */
  constructor(selector, series, scale) {
    this.series = series;
    this.scale = scale;
    this.plot = /** @type {SVGElement} */ (find(`${selector} svg`));
    this.legend = find(`${selector} .legend`);
    this.when = find(`${selector} .when`);
    const point = (/** @type {PointerEvent} */ event) => {
      this.#pointerX = event.type === "pointerleave" ? undefined : event.clientX - this.plot.getBoundingClientRect().left;
      this.#draw();
    };
    for (const type of /** @type {const} */ (["pointerdown", "pointermove", "pointerleave"])) this.plot.addEventListener(type, point);
    new ResizeObserver(() => this.#draw()).observe(this.plot);
  }

  /**
   * @param {Point[]} points oldest first
   * @param {typeof spans.day} span
   */
  show(points, span) {
    const end = points.at(-1)?.time ?? 0;
    this.#points = points.filter((point) => end - point.time <= span.longest);
    this.#span = span;
    this.#draw();
  }

  #draw() {
    const points = this.#points, { width, height } = this.plot.getBoundingClientRect();
    const right = width - margin.right, bottom = height - margin.bottom;
    if (right <= margin.left) return; // the page is hidden
    const end = points.at(-1)?.time ?? 0;
    const { step, unit, unitName } = this.#span;
    const span = Math.max(1, Math.ceil((end - (points[0]?.time ?? 0)) / unit)) * unit;
    const axis = this.scale.axis(this.series.flatMap((series) => points.flatMap((point) => series.value(point) ?? [])));
    const drawn = this.series.filter((series) => !series.quiet || points.some(series.value));
    const x = (/** @type {number} */ time) => right - ((end - time) / span) * (right - margin.left);
    const y = (/** @type {number} */ value) => bottom - axis.place(value) * (bottom - margin.top);

    const pointer = this.#pointerX;
    const picked = pointer === undefined ? undefined : points.find((point) => x(point.time + step / 2) >= pointer);
    update(this.plot,
      ...axis.ticks.flatMap((value) => [
        svg("line", { class: "grid", x1: margin.left, x2: right, y1: y(value), y2: y(value) }),
        svg("text", { x: margin.left - 7, y: y(value) + 4, "text-anchor": "end" }, this.scale.tick(value)),
      ]),
      svg("text", { x: margin.left, y: height - 5 }, `${span / unit} ${unitName} ago`),
      svg("text", { x: right, y: height - 5, "text-anchor": "end" }, "now"),
      ...drawn.toReversed().map((series) => lines(runs(points, step, series, x, y), series, bottom)),
      picked && svg("line", { class: "cursor", x1: x(picked.time), x2: x(picked.time), y1: margin.top, y2: bottom }));
    this.#describe(picked ?? points.at(-1));
    update(this.when, picked && `${ago(end - picked.time, step)} ago`);
  }

  /** @param {Point | undefined} point */
  #describe(point) {
    update(this.legend, ...this.series.map(({ label, tone, value }) => {
      const n = point && value(point);
      return h("div", tone, h("dt", "", label), h("dd", "", n === undefined ? "–" : this.scale.value(n)));
    }));
  }
}

/**
 * Formats an age as exactly as the points allow.
 * @param {number} milliseconds
 * @param {number} step
 */
const ago = (milliseconds, step) => (step > 1000 ? duration(milliseconds / 1000) : `${Math.round(milliseconds / 1000)} s`);

/**
 * Splits a series into runs of consecutive positions.
 * @param {Point[]} points
 * @param {number} step
 * @param {Series} series
 * @param {(time: number) => number} x
 * @param {(value: number) => number} y
 */
function runs(points, step, series, x, y) {
  /** @type {Position[][]} */
  const all = [];
  let previous = -Infinity;
  for (const point of points) {
    const value = series.value(point);
    if (value === undefined) {
      previous = -Infinity;
      continue;
    }
    if (point.time - previous > longestGap * step) all.push([]);
    all.at(-1)?.push({ x: x(point.time), y: y(value) });
    previous = point.time;
  }
  return all;
}

/**
 * @param {Position[][]} all
 * @param {Series} series
 * @param {number} bottom
 */
function lines(all, series, bottom) {
  const through = (/** @type {Position[]} */ run) => `M${run.map(({ x, y }) => `${x.toFixed(1)} ${y.toFixed(1)}`).join("L")}`;
  return svg("g", { class: series.tone },
    series.filled && svg("path", { class: "area", d: all.map((run) => `${through(run)}V${bottom}H${run[0]?.x}Z`).join("") }),
    svg("path", { class: "line", d: all.map((run) => `${through(run)}h0`).join("") })); // h0 makes a lone point a dot
}
