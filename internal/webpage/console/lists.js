// The first view of each section. Buckets and object stores are streams too.

import { bar, h, name } from "../static/dom.js";
import { bytes, count, rate } from "../static/format.js";
import { get } from "./api.js";
import { findingCards } from "./consumers.js";
import { link } from "./links.js";
import { mayPublishTo, publishButton } from "./publish.js";
import { ago, heading, pager, search, table, twoLines } from "./widgets.js";

/** @import { Finding, Page, Route, Stream, View } from "./types.js" */

/**
 * @typedef {object} Section
 * @property {string} title
 * @property {string} kind as the API calls it
 * @property {string} prefix of the names of its streams
 * @property {string} opens the section that shows one of its streams
 * @property {string} empty
 */

const shownFindings = 3;

/** @type {Map<string, Section>} */
export const sections = new Map([
  ["streams", { title: "Streams", kind: "stream", prefix: "", opens: "streams", empty: "There is no stream that you may see." }],
  ["buckets", { title: "Buckets", kind: "kv", prefix: "KV_", opens: "buckets", empty: "There is no key-value bucket that you may see." }],
  ["objects", { title: "Object stores", kind: "objects", prefix: "OBJ_", opens: "objects", empty: "There is no object store that you may see." }],
  ["dead-letters", { title: "Dead letters", kind: "dead_letters", prefix: "", opens: "streams", empty: "No stream that you may see has or gets dead letters." }],
]);

/**
 * Shows how near a stream is to max_msgs or max_bytes. Only a stream that refuses messages at its limit gets a warning colour.
 * @param {Stream} stream
 */
function fullness({ config, state }) {
  if (config.name.startsWith("$MQTT_")) return "–"; // the broker bounds its streams by itself
  if (config.max_msgs <= 0 && config.max_bytes <= 0) return h("span", "muted", "no limit");
  const part = (/** @type {number} */ used, /** @type {number} */ limit) => (limit > 0 ? used / limit : 0);
  const fraction = Math.max(part(state.messages, config.max_msgs), part(state.bytes, config.max_bytes));
  return h("div", "", `${Math.floor(100 * fraction)}%`, bar(fraction, config.discard === "new" && fraction >= 0.9 ? "warn" : "info"));
}

/** @param {Stream} stream */
function largestBacklog({ config, backlog }) {
  if (!backlog) return "–";
  if (backlog.messages === 0) return "0";
  return h("div", "backlog", twoLines(link(["streams", config.name, "consumers", backlog.consumer], {}, count(backlog.messages)), backlog.consumer));
}

/**
 * @param {Route} route
 * @param {Section} section
 * @param {boolean} mayAct
 * @returns {Promise<View>}
 */
export async function sectionView(route, { title, kind, prefix, opens, empty }, mayAct) {
  const { match, offset } = route.query, isHome = kind === "stream";
  /** @type {[Page<Stream>, Page<Finding> | false]} */
  const [page, findings] = await Promise.all([get(route, ["streams"], { kind, match, offset, activity: isHome ? "true" : undefined }),
    isHome && !match && !offset && get(route, ["findings"])]);
  const cards = findings ? findingCards(findings.items, { linked: true, mayAct }) : [];
  const titleOf = (/** @type {Stream} */ { config }) => {
    const own = config.name.slice(prefix.length);
    return twoLines(link([opens, own], {}, name(own)), config.description ?? (prefix ? "" : config.subjects?.join(", ")));
  };
  return {
    title,
    content: [
      heading([], title, isHome && page.items.some((stream) => mayPublishTo(route, stream)) && publishButton("")),
      findings && h("div", "", ...cards.slice(0, shownFindings),
        cards.length > shownFindings && h("p", "note", "There are more findings. The consumers of each stream show theirs.")),
      search(route, "Name"),
      table(page.items, match ? "No name matches." : empty,
        ["Name", "wide", titleOf],
        !prefix && ["Messages", "number", (s) => count(s.state.messages)],
        kind === "kv" && [twoLines("Keys", "with deleted ones"), "number", (s) => count(s.state.num_subjects ?? 0)],
        ["Size", isHome ? "number optional" : "number", (s) => bytes(s.state.bytes)],
        isHome && ["Rate", "number optional", (s) => (s.rate === undefined ? "–" : rate(s.rate))],
        isHome && ["Full", "number optional", fullness],
        isHome && [h("span", "", h("span", "optional", "Largest backlog"), h("span", "on-phone", "Backlog")), "number", largestBacklog],
        !prefix && ["Consumers", "number optional", (s) => count(s.state.consumer_count)],
        ["Last write", "number optional", (s) => (s.state.messages ? ago(s.state.last_ts) : "")]),
      pager(route, page),
    ],
  };
}
