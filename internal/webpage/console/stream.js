// One stream, with a tab each for its messages, consumers, subjects and configuration.

import { h, name } from "../static/dom.js";
import { bytes, count, exact } from "../static/format.js";
import { Refusal, get } from "./api.js";
import { consumersTab } from "./consumers.js";
import { link } from "./links.js";
import { messagesTab } from "./messages.js";
import { configCard } from "./payload.js";
import { publishButton } from "./publish.js";
import { ago, errorText, figures, heading, pager, search, set, tab, table } from "./widgets.js";

/** @import { Child } from "../static/dom.js" */
/** @import { Page, Route, Stream, View } from "./types.js" */

/** @type {Map<string, (route: Route, stream: Stream) => Promise<Child[]>>} */
const tabs = new Map([
  ["messages", messagesTab],
  ["consumers", consumersTab],
  ["subjects", subjectsTab],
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
  const links = [...tabs.keys()].map((each) => tab(link(["streams", stream, each], {}, each), each === chosen));
  return {
    title: stream,
    live: !!route.query.live,
    content: [
      heading([link(["streams"], {}, "Streams")], name(stream), publishButton(config.subjects?.[0]?.replace(/[*>].*/, "") ?? "")),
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
