// Shows the verdict at the top of the page, and the alarms below it.

import { find, h, prose, svg, update } from "./dom.js";
import { findingCount } from "./findings.js";
import { duration, plural, sentence } from "./format.js";

/** @import { Member, Status } from "./types.js" */
/** @typedef {{tone: keyof typeof icons, title: string, text: string}} Verdict */

const icons = { good: "M7 12.5l3.5 3.5L17 9", warn: "M12 7v6M12 17h0", bad: "M8 8l8 8M16 8l-8 8", info: "M12 7v5l3 3" };

/** A member may trail by this many log entries under load and still be healthy. */
export const tolerableLag = 1000;

const freeing = "`nats stream report` lists the streams by size, and `nats stream purge STREAM` deletes the messages of one";
const finalizing = "all members run the new release. Run `holdfast upgrade --finalize` when you no longer need to go back";

/**
 * Says what is wrong with a member, or returns "".
 * @param {Member} member
 */
export function trouble(member) {
  if (!member.connected) return "is not connected";
  if (member.state === "alarmed") return "needs an operator";
  if (member.state === "joining") return "is receiving a snapshot";
  if (member.state === "learner") return "is catching up";
  if (member.state !== "voter") return `is ${member.state}`;
  if (member.unrouted) return "has no NATS route to this node";
  if (member.repairs?.disk_failing) return "has a failing disk";
  if (member.reason) return "has a problem";
  return (member.lag ?? 0) > tolerableLag ? "lags behind" : "";
}

/**
 * Lists what an operator has to resolve. The node's texts name the commands.
 * @param {Status} status
 * @returns {Verdict[]}
 */
function alarmsOf(status) {
  /** @type {[Verdict["tone"], string, string | undefined][]} */
  const all = [
    ["bad", "No free space", status.shortage && `${status.shortage}. ${freeing}`],
    ["bad", "No memory", status.memory_shortage && `${status.memory_shortage}. ${freeing}`],
    ["warn", "The quarantine is too large", status.quarantine_excess],
    ["info", "The member list is changing", status.member_list_change],
    ["info", "The upgrade is ready to be finalized", status.upgrade?.ready ? finalizing : ""],
    ["info", "The upgrade cannot be finalized yet", status.upgrade?.obstacle],
  ];
  return [
    ...status.alarms.map((text) => /** @type {Verdict} */ ({ tone: "bad", title: "Alarm", text })),
    ...status.warnings.map((text) => /** @type {Verdict} */ ({ tone: "warn", title: "Warning", text })),
    ...all.flatMap(([tone, title, text]) => (text ? [{ tone, title, text }] : [])),
  ];
}

/**
 * `holdfast status` has the same rules, in verdict.go.
 * @param {Status} status
 * @returns {Verdict}
 */
export function verdictOf(status) {
  const { members, leader, waiting } = status;
  const names = members.map((member) => member.name);
  if (!status.serving) {
    const joins = members.some((member) => member.name === status.name && ["joining", "learner"].includes(member.state));
    const text = sentence(waiting ?? "clients of this node cannot use JetStream yet", names);
    return joins ? { tone: "info", title: "Joining", text } : { tone: "bad", title: "Not serving", text };
  }
  const troubles = members.filter(trouble).map((member) => `${member.name} ${trouble(member)}.`);
  if (waiting) troubles.push(sentence(waiting, names));
  const alarms = alarmsOf(status).filter((alarm) => alarm.tone === "bad").length;
  if (alarms > 0) return { tone: "bad", title: "Needs attention", text: [`${plural(alarms, "alarm needs", "alarms need")} an operator.`, ...troubles].join(" ") };
  if (troubles.length > 0) return { tone: "warn", title: "Degraded", text: [...troubles, `The cluster serves, and ${leader} leads.`].join(" ") };
  const text = members.length === 1 ? `${leader} serves as a cluster of one.` : `All ${members.length} members vote, and ${leader} leads.`;
  const findings = findingCount(status), warnings = alarmsOf(status).filter((alarm) => alarm.tone === "warn").length;
  const problems = [findings > 0 && plural(findings, "finding"), warnings > 0 && plural(warnings, "warning")].filter(Boolean);
  if (problems.length > 0) return { tone: "warn", title: `Serving, with ${problems.join(" and ")}`, text };
  return { tone: "good", title: "Healthy", text };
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

/**
 * @param {Verdict} verdict
 * @param {string} node
 */
export function showVerdict({ tone, title, text }, node) {
  const banner = find("#health");
  banner.className = `card health ${tone}`;
  update(banner,
    svg("svg", { viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d: icons[tone] })),
    h("div", "", h("strong", "", title), h("p", "", ...prose(text))));
  document.title = [title, node, "Holdfast"].filter(Boolean).join(" · ");
}

/** @param {Status} status */
export function showAlarms(status) {
  const names = status.members.map((member) => member.name);
  update(find("#alarms"), ...alarmsOf(status).map(({ tone, title, text }) =>
    h("article", `card alarm ${tone}`, h("h3", "", title), h("p", "", ...prose(sentence(text, names))))));
}
