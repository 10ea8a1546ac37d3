// Every view has an address after the #, so that its link can be shared.

import { h } from "../static/dom.js";

/** @import { Child } from "../static/dom.js" */
/** @import { Params, Route, Seq } from "./types.js" */

/**
 * Joins the names of a path and a query.
 * @param {Seq[]} names
 * @param {Params} params
 */
export function address(names, params = {}) {
  const given = Object.entries(params).flatMap(([key, values]) => [values].flat().map((value) => [key, value])).filter(([, value]) => value || value === 0);
  const query = new URLSearchParams(given.map(([key, value]) => [String(key), String(value)])).toString();
  return names.map(encodeURIComponent).join("/") + (query && `?${query}`);
}

/**
 * @param {AbortSignal} signal
 * @returns {Route}
 */
export function currentRoute(signal) {
  const [, path, query] = /^#?\/?([^?]*)\??(.*)$/.exec(location.hash) ?? [];
  const decoded = (/** @type {string} */ part) => {
    try {
      return decodeURIComponent(part);
    } catch {
      return part; // somebody has typed a bare %
    }
  };
  return { names: (path ?? "").split("/").map(decoded), query: Object.fromEntries(new URLSearchParams(query)), signal };
}

/**
 * @param {Seq[]} names
 * @param {Params} params
 * @param {Child[]} children
 */
export function link(names, params, ...children) {
  const element = h("a", "", ...children);
  element.setAttribute("href", `#/${address(names, params)}`);
  return element;
}

/** Loads the present view again. */
export const reload = () => void dispatchEvent(new Event("hashchange"));

/**
 * Shows a view, with fresh data even if it is the present one.
 * @param {Seq[]} names
 * @param {Params} params
 */
export function go(names, params = {}) {
  const hash = `#/${address(names, params)}`;
  if (hash === location.hash) reload();
  location.hash = hash;
}
