// An administrator's view of the cluster. The node has it without a leader, except for the sites.

import { h, name } from "../static/dom.js";
import { bytes, count, duration, plural, rate } from "../static/format.js";
import { alarmCards, deploymentsOf, healths, siteTones, verdictOf, verdictParts } from "../static/health.js";
import { otherPageLink } from "../static/otherpage.js";
import { Overview as SharedOverview } from "../static/overview.js";
import { Background } from "../static/poll.js";
import { get } from "./api.js";
import { findingCards } from "./consumers.js";
import { link } from "./links.js";
import { perVisit } from "./visit.js";
import { badge, errorText, heading, pager, table, twoLines } from "./widgets.js";

/** @import { Child } from "../static/dom.js" */
/** @import { Health, Site } from "../static/types.js" */
/** @import { ClientRow, Overview, Page, Route, View } from "./types.js" */

/** The sites cost the hub a request for each report, and the clients cost each member a list. So they are renewed less often. */
const sitesRenewMs = 15_000, clientsRenewMs = 5000;

const partsOf = perVisit(newParts);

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
 * @param {{clients: ClientRow[], missing?: string[]}} list
 * @returns {Child[]}
 */
const busiestClients = ({ clients, missing }) => clients.length === 0 ? [] : [
  h("div", "section", h("h2", "", "Busiest clients"), link(["clients"], {}, "All clients")),
  table(clients, "",
    ["Name", "wide", (c) => twoLines(link(["clients", c.id], {}, h("span", "clipped", c.name ? name(c.name) : h("i", "", "no name"))),
      [c.protocol.toUpperCase(), c.user, `at ${c.member}`].filter(Boolean).join(" · "))],
    ["In", "number", (c) => (c.traffic ? rate(c.traffic.in.messages_per_s) : "unknown")],
    ["Out", "number", (c) => (c.traffic ? rate(c.traffic.out.messages_per_s) : "unknown")]),
  h("p", "note", "These rates are averages over the time that you have been looking, up to a minute."),
  !!missing && h("p", "note", `There is no response from ${missing.join(" and ")}, so the clients there are not shown.`),
];

/**
 * These parts load in the background, so they never hold up the verdict.
 * @param {Route} route
 */
function newParts(route) {
  const failure = (/** @type {string} */ title, /** @type {string} */ text) =>
    (/** @type {unknown} */ error) => [h("h2", "", title), h("p", "card note", `${text} ${errorText(error)}`)];
  return {
    shared: new SharedOverview((path, params) => get(route, [path], params).catch(() => undefined)),
    lists: [
      new Background(() => get(route, ["busiest"]).then(busiestClients, failure("Busiest clients", "They cannot be listed.")), clientsRenewMs),
      new Background(() => get(route, ["sites"], { offset: route.query.offset })
        .then((page) => siteList(route, page), failure("Sites", "If any sites report to this cluster, their reports cannot be read.")), sitesRenewMs),
    ],
  };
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
  const verdict = verdictOf(o), parts = partsOf(route);
  parts.shared.show(o, o.rates, Date.parse(o.now));
  const copy = (/** @type {Child} */ child) => (child instanceof Node ? child.cloneNode(true) : child); // update takes its nodes apart
  return {
    title: verdict.title,
    content: [
      heading([], "Overview", h("span", "muted", `${o.name} is up for ${duration(o.uptime_seconds)}`),
        otherPageLink("Status page", o.usage?.http_address, o.usage?.monitor_address)),
      h("section", `card health ${verdict.tone}`, ...verdictParts(verdict)),
      h("div", "problems", ...alarmCards(o),
        !!o.unlisted && h("p", "card alarm warn", `Not shown: ${plural(o.unlisted, "more problem")}. There are too many, or they may concern another account. Run `,
          h("code", "", "holdfast status"), " on a member.")),
      h("div", "", ...findingCards(o.findings, { linked: true, mayAct: true })),
      parts.shared.element,
      ...parts.lists.map((list) => h("div", "", ...(list.renew() ?? []).map(copy))),
      h("div", "", ...memoryHolders(o)),
    ],
  };
}
