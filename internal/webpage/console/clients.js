// The NATS and MQTT clients of all members, and one client with its connections and its session.

import { h, name } from "../static/dom.js";
import { bytes, count, duration, exact, plural, rate } from "../static/format.js";
import { get, json, send } from "./api.js";
import { secondsUntil } from "./clock.js";
import { confirm } from "./dialogs.js";
import { address, go, link, reload } from "./links.js";
import { ago, badge, button, figures, heading, pager, search, set, tab, table, twoLines } from "./widgets.js";

/** @import { Child } from "../static/dom.js" */
/** @import { Client, Connection, Flow, Page, Route, Session, Subscription, View } from "./types.js" */

const neverExpires = 2 ** 32 - 1;

/** @param {Client} client */
const titleOf = (client) => (client.name ? name(client.name) : h("i", "", "no name"));

/** @param {Client} client */
const isConnected = (client) => client.connection_count > 0 || !!client.session?.connected;

/** @param {Client} client */
function state(client) {
  if (client.connection_count > 1) return badge("good", plural(client.connection_count, "connection"));
  if (isConnected(client)) return badge("good", "connected");
  return client.session ? badge("info", "absent") : badge("plain", "gone");
}

/**
 * Returns since when a client is in its state.
 * @param {Client} client
 */
const since = (client) => client.connections[0]?.since ?? client.session?.since ?? client.last_ended?.ended;

/**
 * @param {Session} session
 * @param {boolean} refused
 */
const counted = ({ losses = [] }, refused) => losses.reduce((sum, loss) => sum + (!!loss.refused === refused ? loss.messages : 0), 0);

/** @param {Client} client */
function queued({ session }) {
  if (!session?.persistent) return "";
  const lost = counted(session, false);
  return h("div", "", count(session.queue.messages), lost > 0 && h("small", "clipped problem", `${count(lost)} lost`));
}

/** @param {Client} client */
function sending({ traffic }) {
  if (!traffic) return false; // a session whose connections are forgotten
  const { last_message, slowed_messages, dropped_messages } = traffic;
  return h("div", "", rate(traffic.in.messages_per_s), !!last_message && h("small", "clipped", ago(last_message)),
    !!slowed_messages && h("small", "clipped problem", `${count(slowed_messages)} slowed`),
    !!dropped_messages && h("small", "clipped problem", `${count(dropped_messages)} dropped`));
}

/** @param {Route} route */
function stateChoices({ names, query }) {
  const choices = Object.entries({ All: "", Connected: "connected", Absent: "absent", Gone: "gone" }).map(([label, value]) =>
    tab(link(names, { match: query.match, state: value }, label), value === (query.state ?? "")));
  return h("div", "section", set(h("nav", "choices", ...choices), { "aria-label": "State" }));
}

/** @param {string[] | undefined} members */
const missingNote = (members) => !!members && h("p", "card alarm warn", `There is no response from ${members.join(" and ")}, so the connections there are not shown.`);

/**
 * @param {Route} route
 * @param {boolean} isAdmin
 * @returns {Promise<View>}
 */
export async function clientsView(route, isAdmin) {
  const { match, after, state: chosen } = route.query;
  /** @type {Page<Client> & {missing?: string[]}} */
  const page = await get(route, ["clients"], { match, after, state: chosen });
  /** @param {Client} client */
  const place = (client) => {
    const connection = client.connections[0] ?? client.last_ended;
    return connection && twoLines(connection.address, `at ${connection.member}`);
  };
  return {
    title: "Clients",
    content: [
      heading([], "Clients"),
      missingNote(page.missing),
      search(route, "Name or protocol"),
      stateChoices(route),
      table(page.items, match || chosen ? "No client matches." : "There is no client that you may see.",
        ["Name", "half wraps", (c) => h("div", "",
          twoLines(link(["clients", c.id], {}, h("span", "clipped", titleOf(c))), [c.protocol.toUpperCase(), c.user].filter(Boolean).join(" · ")),
          !!c.traffic && h("small", "on-phone", `In ${rate(c.traffic.in.messages_per_s)}, out ${rate(c.traffic.out.messages_per_s)}`),
          c.last_ended && h("small", "on-phone", `Ended ${ago(c.last_ended.ended)}: `, name(c.last_ended.reason ?? "")))],
        ["State", "", state],
        ["Since", "optional", (c) => ago(since(c))],
        ["Address", "optional", place],
        ["In", "number optional", sending],
        ["Out", "number optional", (c) => !!c.traffic && rate(c.traffic.out.messages_per_s)],
        ["Queued", "number", queued],
        ["Why the last connection ended", "half wraps optional", (c) => c.last_ended && name(c.last_ended.reason ?? "")]),
      pager(route, page, "after"),
      !isAdmin && h("p", "note", "You see only the clients of your own user."),
    ],
  };
}

