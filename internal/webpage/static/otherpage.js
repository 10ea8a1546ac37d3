// Links the status page and the console to each other.

import { h } from "./dom.js";

/** @param {string} host */
const isLoopback = (host) => /^(localhost$|127\.|\[::1\]$)/.test(host);

/** @param {string} address */
const split = (address) => ({ host: address.slice(0, address.lastIndexOf(":")), port: address.slice(address.lastIndexOf(":") + 1) });

/**
 * Returns the URL of the node's other listener, or undefined if the browser may not reach it there.
 * @param {Pick<URL, "hostname" | "port" | "protocol" | "pathname">} here the address of this page
 * @param {string | undefined} own the HOST:PORT on which the node serves this page
 * @param {string | undefined} other
 * @param {boolean} hasTLS
 */
export function otherURL(here, own, other, hasTLS) {
  const port = here.port || (here.protocol === "https:" ? "443" : "80");
  if (!own || !other || split(own).port !== port || here.pathname !== "/") return undefined; // a proxy or a mapped port lies between
  const far = split(other), host = ["[::]", "0.0.0.0"].includes(far.host) ? here.hostname : far.host;
  return isLoopback(here.hostname) || !isLoopback(host) ? `${hasTLS ? "https" : "http"}://${host}:${far.port}/` : undefined;
}

/**
 * @param {string} label
 * @param {string | undefined} own
 * @param {string | undefined} other
 * @param {boolean} hasTLS
 */
export function otherPageLink(label, own, other, hasTLS = false) {
  const href = otherURL(location, own, other, hasTLS);
  return !!href && Object.assign(h("a", "", label), { href });
}
