// An administrator's view of the cluster. The node has it without a leader, except for the sites.

import { h, name } from "../static/dom.js";
import { bytes, count, duration, plural } from "../static/format.js";
import { alarmCards, deploymentsOf, healths, siteTones, verdictOf, verdictParts } from "../static/health.js";
import { memberCards } from "../static/members.js";
import { get } from "./api.js";
import { findingCards } from "./consumers.js";
import { badge, errorText, figures, heading, pager, table } from "./widgets.js";

/** @import { Child } from "../static/dom.js" */
/** @import { Health, Site } from "../static/types.js" */
/** @import { Overview, Page, Route, View } from "./types.js" */

/** The sites cost the hub a request for each report, so they are renewed less often than the rest. */
const sitesRenewMs = 15_000;

/** The last response about the sites, for each visit. @type {WeakMap<Route, {content: Child[], dueAt: number}>} */
const sitesOfVisit = new WeakMap();

/**
 * @param {Route} route
 * @param {Page<Site> & {counts: Record<Health, number>}} page
 * @returns {Child[]}
 */
function siteList(route, page) {
  const counts = healths.filter((health) => page.counts[health] > 0).map((health) => `${count(page.counts[health])} ${health}`);
  return counts.length === 0 ? [] : [
    h("h2", "", `Sites: ${counts.join(", ")}`),
    table(page.items, "There are no more sites.",
      // Sites are untrusted, so their texts are never shown as commands to copy.
      ["Site", "wide", (site) => h("div", "", name(site.name), ...site.problems.map(({ text }) => h("p", "muted", name(text))))],
      ["Health", "", (site) => badge(siteTones[site.health], site.health)],
      ["Version and deployment", "optional", (site) => h("div", "", site.versions.join(", ") || "–", ...deploymentsOf(site).map((id) => h("p", "muted", id)))],
      ["Free space", "number optional", (site) => (site.members.length > 0 ? bytes(site.free_bytes) : "–")],
      ["Report", "number optional", (site) => (site.never_reported ? "never" : `${duration(site.report_age_seconds)} ago`)]),
    pager(route, page),
  ];
}

/**
 * Returns the sites as last known, and renews them in the background. So they never hold up the verdict.
 * @param {Route} route
 */
function sites(route) {
  const known = sitesOfVisit.get(route) ?? { content: [], dueAt: 0 };
  sitesOfVisit.set(route, known);
  if (Date.now() >= known.dueAt) {
    known.dueAt = Infinity;
    void get(route, ["sites"], { offset: route.query.offset })
      .then((page) => siteList(route, page), (error) => [h("h2", "", "Sites"), h("p", "card note", `Their reports cannot be read. ${errorText(error)}`)])
      .then((content) => Object.assign(known, { content, dueAt: Date.now() + sitesRenewMs }));
  }
  return known.content.map((child) => (child instanceof Node ? child.cloneNode(true) : child)); // update takes its nodes apart
}

/**
 * @param {Overview} overview
 * @returns {Child[]}
 */
function bridgeList({ bridges }) {
  // The far broker chooses parts of these texts, so they are never shown as commands to copy.
  const note = (/** @type {string | false | undefined} */ text) => !!text && h("p", "muted", name(text));
  return !bridges ? [] : [
    h("h2", "", "Bridges"),
    table(bridges, "",
      ["Bridge", "wide", (b) => h("div", "", name(b.name), note(!b.connected && b.reason), ...(b.problems ?? []).map(note))],
      ["State", "", (b) => h("div", "", b.connected ? badge("good", "connected") : badge("warn", "down"),
        note(!!b.down_seconds && `for ${duration(b.down_seconds)}`))],
      ["Far broker", "optional", (b) => h("div", "", name(b.address ?? "–"), note(b.client_id && `as ${b.client_id}`))],
      ["Waiting", "number", (b) => count(b.backlog)],
      ["Oldest", "number optional", (b) => (b.oldest_seconds > 0 ? duration(b.oldest_seconds) : "–")],
      ["Space lasts", "number optional", (b) => (b.space_seconds === undefined ? "–" : duration(b.space_seconds))],
      ["Dead letters", "number optional", (b) => count(b.dead_letters)]),
  ];
}

/**
 * @param {Overview} overview
 * @returns {Child[]}
 */
function memoryHolders({ memory_holders: holders }) {
  return !holders ? [] : [
    h("h2", "", "Largest holders of memory"),
    table(holders, "",
      ["Stream or client", "wide", (holder) => name(holder.stream ?? holder.client ?? "–")],
      ["Holds", "", (holder) => holder.kind.replaceAll("_", " ")],
      ["Count", "number optional", (holder) => (holder.count ? count(holder.count) : "–")],
      ["Memory", "number", (holder) => bytes(holder.bytes)]),
  ];
}

/**
 * @param {Route} route
 * @returns {Promise<View>}
 */
export async function overviewView(route) {
  /** @type {Overview} */
  const o = await get(route, ["overview"]);
  const verdict = verdictOf(o), perSecond = (/** @type {number} */ rate) => `${count(rate)} / s`;
  return {
    title: verdict.title,
    live: true,
    content: [
      heading([], "Overview"),
      h("section", `card health ${verdict.tone}`, ...verdictParts(verdict)),
      h("div", "problems", ...alarmCards(o),
        !!o.unlisted && h("p", "card alarm warn", `Not shown: ${plural(o.unlisted, "more problem")}. There are too many, or they may concern another account. Run `,
          h("code", "", "holdfast status"), " on a member.")),
      h("div", "", ...(o.mqtt_rates ? [
        h("h2", "", "MQTT"),
        figures(["Received", perSecond(o.mqtt_rates.received)], ["Sent", perSecond(o.mqtt_rates.sent)]),
        h("h2", "", "Streams and space"),
      ] : [])),
      figures(["Published", perSecond(o.rates.publishes)], ["Delivered", perSecond(o.rates.deliveries)], ["Acknowledged", perSecond(o.rates.acks)],
        ["Refused", perSecond(o.rates.refusals)], ["Free space", bytes(o.room_bytes)],
        ["Free memory", o.memory_budget_bytes > 0 ? bytes(Math.max(0, o.memory_budget_bytes - o.memory_used_bytes)) : "–"]),
      h("h2", "", "Members"),
      h("ul", "members", ...memberCards(o)),
      h("div", "", ...bridgeList(o)),
      h("div", "", o.findings.length > 0 && h("h2", "", "Findings"), ...findingCards(o.findings, { linked: true, mayAct: true })),
      h("div", "", ...memoryHolders(o)),
      h("div", "", ...sites(route)),
    ],
  };
}
