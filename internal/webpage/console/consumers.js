// The consumers of a stream, and one consumer with its position, findings and blocked keys.

import { h, name, prose } from "../static/dom.js";
import { count, exact, plural, sentence } from "../static/format.js";
import { remedy } from "../static/remedies.js";
import { get } from "./api.js";
import { link } from "./links.js";
import { configCard } from "./payload.js";
import { clearButton, pauseButton, remedyButtons, unackedList } from "./unstick.js";
import { ago, badge, figures, heading, pager, search, table, twoLines } from "./widgets.js";

/** @import { Child } from "../static/dom.js" */
/** @import { Consumer, Finding, Page, Route, Seq, Stream, View } from "./types.js" */

/** The kinds of findings that stay until their counts are cleared. */
const countedKinds = ["lost_messages", "refused_messages", "mqtt_lost_messages"];

/**
 * Returns one card for each consumer or stream that has findings, and one for each other finding.
 * @param {Finding[]} findings
 * @param {{linked?: boolean, mayAct?: boolean}} options With linked, a card leads to its consumer.
 */
export function findingCards(findings, { linked = false, mayAct = false }) {
  /** @type {Map<string | Finding, Finding[]>} */
  const groups = new Map();
  for (const finding of findings) {
    const key = finding.stream ? JSON.stringify([finding.account, finding.stream, finding.consumer]) : finding;
    groups.set(key, [...groups.get(key) ?? [], finding]);
  }
  return [...groups.values()].map((group) => {
    const { stream = "", consumer = "", removed } = /** @type {Finding} */ (group[0]);
    const isKnown = !!stream && !consumer.includes("."); // NATS Streaming's subscriptions have a dot
    const began = group.map(({ since }) => since).sort()[0];
    const counted = group.filter(({ kind }) => countedKinds.includes(kind));
    const buttons = mayAct && isKnown ? remedyButtons(group, stream, consumer) : [];
    return h("section", `card alarm ${counted.length > 0 ? "bad" : "warn"}`,
      ...group.flatMap((finding) => [h("h3", "", ...prose(sentence(finding.cause))), ...remedy(finding)]),
      h("small", "", `Began ${ago(began)}. `, linked && isKnown && !!consumer && !removed && link(["streams", stream, "consumers", consumer], {}, "Open the consumer"),
        linked && group.some(({ kind }) => kind === "silent_subjects") && link(["streams", stream, "silent"], {}, "List the silent subjects")),
      buttons.length > 0 && h("div", "actions", ...buttons));
  });
}

/** @param {Consumer} consumer */
function state({ findings, losses = [], paused, num_pending, num_ack_pending }) {
  if (findings.length > 0) return badge("warn", plural(findings.length, "finding"));
  const activity = paused ? "paused" : num_pending + num_ack_pending > 0 ? "has work" : "up to date";
  const undone = losses.reduce((sum, { messages }) => sum + messages, 0);
  if (undone > 0) return badge("info", `${activity}, ${count(undone)} ${losses.every(({ cause }) => cause === "term") ? "terminated" : "not processed"}`);
  return badge(paused ? "plain" : activity === "has work" ? "info" : "good", activity);
}

/**
 * @param {Consumer} c
 * @param {boolean} mayAct
 * @returns {Child[]}
 */
const lossList = (c, mayAct) => !c.losses ? [] : [
  h("h2", "", "Messages that were not processed"),
  table(c.losses, "",
    ["Cause", "wide", ({ cause, intended }) => (cause === "term" ? "terminated by a worker" : cause) + (intended ? " (intended)" : "")],
    ["Messages", "number", ({ messages }) => exact(messages)],
    ["Sequences", "number optional", ({ sequences }) => sequences.map(({ first, last }) => (first === last ? first : `${first}–${last}`)).join(", ")],
    ["Last", "number optional", ({ latest }) => ago(latest)]),
  mayAct && h("div", "actions", clearButton(c.stream_name, c.name)),
];

/** @param {Consumer} consumer */
const filterOf = ({ config }) => config.filter_subject ?? config.filter_subjects?.join(", ");

/**
 * @param {Route} route
 * @param {Stream} stream
 * @returns {Promise<Child[]>}
 */
