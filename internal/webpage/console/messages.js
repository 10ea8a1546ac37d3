// The messages of a stream, and one message.

import { h, name, own, update } from "../static/dom.js";
import { bytes } from "../static/format.js";
import { Refusal, get } from "./api.js";
import { download } from "./download.js";
import { aboutLetter, isLetter, letterButtons, letterFacts, selection } from "./letters.js";
import { address, go, link, reload } from "./links.js";
import { decode, payloadSection, preview } from "./payload.js";
import { plotSection } from "./plot.js";
import { perVisit } from "./visit.js";
import { button, errorText, field, figures, form, heading, localTime, pager, set, tab, table, when, withPhoneLine } from "./widgets.js";

/** @import { Child } from "../static/dom.js" */
/** @import { Message, Page, Params, Route, Seq, Stream, View } from "./types.js" */

/**
 * @param {string} label
 * @param {string} key
 * @param {string | undefined} chosen
 * @param {[value: string, text: string][]} options
 */
const choice = (label, key, chosen, ...options) =>
  h("label", "narrow", h("small", "", label),
    set(h("select", "", ...options.map(([value, text]) => set(h("option", "", text), { value, selected: value === chosen }))), { name: key }));

/**
 * Returns the parameters with which the node selects the same messages for a list, a plot and a file.
 * @param {Route["query"]} query
 */
const rangeOf = ({ subject, since, until }) => ({ subject: subject?.split(" "), original: "true", since, until });

/**
 * Saves all selected messages as a spreadsheet, with the decimal separator of the browser's language.
 * @param {string} stream
 * @param {Route["query"]} query
 */
function downloadSheet(stream, query) {
  const decimal = (1.5).toLocaleString(navigator.language).includes(",") ? "comma" : "point";
  return download(address(["streams", stream, "messages"], { ...rangeOf(query), fields: query.fields, format: "csv", decimal }), `${stream}.csv`);
}

/**
 * @param {Route} route
 * @param {string} stream
 */
function filters({ names, query }, stream) {
  const submit = (/** @type {(field: string) => string} */ text) => {
    const time = (/** @type {string} */ key) => text(key) && new Date(text(key)).toISOString();
    const chosen = { subject: text("subject").trim(), since: time("since"), until: time("until"), fields: text("fields").trim() };
    if (text("download")) downloadSheet(stream, chosen);
    else go(names, { ...chosen, ...(text("plot") ? { plot: 1 } : { seq: text("seq").trim(), order: text("order"), limit: text("limit") }) });
  };
  const timeField = (/** @type {string} */ label, /** @type {string} */ key) =>
    field(label, { name: key, type: "datetime-local", step: "1", max: "2261-01-01T00:00", value: localTime(query[key] ?? "") });
  const action = (/** @type {string} */ label, /** @type {string} */ key) => set(h("button", "", label), { name: key, value: "1" });
  const live = link(names, { subject: query.subject, live: query.live ? null : 1 }, "Live");
  live.className = "live";
  // The Enter key presses the first button, which keeps the kind of view.
  const views = query.plot ? [action("Plot", "plot"), action("List", "show")] : [action("Show", "show"), action("Plot", "plot")];
  const paging = query.plot ? [] : [
    set(field("From sequence", { name: "seq", inputmode: "numeric", pattern: "\\s*[1-9]\\d{0,17}\\s*", value: query.seq }), { class: "narrow" }),
    choice("Order", "order", query.order, ["newest", "Newest first"], ["oldest", "Oldest first"]),
    choice("Rows", "limit", query.limit, ["50", "50"], ["1000", "1,000"]),
  ];
  return form("tools", submit,
    field("Subjects, with * or >", { name: "subject", type: "search", value: query.subject }),
    timeField("From time", "since"),
    timeField("Until time", "until"),
    field("JSON fields to plot or download", { name: "fields", type: "search", placeholder: "celsius, battery.volts", value: query.fields }),
    ...paging,
    h("div", "actions", ...views, action("Download", "download"), !query.plot && tab(live, !!query.live)));
}