/** @param {Client} client */
const disconnectButton = (client) => button("Disconnect", "", () => confirm({
  question: "Disconnect this client?",
  details: [
    h("p", "", "This closes ", client.connection_count > 1 ? `all ${exact(client.connection_count)} connections of ` : "the connection of ", titleOf(client), "."),
    h("p", "", "Most clients connect again at once. To keep one out, remove its user.", client.session?.has_will && " Its will is published."),
  ],
  action: "Disconnect",
  destroys: true,
  async run() {
    const { closed, missing } = await json(await send(address(["clients", client.id, "disconnect"]), { method: "POST" }));
    return `Closed ${plural(closed, "connection")}.${missing ? ` There is no response from ${missing.join(" and ")}.` : ""}`;
  },
  after: reload,
}));

/**
 * @param {Client} client
 * @param {Session} session
 */
const deleteButton = (client, session) => button("Delete session", "", () => confirm({
  question: "Delete this session?",
  details: [
    h("p", "", "The session of ", titleOf(client), ` loses its ${plural(session.subscription_count, "subscription")} and its ${plural(session.queue.messages, "queued message")}.`),
    session.connected && h("p", "", "Its connection is closed. The client may connect again, and then begins a new session."),
    session.has_will && h("p", "", "Its will is not published."),
  ],
  action: "Delete session",
  destroys: true,
  async run() {
    await send(address(["clients", client.id, "session"]), { method: "DELETE" });
    return "The session is deleted.";
  },
  after: () => go(["clients"]),
}));

/** @param {Session} session */
function expiry({ expiry_seconds, expires }) {
  if (expiry_seconds === neverExpires) return "never";
  if (expires) return `in ${duration(Math.max(0, secondsUntil(expires)))}`;
  return expiry_seconds > 0 ? `after ${duration(expiry_seconds)} away` : "with the connection";
}

/**
 * A bridge has no limit of messages. The node then reports the highest integer.
 * @param {Session} session
 */
const queuedMessages = ({ queue }) =>
  queue.max_messages > Number.MAX_SAFE_INTEGER ? exact(queue.messages) : `${exact(queue.messages)} of ${count(queue.max_messages)}`;

/**
 * @param {Session} session
 * @returns {Child[]}
 */
const sessionSection = (session) => [
  h("h2", "", "Session"),
  figures(["Queued messages", queuedMessages(session)],
    ["Queued bytes", `${bytes(session.queue.bytes)} of ${bytes(session.queue.max_bytes)}`],
    ["Expires", expiry(session)], ["Will", session.has_will ? "yes" : "none"]),
  h("h2", "", "Losses and refusals"),
  table(session.losses ?? [], "None within the last day.",
    ["Cause", "wide", ({ cause, detail }) => twoLines(cause, detail)],
    ["Count", "number", ({ messages, refused }) => h("span", "problem", `${exact(messages)} ${refused ? "refused" : "lost"}`)],
    ["Last", "number optional", ({ latest }) => ago(latest)]),
];

/**
 * @param {Client} client
 * @returns {Child[]}
 */
