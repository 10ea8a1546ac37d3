// The MQTT topics as a tree, which follows the retained messages and the watched ones. Only the open levels are loaded.

import { h, name, update } from "../static/dom.js";
import { count, exact } from "../static/format.js";
import { Refusal, get } from "./api.js";
import { announce } from "./dialogs.js";
import { go, link } from "./links.js";
import { preview } from "./payload.js";
import { levelName, trail } from "./topic.js";
import { perVisit } from "./visit.js";
import { gaps, latest, watch, watchedFilter } from "./watch.js";
import { ago, button, errorText, field, form, heading, set, table } from "./widgets.js";

/** @import { LastValue, Page, Route, Topic, Untaken, View } from "./types.js" */
/** @typedef {Topic & {live?: LastValue, liveBelow?: number}} Row */

const previewBytes = 200, pageRows = 50, mostRows = 1000;

/** The prefixes that the user has opened, with the number of rows to show. They stay open while the tab does. @type {Map<string, number>} */
const opened = new Map();

/** The tree of one visit. It draws what it has loaded last, so a click and a renewal cannot undo each other. */
class Tree {
  /** @type {LastValue[]} */
  live = [];
  /** The retained topics, by prefix. @type {Map<string, Page<Topic>>} */
  pages = new Map();

  /** @param {Route} route */
  constructor(route) {
    this.route = route;
    this.root = route.query.prefix ?? "";
  }

  /** @param {string} prefix */
  #match = (prefix) => (prefix === this.root ? this.route.query.match : undefined);

  /**
   * Loads a level, and the open ones below it.
   * @param {string} prefix
   */
  async load(prefix) {
    const params = { prefix, filter: this.route.query.filter, match: this.#match(prefix), limit: opened.get(prefix) ?? pageRows, preview: previewBytes };
    this.pages.set(prefix, await get(this.route, ["topics"], params));
    for (const { topic, below } of this.#level(prefix).rows) {
      if (below > 0 && opened.has(`${topic}/`)) await this.load(`${topic}/`);
      else this.#forget(`${topic}/`);
    }
  }

  /**
   * Drops a level with all below it. Watched topics may keep those open, and must not show old retained messages.
   * @param {string} prefix
   */
  #forget(prefix) {
    for (const level of this.pages.keys()) {
      if (level.startsWith(prefix)) this.pages.delete(level);
    }
  }

  /**
   * Merges the retained and the watched topics of a level.
   * @param {string} prefix
   */
  #level(prefix) {
    const page = this.pages.get(prefix), match = this.#match(prefix)?.toLowerCase() ?? "", limit = opened.get(prefix) ?? pageRows;
    /** @type {Map<string, Row>} */
    const byTopic = new Map(page?.items.map((item) => [item.topic, { ...item }]));
    for (const live of this.live.filter(({ topic }) => topic.startsWith(prefix))) {
      const [level = ""] = live.topic.slice(prefix.length).split("/"), topic = prefix + level;
      if (!level.toLowerCase().includes(match)) continue;
      const row = byTopic.get(topic) ?? { topic, below: 0 };
      byTopic.set(topic, live.topic === topic ? { ...row, live } : { ...row, liveBelow: (row.liveBelow ?? 0) + 1 });
    }
    const rows = [...byTopic.values()].sort((a, b) => (a.topic < b.topic ? -1 : 1));
    return { rows: rows.slice(0, limit), hasMore: !!page?.next || rows.length > limit, mayGrow: limit < mostRows };
  }

  /**
   * Makes a button that opens, extends or closes a level.
   * @param {string} label
   * @param {string} classes
   * @param {string} prefix
   * @param {number} rows 0 closes the level
   */
  #button(label, classes, prefix, rows) {
    return button(label, classes, async (event) => {
      const element = /** @type {Element} */ (event.currentTarget), list = element.closest(".tree"), row = element.closest("li");
      if (rows > 0) opened.set(prefix, rows);
      else opened.delete(prefix);
      try {
        if (rows > 0) await this.load(prefix);
        if (list) update(list, ...this.items(this.root));
        if (!element.isConnected) row?.querySelector(/** @type {"a"} */ ("button, a"))?.focus(); // the first further row
      } catch (error) {
        if (!this.route.signal.aborted) announce(errorText(error), "bad");
      }
    });
  }

  /**
   * @param {string} prefix
   * @returns {HTMLElement[]}
   */
  items(prefix) {
    const { rows, hasMore, mayGrow } = this.#level(prefix), items = rows.map((row) => this.#item(prefix, row));
    if (!hasMore) return items;
    return [...items, h("li", "more", mayGrow && this.#button("Show more", "", prefix, rows.length + pageRows),
      link(["topics"], { prefix, filter: this.route.query.filter }, "Search this level"))];
  }

  /**
   * @param {string} above the prefix of its level
   * @param {Row} row
   */
  #item(above, { topic, below, retained, live, liveBelow = 0 }) {
    const prefix = `${topic}/`, label = h("span", "clipped", levelName(topic.slice(above.length))), value = latest(retained, live);
    const isBranch = below + liveBelow > 0, isOpen = isBranch && opened.has(prefix);
    // The link names the watch that has the value.
    const { filter, prefix: watched } = this.route.query;
    const toValue = (/** @type {HTMLElement} */ content) => link(["topics", "retained"], { topic, filter, prefix: watched }, content);
    const control = isBranch ? set(this.#button("", "toggle", prefix, isOpen ? 0 : pageRows), { "aria-expanded": String(isOpen) }) : set(toValue(label), { class: "leaf" });
    if (isBranch) control.append(label);
    return h("li", "",
      h("div", "topic", control,
        isBranch && h("small", "", [below > 0 && `${count(below)} retained`, liveBelow > 0 && `${count(liveBelow)} live`].filter(Boolean).join(", ")),
        value && h("div", "value", isBranch ? toValue(preview(value)) : preview(value)),
        value && h("small", "age", value.isRetained && "retained, ", set(h("time", "", ago(value.time)), { datetime: value.time }))),
      h("ul", "", ...(isOpen ? this.items(prefix) : [])));
  }
}