/**
 * @param {Route} route
 * @param {Stream} stream
 * @returns {Promise<Child[]>}
 */
export async function messagesTab(route, { config }) {
  const range = rangeOf(route.query), section = route.query.plot ? plotSection(route, config.name, range) : listOf(route).load(config.name, range);
  const content = await section.catch((error) => {
    if (!(error instanceof Refusal && error.status === 400)) throw error;
    return [h("p", "card note", errorText(error))]; // the form stays, so that the user can correct it
  });
  return [filters(route, config.name), ...content];
}

/** The messages of one visit. It draws what it has loaded last, so a click and a renewal cannot undo each other. */
class MessageList {
  #element = own(h("div", ""));
  /** @type {Page<Message>} */
  #page = { items: [] };
  /** A full page of the newest messages stays at this one, so that its rows do not run away. @type {Seq | undefined} */
  #top;

  /** @param {Route} route */
  constructor(route) {
    this.route = route;
  }

  /**
   * @param {string} stream
   * @param {Params} range selects the messages
   * @returns {Promise<Child[]>}
   */
  async load(stream, range) {
    const { seq, order = "newest", limit, live } = this.route.query;
    const list = (/** @type {Params} */ params) => get(this.route, ["streams", stream, "messages"], { ...range, order, preview: 200, ...params });
    /** @type {Page<Message>} */
    const page = await list({ seq: seq ?? this.#top, limit });
    const top = this.#top, [newest] = top ? (await list({ limit: 1 })).items : [];
    if (!seq && !live && order === "newest") this.#top = page.next ? top ?? page.items[0]?.seq : undefined;
    this.#page = page;
    this.#draw(stream);
    return [
      !!newest && newest.seq !== page.items[0]?.seq && h("p", "actions picked", "There are newer messages.", button("Show them", "", reload)),
      this.#element,
    ];
  }

  /** @param {string} stream */
  #draw(stream) {
    const { route } = this, page = this.#page, { live } = route.query;
    const letters = page.items.filter(isLetter), picker = selection(route, stream, letters, () => this.#draw(stream)) ?? false;
    const timeOf = (/** @type {Message} */ m) => when(m.origin_time ?? m.time);
    update(this.#element,
      picker ? picker.bar : "",
      table(page.items, live ? "Waiting for a message." : "No message.",
        picker && [picker.all, "pick", picker.box],
        ["Seq", "", (m) => link(["streams", stream, "messages", m.seq], {}, String(m.seq))],
        ["Time", "optional muted", timeOf],
        [letters.length > 0 ? "Original subject" : "Subject", "subject", (m) =>
          withPhoneLine(h("bdi", "clipped", isLetter(m) ? aboutLetter(m, "Subject") : m.subject), timeOf(m))],
        page.items.some((m) => m.sender) && ["Sender", "subject optional", (m) => h("bdi", "clipped", senderOf(m))],
        letters.length > 0 && ["Reason", "half", (m) => h("bdi", "clipped reason", aboutLetter(m, "Reason"))],
        ["Data", letters.length > 0 ? "half optional" : "wide", preview],
        ["Size", "number optional muted", (m) => bytes(m.size)]),
      !live && pager(route, page, "seq"));
  }
}

const listOf = perVisit((route) => new MessageList(route));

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
        ...letterButtons(route, stream, [message].filter(isLetter), () => [message], () => go(["streams", stream]))),
      figures(["Subject", sameSubject], !!message.sender && ["Sender", name(senderOf(message))],
        !!message.origin_time && ["First stored", when(message.origin_time)], ["Stored", when(message.time)], ["Size", bytes(message.size)]),
      isLetter(message) && letterFacts(message),
      ...payloadSection(route, "Data", decode(message.data), `${stream}-${message.seq}.bin`),
      h("h2", "", "Headers"),
      table(headers, "None.", ["Name", "half wraps", ({ key }) => name(key)], ["Value", "half wraps", ({ value }) => name(value)]),
    ],
  };
}

/** @param {Message} message */
function senderOf({ sender = "", client }) {
  return client ? `${sender} (client ${client})` : sender;
}
