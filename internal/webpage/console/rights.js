// Predicts what the node would refuse, so that a view offers only the actions that can succeed. The node still decides.

/** @import { Route } from "./types.js" */

/**
 * Returns the filter for the subjects that both filters cover, if there are any.
 * @param {string} a
 * @param {string} b
 */
function overlap(a, b) {
  const left = a.split("."), right = b.split("."), both = [];
  for (const [i, own] of left.entries()) {
    const other = right[i];
    if (other === undefined) return undefined;
    if (own === ">" || other === ">") return [...both, ...(own === ">" ? right : left).slice(i)].join(".");
    if (own !== other && own !== "*" && other !== "*") return undefined;
    both.push(own === "*" ? other : own);
  }
  return left.length === right.length ? both.join(".") : undefined;
}

/**
 * Reports whether the user may publish to at least one subject of a filter.
 * @param {Pick<Route, "caller">} route
 * @param {string} filter
 */
export function mayPublish({ caller }, filter) {
  const { allow = [">"], deny = [] } = caller?.publish ?? {};
  return allow.map((allowed) => overlap(allowed, filter)).some((part) => part && !deny.some((denied) => overlap(denied, part) === part));
}
