// The keys of a bucket, and one key with its history.

import { h, name, update } from "../static/dom.js";
import { bytes } from "../static/format.js";
import { Refusal, get, idempotencyKey, json, read, send } from "./api.js";
import { compose, confirm } from "./dialogs.js";
import { address, go, link } from "./links.js";
import { asText, payloadSection, preview, render } from "./payload.js";
import { mayPublish } from "./rights.js";
import { badge, button, errorText, field, heading, pager, search, table, when, withPhoneLine } from "./widgets.js";

/** @import { Ack, Page, Revision, Route, View } from "./types.js" */

/** @param {Revision} revision */
const value = (revision) => (revision.deleted ? badge("plain", "deleted") : preview(revision));

/**
 * Asks for a value, and stores it unless somebody else has changed the key meanwhile.
 * @param {Route} route
 * @param {string} bucket
 * @param {string} key "" asks for the key too
 * @param {Value} [old] none if the key has no value
 */
function put(route, bucket, key, old) {
  const fields = [field("Key", { name: "key", value: key, required: true, readonly: key !== "" })];
  /** The values that the user has been shown, which a put may replace. */
  const seen = new Map([[key, old]]);
  compose(old ? "Change the value" : "Put a key", fields, (old && asText(old.data)) ?? "", (text, body) => {
    const chosen = text("key").trim(), names = ["kv", bucket, chosen], conflict = h("div", "");
    let attempt = idempotencyKey();
    /** @param {unknown} error */
    const showConflict = async (error) => {
      if (!(error instanceof Refusal && error.status === 412)) throw error;
      const present = await getValue(route, names).catch(() => explainConflict(error));
      seen.set(chosen, present);
      attempt = idempotencyKey();
      update(conflict, present && h("p", "", "Its present value:"), present && render(present.data).element);
      throw new Error(`the key has ${present ? "another" : "no"} value now; press Put again to store yours anyway, or Cancel to edit it`);
    };
    confirm({
      question: "Put this value?", action: "Put", after: () => go(["buckets", bucket, chosen]),
      details: [h("p", "", `${bytes(body.length)} as `, h("b", "", name(chosen)), " in ", name(bucket)), render(body).element, conflict],
      async run() {
        const tag = seen.get(chosen)?.tag, headers = { "Idempotency-Key": attempt, [tag ? "If-Match" : "If-None-Match"]: tag ?? "*" };
        /** @type {Ack} */
        const ack = await json(await send(address(names), { method: "PUT", body, headers }).catch(showConflict));
        return `Stored as revision ${ack.seq}.`;
      },
    });
  });
}

/**
 * @param {string} bucket
 * @param {string} key
 * @param {Value} old
 */
function remove(bucket, key, old) {
  const headers = { "Idempotency-Key": idempotencyKey(), "If-Match": old.tag };
  confirm({
    question: "Delete this key?", action: "Delete", destroys: true, after: () => go(["buckets", bucket]),
    details: [h("p", "", h("b", "", name(key)), " in ", name(bucket))],
    run: () => send(address(["kv", bucket, key]), { method: "DELETE", headers }).then(() => "Deleted.", explainConflict),
  });
}

/**
 * @param {unknown} error
 * @returns {never}
 */
function explainConflict(error) {
  if (error instanceof Refusal && error.status === 412) error.message = "the key has another value now; cancel to see it";
  throw error;
}

/**
 * @param {Route} route
 * @param {string} bucket
 * @returns {Promise<View>}
 */
export async function bucketView(route, bucket) {
  /** @type {Page<Revision>} */
  const page = await get(route, ["kv", bucket], { match: route.query.match, offset: route.query.offset });
  return {
    title: bucket,
    content: [
      heading([link(["buckets"], {}, "Buckets")], name(bucket),
        link(["streams", `KV_${bucket}`, "configuration"], {}, "Configuration"),
        mayPublish(route, `$KV.${bucket}.>`) && button("Put a key…", "", () => put(route, bucket, ""))),
      search(route, "Key"),
      table(page.items, page.next ? "Nothing matches in this part of the keys. Try the next page." : "No key.",
        ["Key", "half", ({ key, time }) => withPhoneLine(link(["buckets", bucket, key], {}, h("bdi", "clipped", key)), when(time))],
        ["Value", "half", value],
        ["Revision", "number optional", ({ revision }) => String(revision)],
        ["Time", "number optional muted", ({ time }) => when(time)]),
      pager(route, page),
    ],
  };
}

/** @typedef {{data: Uint8Array<ArrayBuffer>, tag: string}} Value */

/**
 * Gets a revision of a key, by default the latest. It returns nothing if that has no value.
 * @param {Route} route
 * @param {string[]} names
 * @param {string} [revision]
 * @returns {Promise<Value | undefined>}
 */
async function getValue(route, names, revision) {
  try {
    const response = await read(route, names, { revision });
    return { data: new Uint8Array(await response.arrayBuffer()), tag: response.headers.get("ETag")?.replace("W/", "") ?? "" }; // a proxy may add W/
  } catch (error) {
    if (error instanceof Refusal && error.status === 404) return undefined;
    throw error;
  }
}

/**
 * @param {Route} route
 * @param {string} bucket
 * @param {string} key
 * @returns {Promise<View>}
 */
export async function keyView(route, bucket, key) {
  const shown = await getValue(route, ["kv", bucket, key], route.query.revision), isLatest = !route.query.revision;
  const mayChange = isLatest && mayPublish(route, `$KV.${bucket}.${key}`);
  const history = await get(route, ["history", bucket, key]).then(
    (/** @type {Page<Revision>} */ { items }) => table(items, "",
      ["Revision", "", ({ revision }) => link(route.names, { revision: revision === items[0]?.revision ? null : revision }, String(revision))],
      ["Time", "muted", ({ time }) => when(time)],
      ["Value", "wide", value],
      ["Size", "number optional muted", ({ size }) => bytes(size)]),
    (error) => h("p", "card note", errorText(error)));
  return {
    title: `${key} in ${bucket}`,
    content: [
      heading([link(["buckets"], {}, "Buckets"), link(["buckets", bucket], {}, name(bucket))], name(key),
        mayChange && button("Put…", "", () => put(route, bucket, key, shown)),
        mayChange && shown && button("Delete…", "", () => remove(bucket, key, shown))),
      ...(shown
        ? payloadSection(route, `${isLatest ? "Value" : "Older value"}, revision ${shown.tag.replace(/"|-.*/g, "")}`, shown.data, `${key}.bin`)
        : [h("p", "card note", "The key has no value.")]),
      h("h2", "", "History"),
      history,
    ],
  };
}
