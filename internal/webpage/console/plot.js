// Plots the numbers in a stream's messages.

import { Chart, spanning } from "../static/chart.js";
import { h, name, svg } from "../static/dom.js";
import { plural } from "../static/format.js";
import { get, read } from "./api.js";
import { link } from "./links.js";
import { asText, decode } from "./payload.js";
import { perVisit } from "./visit.js";
import { localTime, set, tab } from "./widgets.js";

/** @import { Span } from "../static/chart.js" */
/** @import { Child } from "../static/dom.js" */
/** @import { Tone } from "../static/types.js" */
/** @import { Message, Page, Params, Route } from "./types.js" */
/** @typedef {Span & {min: number, max: number}} Column */
/** @typedef {{subject: string, field?: string, columns: Column[], gaps: Span[]}} Series */
/** @typedef {Span & {series: Series[], skipped: number}} Plot */

/** One for each line that the node may return. @type {Tone[]} */
const tones = ["accent", "violet", "warn", "info", "bad", "plain"];
const mostSuggestions = 24, deepestSuggestion = 4, laneHeight = 5;

const ticks = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 5, signDisplay: "negative" });
const scale = { axis: spanning, tick: ticks.format, value: String };

/** @param {number} time */
const dateAndTime = (time) => localTime(new Date(time).toISOString()).replace("T", " ");

/**
 * Returns the names of the numbers in a JSON value, as the parameter fields takes them.
 * @param {unknown} value
 * @param {string[]} path
 * @returns {string[]}
 */
function numericFields(value, path = []) {
  if (path.length > 0 && typeof value !== "object" && Number.parseFloat(String(value)) === Number(value)) return [path.join(".")];
  if (typeof value !== "object" || value === null || path.length === deepestSuggestion) return [];
  return Object.entries(value).filter(([key]) => /^[^,]+$/.test(key)).flatMap(([key, member]) => numericFields(member, [...path, key]));
}

/** @param {Message | undefined} message */
function suggestions(message) {
  try {
    return numericFields(JSON.parse(asText(decode(message?.data ?? ""))?.trim() ?? "")).slice(0, mostSuggestions);
  } catch {
    return []; // it is no JSON
  }
}

/**
 * Draws a series through the lowest and the highest value of each column. The line breaks at a gap.
 * @param {Series} series
 * @param {Tone} tone
 * @param {(time: number) => number} x
 * @param {(value: number) => number} y
 */
function line({ columns, gaps }, tone, x, y) {
  const resumes = new Set(gaps.map((gap) => gap.to));
  /** @type {string[][]} */
  const runs = [];
  for (const { from, to, min, max } of columns) {
    if (runs.length === 0 || resumes.has(from)) runs.push([]);
    runs.at(-1)?.push(`${x((from + to) / 2).toFixed(1)} ${y(min).toFixed(1)}V${y(max).toFixed(1)}`);
  }
  const path = (/** @type {string[][]} */ some) => some.map((run) => `M${run.join("L")}`).join("");
  return svg("g", { class: tone },
    svg("path", { class: "line", d: path(runs.filter((run) => run.length > 1)) }),
    svg("path", { class: "line lone", d: path(runs.filter((run) => run.length === 1)) }));
}

/**
 * Marks the gaps of one series among several, in a lane of its own. Grey areas would hide whose gap it is.
 * @param {Series} series
 * @param {Tone} tone
 * @param {(time: number) => number} x
 * @param {number} y
 */
const gapBars = ({ gaps }, tone, x, y) => svg("g", { class: tone }, ...gaps.map(({ from, to }) =>
  svg("rect", { class: "pause", x: x(from), width: Math.max(laneHeight, x(to) - x(from)), y, height: laneHeight - 1 })));

/**
 * Describes the range of a series, or its value that is nearest to the cursor.
 * @param {Series} series
 * @param {number | undefined} cursor
 */
