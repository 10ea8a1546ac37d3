// The retained messages of MQTT as a tree. A level is loaded when the user opens it, one page at a time.

import { h, name } from "../static/dom.js";
import { bytes, exact, plural } from "../static/format.js";
import { get, send } from "./api.js";
import { announce, confirm } from "./dialogs.js";
import { address, go, link, reload } from "./links.js";
import { decode, payloadSection, preview } from "./payload.js";
import { age, button, errorText, field, figures, form, heading, set, table, when } from "./widgets.js";

/** @import { Page, Retained, Route, Topic, Untaken, View } from "./types.js" */

const previewBytes = 200;

/** The prefixes that the user has opened. They stay open while the tab does. @type {Set<string>} */
const opened = new Set();

/**
 * Links to the levels above a topic.
 * @param {string} topic
 */
function trail(topic) {
  const levels = topic.split("/").slice(0, -1);
  const above = levels.map((level, i) => link(["topics"], { prefix: `${levels.slice(0, i + 1).join("/")}/` }, levelName(level)));
  return [link(["topics"], {}, "Topics"), ...above];
}

/** @param {string} level */
const levelName = (level) => (level ? name(level) : h("i", "", "empty"));

/**
 * Runs a load that a control has asked for, unless one is running.
 * @param {Route} route
 * @param {HTMLElement} control
 * @param {() => Promise<void>} load
 */
async function loading(route, control, load) {
  if (control.ariaBusy) return;
  control.ariaBusy = "true";
  try {
    await load();
  } catch (error) {
    if (!route.signal.aborted) announce(errorText(error), "bad");
  }
  control.ariaBusy = null;
}

/**
 * Returns the items of one page of a level, with a button for the next. The note says why the node cannot list the topics.
 * @param {Route} route
 * @param {{prefix: string, match?: string, after?: string}} query
 * @returns {Promise<{items: HTMLElement[], note?: string}>}
 */
async function loadLevel(route, query) {
  /** @type {Page<Topic> & {note?: string}} */
  const page = await get(route, ["topics"], { ...query, preview: previewBytes });
  const items = await Promise.all(page.items.map((topic) => item(route, query.prefix, topic)));
  if (!page.next) return { items, note: page.note };
  const more = button("Show more", "", () => loading(route, more, async () => {
    const { items: next } = await loadLevel(route, { ...query, after: String(page.next) });
    last.replaceWith(...next);
    next[0]?.querySelector(/** @type {"a"} */ ("button, a"))?.focus();
  }));
  const last = h("li", "more", more, link(["topics"], { prefix: query.prefix }, "Search this level"));
  return { items: [...items, last] };
}

/**
 * @param {Route} route
 * @param {string} above the prefix of its level
 * @param {Topic} topic
 */
async function item(route, above, { topic, below, retained }) {
  const prefix = `${topic}/`, label = levelName(topic.slice(above.length)), children = h("ul", "");
  /** @param {boolean} open */
  const show = async (open) => {
    children.replaceChildren(...(open ? (await loadLevel(route, { prefix })).items : []));
    toggle.ariaExpanded = String(open);
    if (open) opened.add(prefix);
    else opened.delete(prefix);
  };
  const toggle = button("", "toggle", () => loading(route, toggle, () => show(toggle.ariaExpanded !== "true")));
  toggle.append(h("span", "clipped", label));
  if (below > 0) await show(opened.has(prefix));
  const toValue = (/** @type {HTMLElement[]} */ ...content) => link(["topics", "retained"], { topic }, ...content);
  return h("li", "",
    h("div", "topic",
      below > 0 ? toggle : set(toValue(h("span", "clipped", label)), { class: "leaf" }),
      below > 0 && h("small", "", plural(below, "topic")),
      retained && h("div", "value", below > 0 ? toValue(preview(retained)) : preview(retained)),
      retained && h("small", "optional", age(retained.time))),
    children);
}

/**
 * Lists the topics that nobody has taken, if there are any.
 * @param {Route} route
 */
async function untakenSection(route) {
  /** @type {Page<Untaken>} */
  const { items } = await get(route, ["topics", "untaken"]);
  if (items.length === 0) return [];
  return [
    h("h2", "", "Topics that nobody has taken"),
    table(items, "",
      ["Topic", "half wraps", ({ topic }) => name(topic)],
      ["Client", "half wraps", ({ client }) => name(client)],
      ["Messages", "number", ({ messages }) => exact(messages)],
      ["Last", "number optional", ({ latest }) => age(latest)]),
    h("p", "note", "These messages had no stream and no subscriber, so look for a mistyped topic. This is a sample of the last day."),
  ];
}

/**
 * @param {Route} route
 * @param {boolean} isAdmin
 * @returns {Promise<View>}
 */
export async function topicsView(route, isAdmin) {
  const { prefix = "", match } = route.query, topic = prefix.slice(0, -1);
  const { items, note } = await loadLevel(route, { prefix, match });
  const untaken = isAdmin && !prefix && !match ? await untakenSection(route) : [];
  const empty = match ? "Nothing on this level matches." : "There is no retained MQTT message that you may see.";
  return {
    title: "Topics",
    content: [
      heading(prefix ? trail(topic) : [], prefix ? levelName(topic.split("/").at(-1) ?? "") : "Topics", button("Refresh", "", reload)),
      form("tools", (text) => go(["topics"], { prefix, match: text("match").trim() }),
        field("Name on this level", { name: "match", type: "search", value: match }), set(h("button", "", "Find"), { name: "find" })),
      items.length > 0 ? h("ul", "card tree", ...items) : h("p", "card note", note ?? empty),
      ...untaken,
    ],
  };
}

/** @param {string} topic */
const clearButton = (topic) => button("Clear", "", () => confirm({
  question: "Clear this retained message?",
  details: [h("p", "", "New subscribers of ", name(topic), " get no value until a client retains another. Present subscribers are not told.")],
  action: "Clear message",
  destroys: true,
  async run() {
    await send(address(["retained"], { topic }), { method: "DELETE" });
    return "The retained message is cleared.";
  },
  after: () => go(["topics"]),
}));

/**
 * @param {Route} route
 * @param {boolean} mayAct
 * @returns {Promise<View>}
 */
export async function retainedView(route, mayAct) {
  const { topic = "" } = route.query, last = topic.split("/").at(-1) ?? "";
  /** @type {Retained} */
  const retained = await get(route, ["retained"], { topic });
  return {
    title: topic,
    content: [
      heading(trail(topic), levelName(last), button("Refresh", "", reload), mayAct && clearButton(topic)),
      figures(["Published", when(retained.time)], ["QoS", String(retained.qos)], ["Size", bytes(retained.size)]),
      ...payloadSection(route, "Retained message", decode(retained.data), last),
    ],
  };
}
