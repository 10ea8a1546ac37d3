// Shows what has happened in a span of time: the plots, and below them the events that are marked on them.

import { HistoryChart, binary, gaps, linear, logarithmic } from "./chart.js";
import { h, prose, update } from "./dom.js";
import { eventList, marksOf } from "./events.js";
import { bytes, compact, count, decimal, latency } from "./format.js";
import { Background } from "./poll.js";

/** @import { EventList, Plot, Point } from "./types.js" */
/** @typedef {(name: string, params: Record<string, string>) => Promise<any>} Get gives undefined without a response */

/** By their names in a request. The times are in milliseconds. A longer plot costs the node more, so it is renewed less often. */
const spans = {
  minutes: { label: "5 min", length: 300_000, renew: 0 },
  hour: { label: "Hour", length: 3_600_000, renew: 0 },
  day: { label: "Day", length: 86_400_000, renew: 2000 },
  month: { label: "30 days", length: 30 * 86_400_000, renew: 15_000 },
};
const eventsRenewMs = 4000, eventsOfEachMember = 500, eventsAtFirst = 8;

const rates = { axis: linear, tick: compact, value: decimal };

const newCharts = () => ({
  mqtt: new HistoryChart("mqtt", "MQTT messages per second", [
    { label: "Received", tone: "accent", value: (point) => point.mqtt_received, filled: true },
    { label: "Sent", tone: "info", value: (point) => point.mqtt_sent },
  ], rates),
  clients: new HistoryChart("clients", "Clients", [
    { label: "Connected", tone: "accent", value: (point) => point.clients, filled: true },
  ], { ...rates, value: count }),
  streams: new HistoryChart("rate", "Stream messages per second", [
    { label: "Published", tone: "accent", value: (point) => point.publishes, filled: true },
    { label: "Delivered", tone: "info", value: (point) => point.deliveries, quiet: true },
    { label: "Acked", tone: "violet", value: (point) => point.acks, quiet: true },
    { label: "Refused", tone: "bad", value: (point) => point.refusals, quiet: true },
  ], rates),
  space: new HistoryChart("space", "Used space", [
    { label: "This node's store", tone: "accent", value: (point) => point.store_bytes, filled: true },
  ], { axis: binary, tick: bytes, value: bytes }),
  latency: new HistoryChart("latency", "Latency", [
    { label: "Mean commit", tone: "accent", value: (point) => point.commit?.mean },
    { label: "Slowest", tone: "violet", value: (point) => point.commit?.longest },
    { label: "Mean sync", tone: "info", value: (point) => point.sync?.mean },
  ], { axis: logarithmic, tick: latency, value: latency }),
});

export class Timeline {
  #charts = newCharts();
  #choices = h("div", "spans");
  #greyNote = h("p", "note", "Grey means that this node has no record. That is an outage, and some time before it in which the node still ran.");
  #list = h("div", "");
  #more = h("button", "more");
  /** @type {keyof typeof spans} */
  #span = "day";
  #shownEvents = eventsAtFirst;
  /** The time under the pointer. @type {number | undefined} */
  #cursor;
  /** @type {Background<Plot> | undefined} */
  #plot;
  /** @type {Background<EventList> | undefined} */
  #events;
  /** By the node's clock. */
  #now = 0;
  /** @type {Point | undefined} */
  #last;
  #get;

  /** @param {Get} get */
  constructor(get) {
    this.#get = get;
    for (const [key, { label }] of Object.entries(spans)) {
      const choice = this.#choices.appendChild(h("button", "", label));
      choice.addEventListener("click", () => {
        this.#choose(/** @type {keyof typeof spans} */ (key));
        this.#renew();
      });
    }
    Object.assign(this.#choices, { role: "group", ariaLabel: "Time span" });
    for (const chart of Object.values(this.#charts)) {
      chart.followPointer((time) => {
        this.#cursor = time;
        this.#draw();
      });
    }
    this.#more.addEventListener("click", () => {
      this.#shownEvents = Infinity;
      this.#draw();
    });
    this.#more.hidden = true;
    this.#greyNote.hidden = true;
    this.element = h("section", "",
      h("div", "heading", h("h2", "", "History"), this.#choices),
      h("div", "charts", ...Object.values(this.#charts).map((chart) => chart.element)),
      this.#greyNote,
      h("h2", "", "Events"),
      h("div", "card events", this.#list, this.#more));
    this.#choose(this.#span);
  }

  /**
   * Fetches the data that is due, without waiting for it.
   * @param {number} now by the node's clock, in milliseconds
   * @param {Point | undefined} last the point of the last second
   * @param {boolean} hasMQTT
   */
  show(now, last, hasMQTT) {
    this.#now = now;
    this.#last = last;
    this.#charts.mqtt.element.hidden = !hasMQTT;
    this.#draw();
    this.#renew();
  }

  #renew() {
    if (document.hidden) return;
    this.#plot?.renew();
    this.#events?.renew();
  }

  /** @param {keyof typeof spans} span */
  #choose(span) {
    const { label, length, renew } = spans[span], draw = () => this.#draw();
    const since = () => new Date(this.#now - length).toISOString();
    this.#span = span;
    this.#shownEvents = eventsAtFirst;
    for (const choice of this.#choices.children) choice.ariaPressed = String(choice.textContent === label);
    this.#plot = new Background(() => this.#get("plot", { span }), renew, draw);
    this.#events = new Background(() => this.#get("events", { since: since(), last: String(eventsOfEachMember) }), eventsRenewMs, draw);
  }

  #draw() {
    const plot = this.#plot?.value, list = this.#events?.value, events = list?.events ?? [];
    if (list) {
      update(this.#list, ...eventList(list, this.#shownEvents),
        events.length >= eventsOfEachMember && h("p", "note", ...prose("There may be older events. `holdfast events` lists them.")));
    }
    update(this.#more, `Show ${count(events.length - this.#shownEvents)} older events`);
    this.#more.hidden = events.length <= this.#shownEvents;
    if (!plot) return;
    const { now: end, points } = plot, earliest = end - spans[this.#span].length;
    // Another member's clock may be ahead, or the plot may be older than the list.
    const marks = marksOf(events).filter(({ time }) => time >= earliest).map((mark) => ({ ...mark, time: Math.min(mark.time, end) }));
    // A young site fills the plots with the history that it has.
    const start = Math.min(end - 1000, points[0]?.from ?? end, ...marks.map(({ time }) => time));
    for (const chart of Object.values(this.#charts)) chart.show({ start, end, points, marks, last: this.#last, cursor: this.#cursor });
    this.#greyNote.hidden = gaps({ start, points }).length === 0;
  }
}
