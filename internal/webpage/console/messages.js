// The messages of a stream, and one message.

import { h, name } from "../static/dom.js";
import { bytes } from "../static/format.js";
import { get } from "./api.js";
import { aboutLetter, isLetter, letterButtons, letterFacts, selection } from "./letters.js";
import { go, link } from "./links.js";
import { decode, payloadSection, preview } from "./payload.js";
import { field, figures, form, heading, localTime, pager, set, tab, table, when } from "./widgets.js";

/** @import { Child } from "../static/dom.js" */
/** @import { Message, Page, Route, Stream, View } from "./types.js" */

/**
 * @param {string} label
 * @param {string} key
 * @param {string | undefined} chosen
 * @param {[value: string, text: string][]} options
 */
const choice = (label, key, chosen, ...options) =>
  h("label", "narrow", h("small", "", label),
    set(h("select", "", ...options.map(([value, text]) => set(h("option", "", text), { value, selected: value === chosen }))), { name: key }));

/** @param {Route} route */
function filters({ names, query }) {
  const submit = (/** @type {(field: string) => string} */ text) => {
    const seq = text("seq").trim(), time = seq || !text("time") ? "" : new Date(text("time")).toISOString();
    go(names, { subject: text("subject").trim(), seq, time, order: text("order"), limit: text("limit") });
  };
  const live = link(names, { subject: query.subject, live: query.live ? null : 1 }, "Live");
  live.className = "live";
  return form("tools", submit,
    field("Subject, with * or >", { name: "subject", type: "search", value: query.subject, pattern: "\\s*[^\\s.]+(\\.[^\\s.]+)*\\s*" }),
    set(field("From sequence", { name: "seq", inputmode: "numeric", pattern: "\\s*[1-9]\\d{0,17}\\s*", value: query.seq }), { class: "narrow" }),
    field("From time", { name: "time", type: "datetime-local", step: "1", value: localTime(query.time ?? "") }),
    choice("Order", "order", query.order, ["newest", "Newest first"], ["oldest", "Oldest first"]),
    choice("Rows", "limit", query.limit, ["50", "50"], ["1000", "1,000"]),
    h("div", "actions", set(h("button", "", "Show"), { name: "show" }), tab(live, !!query.live)));
}

/**
 * @param {Route} route
 * @param {Stream} stream
 * @returns {Promise<Child[]>}
 */
export async function messagesTab(route, { config }) {
  const { subject, seq, time, order = "newest", limit, live } = route.query;
  /** @type {Page<Message>} */
  const page = await get(route, ["streams", config.name, "messages"], { subject, seq, time, order, limit, preview: 200 });
  const letters = page.items.filter(isLetter);
  const picker = letters.length > 0 && !live && selection(config.name, letters);
  return [
    filters(route),
    picker && picker.bar,
    table(page.items, live ? "Waiting for a message." : "No message.",
      picker && [picker.all, "pick", picker.box],
      ["Seq", "", (m) => link(["streams", config.name, "messages", m.seq], {}, String(m.seq))],
      ["Time", "optional muted", (m) => when(m.time)],
      [letters.length > 0 ? "Original subject" : "Subject", "subject", (m) => h("bdi", "clipped", isLetter(m) ? aboutLetter(m, "Subject") : m.subject)],
      letters.length > 0 && ["Reason", "half", (m) => h("bdi", "clipped reason", aboutLetter(m, "Reason"))],
      ["Data", letters.length > 0 ? "half optional" : "wide", preview],
      ["Size", "number optional muted", (m) => bytes(m.size)]),
    !live && pager(route, page, "seq"),
  ];
}

/**
 * @param {Route} route
 * @param {string} stream
 * @param {string} seq
 * @returns {Promise<View>}
 */
export async function messageView(route, stream, seq) {
  /** @type {Message} */
  const message = await get(route, ["streams", stream, "messages", seq]);
  const title = `${isLetter(message) ? "Dead letter" : "Message"} ${message.seq}`;
  const headers = Object.entries(message.headers ?? {}).flatMap(([key, values]) => values.map((value) => ({ key, value })));
  const sameSubject = link(["streams", stream, "messages"], { subject: message.subject }, name(message.subject));
  return {
    title: `${title} of ${stream}`,
    content: [
      heading([link(["streams"], {}, "Streams"), link(["streams", stream], {}, name(stream))], title,
        ...(isLetter(message) ? letterButtons(stream, () => [message], () => go(["streams", stream])) : [])),
      figures(["Subject", sameSubject], ["Stored", when(message.time)], ["Size", bytes(message.size)]),
      isLetter(message) && letterFacts(message),
      ...payloadSection(route, "Data", decode(message.data), `${stream}-${message.seq}.bin`),
      h("h2", "", "Headers"),
      table(headers, "None.", ["Name", "half wraps", ({ key }) => name(key)], ["Value", "half wraps", ({ value }) => name(value)]),
    ],
  };
}