export async function consumersTab(route, { config }) {
  /** @type {Page<Consumer>} */
  const page = await get(route, ["streams", config.name, "consumers"], { match: route.query.match, offset: route.query.offset });
  return [
    search(route, "Name"),
    table(page.items, "There is no such consumer that you may see.",
      ["Name", "wide", (c) => twoLines(link(["streams", config.name, "consumers", c.name], {}, name(c.name)), c.config.description ?? filterOf(c))],
      ["State", "", state],
      ["Waiting", "number", (c) => count(c.num_pending)],
      ["Unacknowledged", "number optional", (c) => count(c.num_ack_pending)],
      ["Last delivery", "number optional", (c) => ago(c.delivered.last_active)]),
    pager(route, page),
  ];
}

/**
 * @param {string} stream
 * @param {NonNullable<Consumer["blocked_keys"]>} blocked
 */
const blockedKeys = (stream, blocked) => [
  h("h2", "", `Blocked keys: ${exact(blocked.count)}`),
  table(blocked.oldest, "No message waits behind another of its key.",
    ["Key", "wide", ({ key }) => (key === undefined ? h("i", "muted", "hidden, because you may not read the stream") : h("bdi", "clipped", key))],
    ["Held by", "number", ({ seq }) => link(["streams", stream, "messages", seq], {}, `message ${seq}`)],
    ["Stored", "number optional", ({ time }) => ago(time)],
    ["Waiting", "number", ({ waiting }) => exact(waiting)]),
  blocked.count > blocked.oldest.length && h("p", "note", `These are the oldest ${blocked.oldest.length}.`),
];

/** @param {NonNullable<Consumer["dead_letters"]>} letters */
const deadLetters = ({ subject, stream, stored, waiting, obstacle }) => [
  h("h2", "", "Dead letters"),
  figures(["They go to", stream ? link(["streams", stream, "messages"], { subject }, name(subject), " in ", name(stream)) : name(subject)],
    ["Moved so far", exact(stored)], ["Not moved yet", exact(waiting)]),
  !!obstacle && h("p", "card alarm bad", ...prose(sentence(obstacle))),
];

/**
 * @param {Route} route
 * @param {string} stream
 * @param {string} consumer
 * @param {boolean} mayAct
 * @returns {Promise<View>}
 */
export async function consumerView(route, stream, consumer, mayAct) {
  /** @type {Consumer} */
  const c = await get(route, ["streams", stream, "consumers", consumer]);
  const limit = c.config.max_ack_pending ?? 0;
  const after = (/** @type {Seq} */ seq) =>
    link(["streams", stream, "messages"], { subject: c.config.filter_subject, seq: String(BigInt(seq) + 1n), order: "oldest" }, seq ? `message ${seq}` : "none");
  const bound = c.push_bound ? "subscribed" : "none";
  return {
    title: `${consumer} of ${stream}`,
    content: [
      heading([link(["streams"], {}, "Streams"), link(["streams", stream, "consumers"], {}, name(stream))], name(consumer), state(c), mayAct && pauseButton(c)),
      h("div", "", ...findingCards(c.findings, { mayAct }),
        c.findings_cut && h("p", "card alarm warn", "The cluster has too many findings to list them all, so this consumer may have one that is not shown.")),
      figures(["Waiting", exact(c.num_pending)], ["Unacknowledged", exact(c.num_ack_pending) + (limit > 0 ? ` of ${exact(limit)}` : "")],
        ["Redelivered", exact(c.num_redelivered)], ["Workers", c.config.deliver_subject ? bound : plural(c.num_waiting, "open pull")]),
      h("h2", "", "Position"),
      figures(["Delivered up to", after(c.delivered.stream_seq)], ["Last delivery", ago(c.delivered.last_active)],
        ["All acknowledged up to", after(c.ack_floor.stream_seq)], ["Last acknowledgement", ago(c.ack_floor.last_active)]),
      ...(c.blocked_keys ? blockedKeys(stream, c.blocked_keys) : []),
      ...await unackedList(route, c, mayAct),
      ...lossList(c, mayAct),
      ...(c.dead_letters ? deadLetters(c.dead_letters) : []),
      h("h2", "", "Configuration"),
      configCard(c.config),
    ],
  };
}
