// One stream, with a tab each for its messages, consumers, subjects, silent subjects and configuration.

import { h, name } from "../static/dom.js";
import { bytes, count, exact, plural } from "../static/format.js";
import { Refusal, get } from "./api.js";
import { consumersTab } from "./consumers.js";
import { link } from "./links.js";
import { messagesTab } from "./messages.js";
import { configCard } from "./payload.js";
import { mayPublishTo, publishButton } from "./publish.js";
import { ago, errorText, figures, heading, pager, search, set, tab, table, when } from "./widgets.js";

/** @import { Child } from "../static/dom.js" */
/** @import { Page, Route, Stream, View } from "./types.js" */

/** @type {Map<string, (route: Route, stream: Stream) => Promise<Child[]>>} */
const tabs = new Map([
  ["messages", messagesTab],
  ["consumers", consumersTab],
  ["subjects", subjectsTab],
  ["silent", silentTab],
  ["configuration", async (_, stream) => [configCard(stream.config)]],
]);

/**
 * @param {Route} route
 * @param {string} stream
 * @param {string} chosen the tab
 * @returns {Promise<View>}
 */
export async function streamView(route, stream, chosen = "messages") {
  /** @type {Stream} */
  const info = await get(route, ["streams", stream]);
  const { config, state } = info;
  const body = await (tabs.get(chosen) ?? messagesTab)(route, info).catch((error) => {
    if (!(error instanceof Refusal) || error.passes || error.status === 401) throw error;
    return [h("p", "card note", errorText(error))]; // the other tabs may be open to this user
  });
  const expectsMessages = !!config.metadata?.["holdfast.expect_every"];
  const links = [...tabs.keys()].filter((each) => each !== "silent" || expectsMessages).map((each) => tab(link(["streams", stream, each], {}, each), each === chosen));
  return {
    title: stream,
    content: [
      heading([link(["streams"], {}, "Streams")], name(stream), mayPublishTo(route, info) && publishButton(config.subjects?.[0]?.replace(/[*>].*/, "") ?? "")),
      figures(["Messages", exact(state.messages)], ["Size", bytes(state.bytes)], ["Sequences", state.messages ? `${state.first_seq} – ${state.last_seq}` : "none"],
        ["Subjects", count(state.num_subjects ?? 0)], ["Consumers", count(state.consumer_count)], ["Last write", state.messages ? ago(state.last_ts) : "none"]),
      set(h("nav", "tabs", ...links), { "aria-label": "Parts of the stream" }),
      ...body,
    ],
  };
}

/**
 * @param {Route} route
 * @param {Stream} stream
 * @returns {Promise<Child[]>}
 */
async function subjectsTab(route, { config }) {
  /** @type {Page<{subject: string, messages: number}>} */
  const page = await get(route, ["streams", config.name, "subjects"], { match: route.query.match, offset: route.query.offset });
  return [
    search(route, "Subject"),
    table(page.items, page.next ? "Nothing matches in this part of the subjects. Try the next page." : "No subject.",
      ["Subject", "wide", ({ subject }) => link(["streams", config.name, "messages"], { subject }, name(subject))],
      ["Messages", "number", (row) => exact(row.messages)]),
    pager(route, page),
  ];
}

/**
 * @param {Route} route
 * @param {Stream} stream
 * @returns {Promise<Child[]>}
 */
async function silentTab(route, { config }) {
  /** @type {Page<{subject: string, last: string}> & {count: number}} */
  const page = await get(route, ["streams", config.name, "silent"], { match: route.query.match, offset: route.query.offset });
  const period = config.metadata?.["holdfast.expect_every"] ?? "";
  return [
    search(route, "Subject"),
    page.count > 0 && h("p", "note", `${plural(page.count, "subject is", "subjects are")} silent, with no message for more than `, name(period), "."),
    table(page.items, page.count > 0 ? "No silent subject matches." : "No subject is silent.",
      ["Subject", "wide", ({ subject }) => link(["streams", config.name, "messages"], { subject }, name(subject))],
      ["Last arrival", "number optional", ({ last }) => when(last)],
      ["Age", "number", ({ last }) => ago(last)]),
    pager(route, page),
  ];
}
