// Shows a card for each member and each bridge.

import { bar, fact, h, name } from "./dom.js";
import { bytes, count, duration, plural, sentence } from "./format.js";
import { withButtons } from "./remedies.js";

/** @import { Bridge, Member, Summary, Tone } from "./types.js" */

/**
 * @param {Member} member
 * @param {Summary} status
 * @returns {Tone}
 */
function toneOf(member, { verdict }) {
  if (!member.connected || member.state === "alarmed") return "bad";
  if (member.state === "joining" || member.state === "learner") return "info";
  return Object.hasOwn(verdict.troubles ?? {}, member.name) ? "warn" : "good";
}

/** @param {Member} member */
function badge(member) {
  if (!member.connected) return h("span", "badge", "offline");
  if (member.state !== "voter") return h("span", "badge", member.state);
  return h("span", `badge ${member.role === "leader" ? "accent" : "plain"}`, member.role ?? member.state);
}

/** @param {{bytes: number, total: number}} joining */
function progress({ bytes: done, total }) {
  const fraction = total > 0 ? Math.min(1, done / total) : 0;
  const percent = String(Math.floor(100 * fraction));
  const meter = bar(fraction, "info");
  meter.role = "progressbar";
  meter.ariaLabel = "Snapshot transfer";
  meter.ariaValueNow = percent;
  return h("div", "join", h("p", "", h("span", "", `Snapshot: ${percent} %`), h("span", "muted", `${bytes(done)} of ${bytes(total)}`)), meter);
}

/** @param {string} version */
function versionOf(version) {
  const text = h("span", "", version);
  text.title = version; // a long version is cut off
  return text;
}

/**
 * @param {Member} member
 * @param {Summary} status
 */
function card(member, status) {
  const names = status.members.map((other) => other.name);
  // The verdict and the alarms already show the texts about this node itself.
  const repeated = (/** @type {string} */ text) => [status.waiting, ...status.alarms].some((shown) => shown?.includes(text));
  const reason = !(member.joining && !member.remedy) && member.reason; // the progress bar says the same
  const notes = [member.unrouted, reason, member.remedy, member.file_differs && "its configuration file lists other members"]
    .flatMap((text) => (text && !repeated(text) ? [sentence(text, names)] : []));
  const { entries: repaired = 0, waiting = 0 } = member.repairs ?? {};
  const corrupt = (/** @type {number} */ entries) => plural(entries, "corrupt log entry", "corrupt log entries");
  return h("li", `card member ${toneOf(member, status)}`,
    h("div", "title", h("h3", "", name(member.name)), member.name === status.name && h("small", "", "this node"), badge(member)),
    h("dl", "",
      member.connected && fact("State", member.state), // the badge says that it is offline
      fact("Lag", member.lag === undefined ? "unknown" : plural(member.lag, "entry", "entries")),
      fact("Version", versionOf(member.version ?? "unknown"))),
    !member.connected && member.address && h("dl", "address", fact("Mesh address", member.address)),
    member.avoids_leading && h("p", "muted", "Avoids leading"),
    repaired > 0 && h("p", "muted", `Repaired ${corrupt(repaired)} since its start`),
    waiting > 0 && h("p", "muted", `Has yet to repair ${corrupt(waiting)}`),
    member.joining && progress(member.joining),
    notes.length > 0 && h("p", "muted", ...withButtons(notes.join(" "))));
}

/** @param {Summary} status */
export const memberCards = (status) => status.members.map((member) => card(member, status));

/** @param {Bridge} bridge */
export function bridgeCard(bridge) {
  const { connected, down_seconds, address, client_id, backlog, oldest_seconds, space_seconds, dead_letters } = bridge;
  // The far broker chooses parts of these texts, so they are never shown as commands to copy.
  const notes = [address && `To ${address}${client_id ? ` as ${client_id}` : ""}`, !connected && bridge.reason, ...bridge.problems ?? [],
    space_seconds !== undefined && "A stream's limits may remove waiting messages before the queues are full."];
  return h("li", `card member bridge ${connected ? "good" : "warn"}`,
    h("div", "title", h("h3", "", name(bridge.name)), !!down_seconds && h("small", "", `for ${duration(down_seconds)}`), h("span", "badge", connected ? "connected" : "down")),
    h("dl", "",
      fact("Waiting", count(backlog)),
      oldest_seconds > 0 && fact("Oldest", duration(oldest_seconds)),
      space_seconds !== undefined && fact("Queue space lasts", duration(space_seconds)),
      dead_letters > 0 && fact("Dead letters", count(dead_letters))),
    ...notes.map((text) => !!text && h("p", "muted", name(text))));
}
