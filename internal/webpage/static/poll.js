// Fetches the data of a page.

/** In milliseconds. */
const requestTimeout = 4000;

/**
 * Returns the server's response, or undefined if there is none.
 * @param {string} path
 * @returns {Promise<unknown>}
 */
export async function get(path) {
  try {
    const response = await fetch(path, { signal: AbortSignal.timeout(requestTimeout) });
    return response.ok ? await response.json() : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Calls refresh for ever, with a pause after each call, so that requests never pile up.
 * @param {() => Promise<void>} refresh
 * @param {number} interval
 */
export function poll(refresh, interval) {
  refresh().finally(() => setTimeout(poll, interval, refresh, interval));
}