function trafficSection({ protocol, traffic }) {
  if (!traffic) return [];
  const { last_message, max_messages_per_s, slowed_messages = 0, dropped_messages = 0 } = traffic;
  /** @type {(title: string, flow: Flow) => [string, Child][]} */
  const direction = (title, flow) => [
    [`Messages ${title}`, twoLines(exact(flow.messages), rate(flow.messages_per_s))],
    [`Bytes ${title}`, twoLines(bytes(flow.bytes), `${bytes(Math.round(flow.bytes_per_s))} / s`)],
  ];
  const facts = [...direction("in", traffic.in), ...direction("out", traffic.out)];
  if (protocol === "mqtt" && (last_message || traffic.in.messages === 0)) facts.push(["Last message", ago(last_message)]);
  if (traffic.missed_messages) facts.push(["Missed with QoS 0", exact(traffic.missed_messages)]);
  if (max_messages_per_s) facts.push(["Rate limit", rate(max_messages_per_s)]);
  if (max_messages_per_s || slowed_messages + dropped_messages > 0) facts.push(["Slowed", exact(slowed_messages)], ["Dropped", exact(dropped_messages)]);
  return [h("h2", "", "Traffic"), figures(...facts)];
}

/**
 * Lists the subscriptions of a client's connections, or else those of its session.
 * @param {Client} client
 * @returns {Child[]}
 */
function subscriptionSection({ protocol, connections, session }) {
  /** @type {{subscriptions?: Subscription[], subscription_count?: number}[]} */
  const sources = connections.length === 0 && session ? [session] : connections;
  const rows = new Map(sources.flatMap(({ subscriptions = [] }) => subscriptions).map((row) => [row.filter, row]));
  const isCut = sources.some(({ subscriptions = [], subscription_count = 0 }) => subscription_count > subscriptions.length);
  return sources.length === 0 ? [] : [
    h("h2", "", "Subscriptions"),
    table([...rows.values()], "None.",
      [protocol === "mqtt" ? "Filter" : "Subject", "wide", ({ filter }) => h("bdi", "clipped", filter)],
      protocol === "mqtt" && ["QoS", "number", ({ qos }) => String(qos)]),
    isCut && h("p", "note", `These are the first ${exact(rows.size)}.`, !!session && " The command holdfast sessions show lists all."),
  ];
}

/**
 * @param {Client} client
 * @returns {Child[]}
 */
function connectionSection({ connections, connection_count, last_ended }) {
  /** @param {Connection} c */
  const place = (c) => twoLines(name(c.address), [`at ${c.member}`, c.version && `version ${c.version}`].filter(Boolean).join(" · "));
  return [
    connections.length > 0 && h("h2", "", connection_count > 1 ? "Connections" : "Connection"),
    connections.length > 0 && table(connections, "", ["Address", "wide", place], ["Connected", "number", (c) => ago(c.since)]),
    connection_count > connections.length && h("p", "note", `These are the oldest ${connections.length}.`),
    last_ended && h("h2", "", "The last connection that ended"),
    last_ended && table([last_ended], "",
      ["Address", "half", place], ["Why", "half wraps", (c) => h("div", "", name(c.reason ?? ""), h("small", "on-phone", ago(c.ended)))], ["Ended", "number optional", (c) => ago(c.ended)]),
  ];
}

/**
 * @param {Route} route
 * @param {string} id
 * @param {boolean} mayAct
 * @returns {Promise<View>}
 */
export async function clientView(route, id, mayAct) {
  /** @type {Client & {missing?: string[]}} */
  const client = await get(route, ["clients", id]);
  const { session } = client;
  return {
    title: client.name || "A client without a name",
    content: [
      heading([link(["clients"], {}, "Clients")], titleOf(client), state(client),
        mayAct && client.connection_count > 0 && disconnectButton(client), mayAct && session && deleteButton(client, session)),
      missingNote(client.missing),
      figures(["Protocol", client.protocol.toUpperCase()], ["User", client.user ? name(client.user) : "none"],
        [isConnected(client) ? "Connected" : "Left", ago(since(client))]),
      ...trafficSection(client),
      ...connectionSection(client),
      ...(session ? sessionSection(session) : []),
      ...subscriptionSection(client),
    ],
  };
}