function valueText({ columns, gaps }, cursor) {
  if (cursor !== undefined) {
    if (gaps.some(({ from, to }) => from < cursor && cursor < to)) return "–";
    const distance = (/** @type {Column} */ { from, to }) => Math.max(from - cursor, cursor - to);
    columns = [columns.reduce((nearest, column) => (distance(column) < distance(nearest) ? column : nearest))];
  }
  const min = Math.min(...columns.map((column) => column.min)), max = Math.max(...columns.map((column) => column.max));
  return min === max ? scale.value(min) : `${scale.value(min)} to ${scale.value(max)}`;
}

/** Keeps its element and its cursor while new readings arrive. */
class Readings {
  #chart = new Chart("readings", "Values", scale);
  /** @type {Plot} */
  #plot = { from: 0, to: 0, series: [], skipped: 0 };
  /** @type {number | undefined} */
  #cursor;

  constructor() {
    this.#chart.followPointer((time) => {
      this.#cursor = time;
      this.#draw();
    });
  }

  /** @param {Plot} plot with at least one series */
  show(plot) {
    this.#plot = plot;
    this.#draw();
    return this.#chart.element;
  }

  #draw() {
    const { from, to, series } = this.#plot, cursor = this.#cursor, padding = from === to ? 60_000 : 0;
    const toneOf = (/** @type {number} */ i) => tones[i] ?? "plain";
    this.#chart.draw({
      start: from - padding, end: to + padding, marks: [], cursor,
      values: series.flatMap(({ columns }) => columns.flatMap(({ min, max }) => [min, max])),
      gaps: series.length === 1 ? series.flatMap(({ gaps }) => gaps) : [],
      lines: (x, y, bottom) => [
        ...(series.length === 1 ? [] : series.map((each, i) => gapBars(each, toneOf(i), x, bottom - (i + 1) * laneHeight))),
        ...series.map((each, i) => line(each, toneOf(i), x, y)),
      ],
      when: cursor === undefined ? `${dateAndTime(from)} to ${dateAndTime(to)}` : dateAndTime(cursor),
      legend: series.map((each, i) => ({ label: each.field ? `${each.subject}: ${each.field}` : each.subject, tone: toneOf(i), text: valueText(each, cursor) })),
    });
  }
}

const readingsOf = perVisit(() => new Readings());

/** The numeric fields of the newest message at the first look. Later messages may have others, and must not change the plot. */
const firstSuggestions = perVisit(() => /** @type {string[]} */ ([]));

/**
 * Without chosen fields, it plots the first number in the newest message.
 * @param {Route} route
 * @param {string} stream
 * @param {Params} range selects the messages
 * @returns {Promise<Child[]>}
 */
export async function plotSection(route, stream, range) {
  /** @type {Page<Message>} */
  const newest = await get(route, ["streams", stream, "messages"], { ...range, order: "newest", limit: 1 });
  if (newest.items.length === 0) return [h("p", "card note", "No message.")];
  const suggested = firstSuggestions(route);
  if (suggested.length === 0) suggested.push(...suggestions(newest.items[0]));
  const fields = route.query.fields || suggested[0];
  /** Not through get, which would leave large numbers as text. @type {Plot} */
  const plot = await (await read(route, ["streams", stream, "plot"], { ...range, fields })).json();
  const choices = suggested.map((each) => tab(link(route.names, { ...route.query, fields: each }, name(each)), each === fields));
  const { series } = plot;
  return [
    choices.length > 0 && set(h("nav", "choices fields", ...choices), { "aria-label": "Field" }),
    series.length > 0 ? readingsOf(route).show(plot) : h("p", "card note", "These messages have no number. If they are JSON, name a field that has one."),
    series.some(({ gaps }) => gaps.length > 0) && h("p", "note", `${series.length === 1 ? "Grey areas" : "The bars at the bottom"} mark unusually long pauses.`),
    series.length > 0 && plot.skipped > 0 && h("p", "note", `The plot leaves out ${plural(plot.skipped, "message")} without a number.`),
  ];
}
