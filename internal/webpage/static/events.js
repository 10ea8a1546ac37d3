// Shows the events of a site. Far brokers and devices choose parts of their texts, so these are never shown as commands to copy.

import { h, name } from "./dom.js";
import { clock, dayOf, exact, moment } from "./format.js";

/** @import { Mark } from "./chart.js" */
/** @import { Child } from "./dom.js" */
/** @import { EventList, SiteEvent, Tone } from "./types.js" */

/** These events are no problems of the status, but an operator looks for them. */
const unplanned = ["start_after_crash", "start_after_reboot", "stop_after_error", "paused", "not_serving", "member_down", "bridge_down", "subject_silent"];

/**
 * @param {SiteEvent} event
 * @returns {Tone}
 */
function toneOf({ kind, severity, ends }) {
  if (ends || kind === "subject_returned") return "good";
  if (severity === "alarm") return "bad";
  return severity || unplanned.includes(kind) ? "warn" : "plain";
}

/** @param {SiteEvent} event */
const membersOf = ({ member, also = [] }) => [member, ...also].sort().join(", ");

/** @param {SiteEvent} event */
const lastTime = ({ time, last }) => Date.parse(last ?? time);

/**
 * Marks the first and the last occurrence of each event. The worst marks come last, so that they lie on top.
 * @param {SiteEvent[]} events
 * @returns {Mark[]}
 */
export function marksOf(events) {
  const order = ["plain", "good", "warn", "bad"];
  return events.flatMap((event) => [...new Set([Date.parse(event.time), lastTime(event)])].map((time) =>
    ({ time, tone: toneOf(event), text: `${moment(time)} ${membersOf(event)}: ${event.text}` })))
    .sort((a, b) => order.indexOf(a.tone) - order.indexOf(b.tone));
}

/** @param {SiteEvent} event */
function item(event) {
  const time = lastTime(event);
  return h("li", toneOf(event),
    h("time", "muted", `${dayOf(time)}, ${clock(time, true)}`),
    h("span", "who", name(membersOf(event))),
    h("p", "", event.severity === "alarm" && !event.ends && !event.continues && h("span", "toned", "Alarm: "), name(event.text),
      !!event.stopped_after && !event.count && `; it stopped some time after ${moment(Date.parse(event.stopped_after))}`,
      !!event.count && h("span", "muted", ` (${exact(event.count)} times since ${moment(Date.parse(event.time))})`)));
}

/**
 * Lists events, the newest first.
 * @param {EventList} list
 * @param {number} most
 * @returns {Child[]}
 */
export function eventList({ events, missing, notes = [] }, most) {
  const newest = events.toReversed().sort((a, b) => lastTime(b) - lastTime(a)).slice(0, most);
  return [
    events.length > 0 ? h("ul", "", ...newest.map(item)) : h("p", "note", "No event was recorded in this time."),
    !!missing && h("p", "note", `The events of ${missing.join(" and ")} are missing, because there is no response.`),
    ...notes.map((note) => h("p", "note", name(note))),
  ];
}
