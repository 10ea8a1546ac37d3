// The last values that devices and bridges publish. The members note them only while a page keeps asking.

import { h } from "../static/dom.js";
import { get } from "./api.js";
import { perVisit } from "./visit.js";

/** @import { LastValue, Params, Retained, Route, Watched } from "./types.js" */

/**
 * Returns the filter that a view watches. Without one from the user, it is the branch that the view shows.
 * @param {Route} route
 */
export const watchedFilter = ({ query }) => query.filter ?? `${query.prefix ?? ""}#`;

const watchOf = perVisit(() => ({ hasBegun: false, restartedAt: -Infinity }));

/** How long the page says that its watch has begun again. */
const restartNoticeMs = 60_000;

/**
 * @param {Route} route
 * @param {Params} params
 * @returns {Promise<Watched & {wasInterrupted: boolean}>}
 */
export async function watch(route, params) {
  /** @type {Watched} */
  const watched = await get(route, ["topics", "live"], { filter: watchedFilter(route), ...params }), state = watchOf(route);
  if (watched.began && state.hasBegun) state.restartedAt = performance.now();
  state.hasBegun = true;
  return { ...watched, wasInterrupted: performance.now() - state.restartedAt < restartNoticeMs };
}

/**
 * Says which values a watch lacks.
 * @param {Awaited<ReturnType<typeof watch>>} watched
 */
export function gaps({ full, missing, busy, wasInterrupted }) {
  const lacking = "so only the retained messages of the devices there are shown.";
  const texts = [
    full && "More topics are being published than this page can follow. Watch a narrower filter to see the others.",
    missing && `There is no response from ${missing.join(" and ")}, ${lacking}`,
    busy && `Other users watch too many filters at ${busy.join(" and ")}, ${lacking}`,
    wasInterrupted && "This watch has begun again, so earlier values are missing. It ends when your user watches a fifth filter, when this tab is hidden for a minute, or when a member restarts.",
  ];
  return h("div", "", ...texts.map((text) => !!text && h("p", "card alarm warn", text)));
}

/**
 * Returns the later message of a topic, and whether new subscribers get it.
 * @param {Retained | undefined} retained
 * @param {LastValue | undefined} live
 */
export function latest(retained, live) {
  if (live && !(retained && Date.parse(retained.time) > Date.parse(live.time))) return { ...live, isRetained: live.retain && live.size > 0 && !!retained };
  return retained && { ...retained, isRetained: true };
}
