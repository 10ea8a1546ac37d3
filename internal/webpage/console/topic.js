// One MQTT topic, with its last and its retained message.

import { h, name } from "../static/dom.js";
import { bytes } from "../static/format.js";
import { Refusal, get, send } from "./api.js";
import { confirm } from "./dialogs.js";
import { address, go, link } from "./links.js";
import { decode, payloadSection } from "./payload.js";
import { perVisit } from "./visit.js";
import { gaps, latest, watch } from "./watch.js";
import { ago, button, figures, heading, twoLines, when } from "./widgets.js";

/** @import { Page, Retained, Route, View } from "./types.js" */

/** The retained message that a visit has loaded last. */
const loaded = perVisit(() => ({ message: /** @type {Retained | undefined} */ (undefined) }));

/**
 * Loads the payload of a retained message only when it has changed, because it may be large.
 * @param {Route} route
 * @param {string} topic
 */
async function retainedAt(route, topic) {
  const state = loaded(route);
  try {
    /** @type {Retained} */
    const { time, size } = await get(route, ["retained"], { topic, preview: 0 });
    const isLoaded = size === state.message?.size && Date.parse(time) === Date.parse(state.message.time);
    if (!isLoaded) state.message = await get(route, ["retained"], { topic });
    return state.message;
  } catch (error) {
    if (error instanceof Refusal && error.status === 404) return undefined;
    throw error;
  }
}

/** @param {string} level */
export const levelName = (level) => (level ? name(level) : h("i", "", "empty"));

/**
 * Links to the levels above a topic.
 * @param {Route} route
 * @param {string} topic
 */
export function trail({ query: { filter } }, topic) {
  const levels = topic.split("/").slice(0, -1);
  const above = levels.map((level, i) => link(["topics"], { prefix: `${levels.slice(0, i + 1).join("/")}/`, filter }, levelName(level)));
  return [link(["topics"], { filter }, "Topics"), ...above];
}

/**
 * @param {Route} route
 * @param {string} topic
 */
const clearButton = ({ query: { filter, prefix } }, topic) => button("Clear", "", () => confirm({
  question: "Clear this retained message?",
  details: [h("p", "", "New subscribers of ", name(topic), " get no value until a client retains another. Present subscribers are not told.")],
  action: "Clear message",
  destroys: true,
  async run() {
    await send(address(["retained"], { topic }), { method: "DELETE" });
    return "The retained message is cleared.";
  },
  after: () => go(["topics"], { filter, prefix }),
}));

/**
 * @param {Route} route
 * @param {string} title
 * @param {{time: string, size: number, data: string}} message
 * @param {string} fileName
 */
function messageSection(route, title, { time, size, data }, fileName) {
  const payload = decode(data);
  return h("div", "", ...payloadSection(route, title, payload, fileName, payload.length < size),
    payload.length < size && h("p", "note", `This is the first ${bytes(payload.length)} of ${bytes(size)}.`),
    h("p", "note", "Published at ", when(time), "."));
}

/**
 * @param {Route} route
 * @param {boolean} mayAct
 * @returns {Promise<View>}
 */
export async function topicView(route, mayAct) {
  const { topic = "" } = route.query, level = topic.split("/").at(-1) ?? "";
  const watched = await watch(route, { topic }), [live] = watched.items;
  const retained = await retainedAt(route, topic);
  /** @type {Page<{stream: string, subject: string}>} */
  const stored = await get(route, ["topics", "streams"], { topic }).catch((error) => {
    if (error instanceof Refusal && error.status === 400) return { items: [] }; // the topic has no subject
    throw error;
  });
  const last = latest(retained, live);
  // The stored copy of a retained message may be some seconds behind, but it is never cut short.
  const kept = last?.isRetained && decode(last.data).length === last.size ? last : retained;
  return {
    title: topic,
    content: [
      heading(trail(route, topic), levelName(level), mayAct && retained && clearButton(route, topic)),
      gaps(watched),
      last
        ? figures(["Last message", ago(last.time)], ["Size", bytes(last.size)], ["Retained", retained ? twoLines("yes", `QoS ${retained.qos}`) : "no"])
        : h("p", "card note", "This topic has no retained message that you may see. The next message of a device or a bridge will appear here, but none of a NATS program."),
      ...stored.items.map(({ stream, subject }) => h("p", "note", "The stream ", name(stream), " stores this topic: ",
        link(["streams", stream, "messages"], { subject }, "Messages"), " · ", link(["streams", stream, "messages"], { subject, plot: 1 }, "Plot"))),
      last && !last.isRetained && messageSection(route, "Last message", last, level),
      kept && messageSection(route, "Retained message", kept, level),
    ],
  };
}
