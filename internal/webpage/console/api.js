// Requests to the node. The tab keeps the login until it is closed, and sends it with each request. There is no cookie.

import { readClock } from "./clock.js";
import { address } from "./links.js";
import { perVisit } from "./visit.js";

/** @import { Params, Route, Seq } from "./types.js" */

const loginKey = "holdfast-login";

/** A response with an error, or none at all. */
export class Refusal extends Error {
  /**
   * @param {number} status 0 without a response
   * @param {{error: string, done?: Seq[]}} body
   */
  constructor(status, body) {
    super(body.error);
    this.status = status;
    /** The dead letters that were handled before the error. */
    this.done = body.done ?? [];
    /** The same request may succeed soon. */
    this.passes = status === 0 || status === 429 || status >= 502;
  }
}

/**
 * @param {string} user
 * @param {string} password
 */
export function keepLogin(user, password) {
  sessionStorage.setItem(loginKey, btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`))));
}

export const forgetLogin = () => sessionStorage.removeItem(loginKey);

export const hasLogin = () => sessionStorage.getItem(loginKey) !== null;

/**
 * Makes a request, and throws a Refusal unless it succeeds.
 * @param {string} target below /v1/
 * @param {RequestInit} options
 */
export async function send(target, options) {
  const headers = new Headers(options.headers), login = sessionStorage.getItem(loginKey);
  if (login) headers.set("Authorization", `Basic ${login}`);
  // With "omit", the browser neither asks for a password itself nor remembers one.
  const response = await fetch(`v1/${target}`, { ...options, headers, credentials: "omit" }).catch(() => {
    throw new Refusal(0, { error: options.method ? "the node did not respond, so the outcome is unknown" : "the node does not respond" });
  });
  readClock(response);
  if (response.ok) return response;
  throw new Refusal(response.status, await response.json().catch(() => ({ error: `the node responds with status ${response.status}` })));
}

/**
 * Reads a JSON response. An integer that a number would round stays a string.
 * @param {Response} response
 * @returns {Promise<any>}
 */
export async function json(response) {
  /** @type {(key: string, value: unknown, context?: {source?: string}) => unknown} */
  const keepDigits = (_, value, context) => (Number.isInteger(value) && !Number.isSafeInteger(value) ? (context?.source ?? value) : value);
  return JSON.parse(await response.text(), keepDigits);
}

/** By their targets. */
const forbidden = perVisit(() => /** @type {Map<string, Refusal>} */ (new Map()));

/**
 * Gets the data of a view. It makes a forbidden request only once in a visit, because the node logs each.
 * @param {Route} route
 * @param {Seq[]} names
 * @param {Params} params
 */
export async function read(route, names, params = {}) {
  const target = address(names, params), refusal = forbidden(route).get(target);
  if (refusal) throw refusal;
  return send(target, { signal: route.signal }).catch((error) => {
    if (error.status === 403) forbidden(route).set(target, error);
    throw error;
  });
}

/**
 * Is read for JSON.
 * @param {Route} route
 * @param {Seq[]} names
 * @param {Params} params
 */
export const get = async (route, names, params = {}) => json(await read(route, names, params));

/** Returns a key with which the node recognises a repeated write. */
export const idempotencyKey = () => `console-${crypto.getRandomValues(new BigUint64Array(2)).join("-")}`;
