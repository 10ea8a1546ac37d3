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

/**
 * Has the last response to a request that must not hold up the rest of a page.
 * @template T
 */
export class Background {
  /** @type {T | undefined} */
  value;
  #dueAt = 0;

  /**
   * @param {() => Promise<T | undefined>} load undefined keeps the last value
   * @param {number} interval in milliseconds
   * @param {() => void} [changed]
   */
  constructor(load, interval, changed) {
    this.load = load;
    this.interval = interval;
    this.changed = changed;
  }

  /** Makes the request if it is due, and returns the last value at once. */
  renew() {
    if (performance.now() >= this.#dueAt) {
      this.#dueAt = Infinity;
      void this.load().then((value) => {
        this.value = value ?? this.value;
        this.#dueAt = performance.now() + this.interval;
        this.changed?.();
      });
    }
    return this.value;
  }
}
