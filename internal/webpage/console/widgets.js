// The parts of which views are made.

import { fact, h, name } from "../static/dom.js";
import { duration, sentence } from "../static/format.js";
import { secondsUntil } from "./clock.js";
import { go, link } from "./links.js";

/** @import { Child } from "../static/dom.js" */
/** @import { Page, Params, Route } from "./types.js" */

/**
 * Sets attributes. Those with the value false are left out.
 * @param {HTMLElement} element
 * @param {Record<string, string | boolean | undefined>} attributes
 */
export function set(element, attributes) {
  for (const [key, value] of Object.entries(attributes)) {
    if (value) element.setAttribute(key, value === true ? "" : value);
  }
  return element;
}

/**
 * @param {string} label
 * @param {string} classes
 * @param {(event: Event) => unknown} press
 */
export function button(label, classes, press) {
  const element = set(h("button", classes, label), { type: "button" });
  element.onclick = press;
  return element;
}

/**
 * @param {string} label
 * @param {Record<string, string | boolean | undefined>} attributes
 */
export const field = (label, attributes) =>
  h("label", "", h("small", "", label), set(h("input", ""), { autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes }));

/**
 * Makes a form that passes on its fields instead of loading a page.
 * @param {string} classes
 * @param {(text: (field: string) => string, data: FormData) => unknown} submit
 * @param {Child[]} children
 */
export function form(classes, submit, ...children) {
  const element = h("form", classes, ...children);
  element.onsubmit = (event) => {
    event.preventDefault();
    const data = new FormData(/** @type {HTMLFormElement} */ (event.currentTarget), event.submitter);
    submit((key) => String(data.get(key) ?? ""), data);
  };
  return element;
}

/**
 * Lets the user look for a part of a name.
 * @param {Route} route
 * @param {string} label
 */
export const search = (route, label) =>
  form("tools", (text) => go(route.names, { state: route.query.state, match: text("match").trim() }),
    field(label, { name: "match", type: "search", value: route.query.match }), set(h("button", "", "Find"), { name: "find" }));

/**
 * @param {HTMLElement[]} trail the links to the views above
 * @param {Child} title
 * @param {Child[]} actions
 */
export const heading = (trail, title, ...actions) =>
  h("div", "top",
    h("div", "", trail.length > 0 && set(h("nav", "trail", ...trail), { "aria-label": "Breadcrumb" }), set(h("h1", "", title), { tabindex: "-1" })),
    h("div", "actions", ...actions));

/**
 * Marks the link to the present view.
 * @param {HTMLElement} element
 * @param {boolean} current
 */
export const tab = (element, current) => set(element, { "aria-current": current && "page" });

/** @param {([string, Child] | false)[]} pairs */
export const figures = (...pairs) => h("dl", "card numbers", ...pairs.map((pair) => pair && fact(...pair)));

/**
 * @template T
 * @typedef {[title: Child, classes: string, cell: (item: T) => Child]} Column
 */

/**
 * @template T
 * @param {T[]} items
 * @param {string} empty the text without items
 * @param {(Column<T> | false)[]} wanted
 */
export function table(items, empty, ...wanted) {
  if (items.length === 0) return h("p", "card note", empty);
  const columns = wanted.filter((column) => column !== false);
  return h("div", "card rows", h("table", "",
    h("thead", "", h("tr", "", ...columns.map(([title, classes]) => set(h("th", classes, title), { scope: "col" })))),
    h("tbody", "", ...items.map((item) => h("tr", "", ...columns.map(([, classes, cell]) => h("td", classes, cell(item))))))));
}

/**
 * Links to the first and the next page of a list.
 * @param {Route} route
 * @param {Page<unknown>} page
 * @param {string} cursor the parameter that takes page.next
 */
export function pager(route, page, cursor = "offset") {
  const at = (/** @type {Params[string]} */ value, /** @type {string} */ label) => link(route.names, { ...route.query, [cursor]: value }, label);
  return h("p", "pager", !!route.query[cursor] && at(null, "First page"), !!page.next && at(page.next, "Next page"));
}

/**
 * Returns a time in the user's zone, as a datetime-local field wants it.
 * @param {string} time
 */
export function localTime(time) {
  const date = new Date(time);
  return Number.isNaN(date.getTime()) ? "" : new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

/** @param {string} time */
export const when = (time) => set(h("time", "", localTime(time).replace("T", " ")), { datetime: time, title: time });

/** @param {string | undefined} time */
export const ago = (time) => (time ? `${duration(Math.max(0, -secondsUntil(time)))} ago` : "never");

/**
 * @param {string} tone
 * @param {string} text
 */
export const badge = (tone, text) => h("span", `badge ${tone}`, text);

/**
 * Shows a name with a smaller line below it.
 * @param {Child} first
 * @param {string | undefined} second
 */
export const twoLines = (first, second) => h("div", "", first, !!second && h("small", "clipped", name(second)));

/**
 * Adds a line for a phone, which has no space for the optional columns.
 * @param {Child} first
 * @param {Child[]} second
 */
export const withPhoneLine = (first, ...second) => h("div", "", first, h("small", "on-phone", ...second));

/** @param {unknown} error */
export const errorText = (error) => sentence(error instanceof Error ? error.message : String(error));
