// Shows payloads as text, as formatted JSON or as hex. No payload ever becomes markup.

import { h } from "../static/dom.js";
import { bytes } from "../static/format.js";
import { exactDuration } from "./durations.js";
import { link } from "./links.js";
import { button, set, tab } from "./widgets.js";

/** @import { Child } from "../static/dom.js" */
/** @import { Route } from "./types.js" */

// More would make the page slow.
const mostText = 256 * 1024, mostHex = 16 * 1024, deepestIndent = 32;

/** @param {string} base64 */
export const decode = (base64) => Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));

/**
 * Returns data as text, or undefined if it is binary.
 * @param {Uint8Array} data
 * @param {boolean} cut The data may end within a character.
 */
export function asText(data, cut = false) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(data, { stream: cut });
    return /[^\P{Cc}\t\n\r]/u.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

/** @param {Uint8Array} data */
const hex = (data) => Array.from(data, (byte) => byte.toString(16).padStart(2, "0")).join(" ");

/** @param {Uint8Array} data */
function hexLines(data) {
  const width = innerWidth < 720 ? 8 : 16, lines = [];
  for (let at = 0; at < data.length; at += width) {
    const line = data.subarray(at, at + width);
    const letters = Array.from(line, (byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : ".")).join("");
    lines.push(`${at.toString(16).padStart(4, "0")}  ${hex(line).padEnd(3 * width)} ${letters}`);
  }
  return lines.join("\n");
}

/**
 * Indents and colours JSON, or returns undefined for other text. It moves only blanks, so large numbers and repeated keys
 * stay as they are.
 * @param {string} text
 */
function formatJSON(text) {
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  const formatted = new DocumentFragment();
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(depth, deepestIndent))}`;
  for (const [token, string, colon] of text.matchAll(/("(?:[^"\\]|\\.)*")(\s*:)?|\{\s*\}|\[\s*\]|[{}[\],]|[^\s{}[\],]+/gs)) {
    if (string) {
      formatted.append(h("span", colon ? "key" : "string", string), colon ? ": " : "");
    } else if (token === "{" || token === "[") {
      depth++;
      formatted.append(token + newLine());
    } else if (token === "}" || token === "]") {
      depth--;
      formatted.append(newLine() + token);
    } else {
      formatted.append(token === "," ? token + newLine() : h("span", "literal", token));
    }
  }
  return formatted;
}

/** The fields of streams and consumers that JetStream gives in nanoseconds. */
const durationFields = new Set([
  "ack_wait", "backoff", "idle_heartbeat", "inactive_threshold", "max_expires", "priority_timeout", "max_age", "duplicate_window", "subject_delete_marker_ttl",
]);

/**
 * Shows the configuration of a stream or a consumer as JSON, with its durations in words.
 * @param {object} config
 */
export function configCard(config) {
  /** @type {(value: unknown) => unknown} */
  const inWords = (value) => (Array.isArray(value) ? value.map(inWords) : Number(value) > 0 ? exactDuration(BigInt(String(value))) : value);
  /** @type {(this: unknown, key: string, value: unknown) => unknown} */
  const replacer = function (key, value) {
    return durationFields.has(key) && this !== Reflect.get(config, "metadata") ? inWords(value) : value;
  };
  return h("pre", "card", formatJSON(JSON.stringify(config, replacer)));
}

/**
 * Shows the beginning of a payload on one line.
 * @param {{data: string, size: number}} stored
 */
export function preview(stored) {
  const data = decode(stored.data), text = asText(data, data.length < stored.size);
  return h("bdi", `preview clipped${text === undefined ? " muted" : ""}`, text ?? hex(data.subarray(0, 48)));
}

/**
 * Shows a payload in the given format, or else in the first that fits.
 * @param {Uint8Array} data
 * @param {string} [format] JSON, text or hex
 * @param {boolean} isPart The data is only the beginning of a payload.
 * @returns {{element: HTMLElement, format: string, formats: string[]}}
 */
export function render(data, format, isPart = false) {
  const cut = isPart || data.length > mostText, text = asText(data.subarray(0, mostText), cut);
  const formatted = text === undefined || cut ? undefined : formatJSON(text);
  const formats = [formatted && "JSON", text !== undefined && "text", "hex"].filter((each) => typeof each === "string");
  const chosen = formats.find((each) => each === format) ?? formats[0] ?? "hex", most = chosen === "hex" ? mostHex : mostText;
  const content = { JSON: formatted, text }[chosen] ?? hexLines(data.subarray(0, most));
  const element = h("pre", `card ${chosen === "hex" ? "hex" : ""}`, content,
    data.length === 0 && h("i", "muted", "empty"), data.length > most && h("i", "muted", `\n… only the first ${bytes(most)} are shown`));
  return { element, format: chosen, formats };
}

/**
 * Shows a payload, with a choice of formats and a download.
 * @param {Route} route
 * @param {string} title
 * @param {Uint8Array<ArrayBuffer>} data
 * @param {string} fileName
 * @param {boolean} isPart as for render
 * @returns {Child[]}
 */
export function payloadSection(route, title, data, fileName, isPart = false) {
  const { element, format, formats } = render(data, route.query.as, isPart);
  const choices = formats.map((as) => tab(link(route.names, { ...route.query, as }, as), as === format));
  const download = button("Download", "", () => save(data, fileName));
  return [
    h("div", "section", h("h2", "", title), set(h("nav", "choices", ...choices), { "aria-label": "Format" }), download),
    element,
  ];
}

/**
 * Saves data as a file. Its type keeps the browser from rendering it.
 * @param {BlobPart} data
 * @param {string} fileName
 */
export function save(data, fileName) {
  const url = URL.createObjectURL(new Blob([data], { type: "application/octet-stream" }));
  set(h("a", ""), { href: url, download: fileName || "download" }).click();
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}