const treeOf = perVisit((route) => new Tree(route));

/** @param {Route} route */
async function treeSection(route) {
  const tree = treeOf(route);
  const watched = await watch(route, { preview: previewBytes });
  tree.live = watched.items;
  await tree.load(tree.root);
  const items = tree.items(tree.root);
  const { match, prefix, filter } = route.query;
  const empty = match ? "Nothing on this level matches." : `This ${prefix ? "branch" : "page"} has no retained or watched message that you may see.`;
  return [
    gaps(watched),
    !!prefix && !!filter && h("p", "note", "This is only the branch ", name(prefix), ". ", link(["topics"], { filter }, "Show the whole filter")),
    items.length > 0 ? h("ul", "card tree", ...items) : h("p", "card note", empty),
    h("p", "note", "These are the retained messages, and the last ones that devices and bridges publish on ", name(watchedFilter(route)), " while you watch.",
      " The messages of NATS programs are not shown."),
  ];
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
      ["Last", "number optional", (row) => ago(row.latest)]),
    h("p", "note", "These messages had no stream and no subscriber, so look for a mistyped topic. This is a sample of the last day."),
  ];
}

/**
 * @param {Route} route
 * @param {boolean} isAdmin
 * @returns {Promise<View>}
 */
export async function topicsView(route, isAdmin) {
  const { prefix = "", match, filter } = route.query, topic = prefix.slice(0, -1);
  const tree = await treeSection(route).catch((error) => {
    if (!(error instanceof Refusal && error.status === 400)) throw error;
    return [h("p", "card alarm bad", errorText(error))]; // the form stays, so that the user can correct the filter
  });
  const untaken = isAdmin && !prefix && !match && !filter ? await untakenSection(route) : [];
  return {
    title: "Topics",
    content: [
      heading(prefix ? trail(route, topic) : [], prefix ? levelName(topic.split("/").at(-1) ?? "") : "Topics"),
      // Another filter may lie outside this branch.
      form("tools", (text) => go(["topics"], { prefix: text("filter") === (filter ?? "") ? prefix : "", filter: text("filter"), match: text("match").trim() }),
        field("Filter to watch", { name: "filter", type: "search", value: filter, placeholder: `${prefix}#` }),
        field("Name on this level", { name: "match", type: "search", value: match }), set(h("button", "", "Find"), { name: "find" })),
      ...tree,
      ...untaken,
    ],
  };
}
