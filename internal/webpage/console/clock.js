// The node's clock. Its times are compared only with that, because the browser's clock may be wrong.

/** A response's date has whole seconds, and is older by the time of its transfer. */
const toleranceMs = 2000;

/** The node's time minus performance.now(). It is never too high, so that the ages only grow. @type {number | undefined} */
let offsetMs;

/** @param {Response} response */
export function readClock(response) {
  const least = Date.parse(response.headers.get("Date") ?? "") - performance.now();
  if (Number.isNaN(least)) return;
  if (offsetMs === undefined || least > offsetMs || least < offsetMs - toleranceMs) offsetMs = least;
}

/**
 * The result is negative for the past.
 * @param {string} time
 */
export const secondsUntil = (time) => (Date.parse(time) - (offsetMs === undefined ? Date.now() : offsetMs + performance.now())) / 1000;
