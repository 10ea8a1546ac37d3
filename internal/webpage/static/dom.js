// Builds and updates elements. Every string becomes a text node, so a name can never be markup.

import { splitCommands } from "./format.js";

/** @import { Tone } from "./types.js" */
/** @typedef {Node | string | false | undefined} Child false and undefined are left out */

/** @param {Child[]} children */
const present = (children) => children.filter((child) => child !== false && child !== undefined);

/**
 * Creates an HTML element.
 * @param {string} tag
 * @param {string} classes
 * @param {Child[]} children
 */
export function h(tag, classes, ...children) {
  const element = document.createElement(tag);
  if (classes) element.className = classes;
  element.append(...present(children));
  return element;
}

/**
 * Creates an SVG element.
 * @param {string} tag
 * @param {Record<string, string | number>} attributes
 * @param {Child[]} children
 */
export function svg(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, String(value));
  element.append(...present(children));
  return element;
}

/**
 * Returns an element of index.html.
 * @param {string} selector
 */
export function find(selector) {
  const element = document.querySelector(selector);
  if (!element) throw new Error(`the page has no ${selector}`);
  return element;
}

/**
 * Shows a user's name. Its writing direction does not affect the text around it.
 * @param {string} text
 */
export const name = (text) => h("bdi", "", text);

/**
 * Shows a sentence of the node, with its `commands` as code that one click selects.
 * @param {string} text
 * @returns {Child[]}
 */
export const prose = (text) => splitCommands(text).map((part) => (part.isCommand ? h("code", "", part.text) : part.text));

/**
 * Shows one term of a description list.
 * @param {string} term
 * @param {Child[]} value
 */
export const fact = (term, ...value) => h("div", "", h("dt", "", term), h("dd", "", ...value));

/**
 * Shows a fraction as a bar.
 * @param {number} fraction from 0 to 1
 * @param {Tone} tone
 */
export function bar(fraction, tone) {
  const filled = h("span", "");
  filled.style.width = `${(100 * Math.min(1, fraction)).toFixed(1)}%`;
  return h("span", `bar ${tone}`, filled);
}

/** @type {WeakSet<Node>} */
const owned = new WeakSet();

/**
 * Marks an element that its owner keeps and changes. The update of its parent inserts the element itself, and never changes it.
 * @template {Element} E
 * @param {E} element
 */
export function own(element) {
  owned.add(element);
  return element;
}

/**
 * Gives parent these children. It changes only the nodes that differ, so a selection, the focus and typed text survive.
 * A kept element takes over the handlers onclick, onchange and onsubmit. These find their element as the event's currentTarget.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function update(parent, ...children) {
  const wanted = present(children).map((child) => (typeof child === "string" ? new Text(child) : child));
  for (const [i, next] of wanted.entries()) {
    const old = parent.childNodes[i];
    if (!old) {
      parent.append(next);
    } else if (old === next) {
      continue;
    } else if (owned.has(old) || owned.has(next)) {
      old.replaceWith(next);
    } else if (old instanceof Element && next instanceof Element && old.tagName === next.tagName) {
      copyAttributes(old, next);
      copyBehaviour(old, next);
      update(old, ...next.childNodes);
    } else if (!old.isEqualNode(next)) {
      old.replaceWith(next);
    }
  }
  while (parent.childNodes.length > wanted.length) parent.lastChild?.remove();
}

/**
 * @param {Element} to
 * @param {Element} from
 */
function copyAttributes(to, from) {
  for (const key of to.getAttributeNames()) {
    if (!from.hasAttribute(key)) to.removeAttribute(key);
  }
  for (const { name: key, value } of from.attributes) {
    if (to.getAttribute(key) === value) continue;
    if (key === "style" && to instanceof HTMLElement) {
      to.style.cssText = value; // the Content-Security-Policy forbids setting the attribute
    } else {
      to.setAttribute(key, value);
    }
  }
}

/**
 * @param {Element} to
 * @param {Element} from
 */
function copyBehaviour(to, from) {
  if (to instanceof HTMLElement && from instanceof HTMLElement) Object.assign(to, { onclick: from.onclick, onchange: from.onchange, onsubmit: from.onsubmit });
  if (to instanceof HTMLInputElement && from instanceof HTMLInputElement) Object.assign(to, { checked: from.checked, indeterminate: from.indeterminate });
}
