// Shows the node's verdict, and the alarms below it. The rules are in the Go package health.

import { find, h, prose, svg, update } from "./dom.js";
import { duration, sentence } from "./format.js";
import { withButtons } from "./remedies.js";

/** @import { Health, Problem, Status, Summary } from "./types.js" */
/** @typedef {{tone: keyof typeof icons, title: string, text: string}} Verdict */

const icons = { good: "M7 12.5l3.5 3.5L17 9", warn: "M12 7v6M12 17h0", bad: "M8 8l8 8M16 8l-8 8", info: "M12 7v5l3 3" };

/** @type {Record<string, Verdict["tone"]>} */
const tones = { healthy: "good", serving: "warn", degraded: "warn", needs_attention: "bad", not_serving: "bad" };

/** Worst first. @type {Record<Health, "bad" | "violet" | "warn" | "good">} */
export const siteTones = { down: "bad", silent: "violet", alarm: "bad", warning: "warn", healthy: "good" };
export const healths = /** @type {Health[]} */ (Object.keys(siteTones));

const freeing = "`nats stream report` lists the streams by size, and `nats stream purge STREAM` deletes the messages of one";
const finalizing = "all members run the new release. Run `holdfast upgrade --finalize` when you no longer need to go back";

/** @type {Record<string, string | undefined>} */
const problemTitles = { no_space: "No free space", no_memory: "No memory", quarantine: "The quarantine is too large" };

/**
 * @param {Problem} problem
 * @returns {Verdict}
 */
function problemVerdict({ severity, kind, text, remedy, likely_cause: cause }) {
  const isAlarm = severity === "alarm", isShortage = kind === "no_space" || kind === "no_memory";
  return {
    tone: isAlarm ? "bad" : "warn", title: problemTitles[kind] ?? (isAlarm ? "Alarm" : "Warning"),
    text: text + (remedy ? `: ${remedy}` : "") + (cause ? `; ${cause.text}` : "") + (isShortage ? `. ${freeing}` : ""),
  };
}

/**
 * Lists what an operator has to resolve. The node's texts name the commands.
 * @param {Summary} status
 * @returns {Verdict[]}
 */
function alarmsOf(status) {
  /** @type {[Verdict["tone"], string, string | undefined][]} */
  const all = [
    ["info", "The member list is changing", status.member_list_change],
    ["info", "The upgrade is ready to be finalized", status.upgrade?.ready ? finalizing : ""],
    ["info", "The upgrade cannot be finalized yet", status.upgrade?.obstacle],
  ];
  return [
    ...status.problems.filter(({ severity }) => severity !== "finding").map(problemVerdict),
    ...all.flatMap(([tone, title, text]) => (text ? [{ tone, title, text }] : [])),
  ];
}

/**
 * @param {Summary} status
 * @returns {Verdict}
 */
export function verdictOf({ name, verdict: { state, title, troubles = {} }, members, leader, waiting }) {
  const names = members.map((member) => member.name), tone = tones[state] ?? "warn";
  if (state === "not_serving") {
    const joins = members.some((member) => member.name === name && ["joining", "learner"].includes(member.state));
    const text = sentence(waiting ?? "clients of this node cannot use JetStream yet", names);
    return joins ? { tone: "info", title: "Joining", text } : { tone, title, text };
  }
  const notes = [...Object.entries(troubles).map((parts) => parts.join(" ")), ...(waiting ? [waiting] : [])].map((text) => sentence(text, names));
  if (notes.length > 0) return { tone, title, text: [...notes, `The cluster serves, and ${leader} leads.`].join(" ") };
  return { tone, title, text: members.length === 1 ? `${leader} serves as a cluster of one.` : `All ${members.length} members vote, and ${leader} leads.` };
}

/**
 * The verdict for a node that has no status yet.
 * @param {string} state
 * @returns {Verdict}
 */
export const starting = (state) => ({ tone: "info", title: "Starting", text: sentence(state.replace(/^starting(: )?/, "") || "the node opens its store") });

/**
 * The verdict for a node that does not respond.
 * @param {number} seconds since its last response
 * @returns {Verdict}
 */
export const unreachable = (seconds) => ({
  tone: "bad",
  title: "Node unreachable",
  text: `This node has not responded for ${duration(seconds)}, so the figures below are out of date. Run \`systemctl status holdfast\` on its machine.`,
});

/** @param {Verdict} verdict */
export const verdictParts = ({ tone, title, text }) => [
  svg("svg", { viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d: icons[tone] })),
  h("div", "", h("strong", "", title), h("p", "", ...prose(text))),
];

/**
 * @param {Verdict} verdict
 * @param {string} node
 */
export function showVerdict(verdict, node) {
  const banner = find("#health");
  banner.className = `card health ${verdict.tone}`;
  update(banner, ...verdictParts(verdict));
  document.title = [verdict.title, node, "Holdfast"].filter(Boolean).join(" · ");
}

/** @param {Summary} status */
export function alarmCards(status) {
  const names = status.members.map((member) => member.name);
  return alarmsOf(status).map(({ tone, title, text }) =>
    h("article", `card alarm ${tone}`, h("h3", "", title), h("p", "", ...withButtons(sentence(text, names)))));
}

/** @param {Status} status */
function hiddenCard({ details_hidden: text, usage }) {
  const other = usage?.http_address ? ", or log in to the console as an administrator" : "";
  return !!text && h("article", "card alarm info", h("h3", "", "Details are hidden"), h("p", "", ...withButtons(sentence(text + other))));
}

/** @param {Status} status */
export const showAlarms = (status) => update(find("#alarms"), ...alarmCards(status), hiddenCard(status));

/**
 * Returns the IDs of the deployments that a site's members report, the oldest first.
 * @param {{deployments?: Record<string, string>}} site
 */
export function deploymentsOf({ deployments }) {
  return [...new Set(Object.values(deployments ?? {}))].sort();
}
