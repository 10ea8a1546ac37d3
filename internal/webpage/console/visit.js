// What a view keeps from one renewal to the next, until the user goes elsewhere.

/** @import { Route } from "./types.js" */

/**
 * Returns a function that gives each visit its own state.
 * @template T
 * @param {(route: Route) => T} create
 * @returns {(route: Route) => T}
 */
export function perVisit(create) {
  /** @type {WeakMap<Route, T>} */
  const states = new WeakMap();
  return (route) => {
    if (!states.has(route)) states.set(route, create(route));
    return /** @type {T} */ (states.get(route));
  };
}
