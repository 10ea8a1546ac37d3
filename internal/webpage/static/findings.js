// Shows the findings, in a card for each kind.

import { find, h, update } from "./dom.js";
import { count, duration, sentence } from "./format.js";
import { remedy } from "./remedies.js";

/** @import { Finding, Status } from "./types.js" */

/** @type {Record<string, string>} */
const titles = {
  lost_messages: "Consumers have lost messages",
  mqtt_lost_messages: "MQTT clients have lost messages",
  mqtt_ignored_messages: "Node-RED ignores messages",
  refused_messages: "Streams have refused messages",
  rate_limited: "A rate limit drops messages",
  mqtt_slow_subscriber: "Slow MQTT subscribers miss messages",
  mqtt_shared_client_id: "MQTT devices share a client ID",
  mqtt_failed_logins: "MQTT devices cannot connect",
  mqtt_weak_certificates: "MQTT devices have weak certificates",
  mqtt_refused: "MQTT clients were refused",
  refused_device: "MQTT clients are held up",
  silent_subjects: "Senders have fallen silent",
  short_history: "A stream cannot notice silent senders",
  wrong_wildcard: "A stream's subject has a wildcard of MQTT",
  will_lose_messages: "Unread messages will be lost",
  mqtt_left_messages: "MQTT messages wait for another user of a client ID",
  mqtt_stranded_messages: "Absent MQTT clients hold messages of shared subscriptions",
  mqtt_queue_filling: "Queues of absent MQTT clients are filling up",
  disk_filling: "A disk is filling up",
  low_memory: "The memory budget is almost used up",
  memory_filling: "The memory budget is filling up",
  max_ack_pending: "Stuck at max_ack_pending",
  small_pulls: "Pull requests are too small",
  no_worker: "No worker",
  redelivering: "Repeated redeliveries",
  dead_letters: "Dead letters",
  client_memory: "A client holds much of the memory",
  refused_inbox: "Clients get no responses",
  site_limit: "A site has reached its daily limit",
  skipped_messages: "A source has skipped messages",
  stopped_mirror: "A mirror has stopped",
  archive_behind: "An archive lacks recent changes",
  failed_backup: "The nightly backup does not work",
  old_backup: "The last backup is old",
};

const shownOfKind = 5;

/**
 * @param {Finding} finding
 * @param {number} now
 */
function item({ cause, since }, now) {
  const seconds = Math.max(0, (now - Date.parse(since)) / 1000);
  return h("li", "", sentence(cause), " ", h("span", "muted", `For ${duration(seconds)}.`));
}

/**
 * @param {Status} status
 * @param {number} now by the node's clock, in milliseconds
 */
export function showFindings(status, now) {
  update(find("#findings"), ...Object.entries(titles).map(([kind, title]) => {
    const shown = status.findings.filter((finding) => finding.kind === kind).slice(0, shownOfKind);
    const more = (status.finding_counts?.[kind] ?? 0) - shown.length;
    const remedies = new Map(shown.flatMap((finding) => remedy(finding, "→ ")).map((line) => [line.textContent, line]));
    return shown.length > 0 && h("article", `card alarm ${kind.endsWith("lost_messages") || kind === "refused_messages" ? "bad" : "warn"}`,
      h("h3", "", title),
      h("ul", "", ...shown.map((finding) => item(finding, now)), more > 0 && h("li", "muted", `And ${count(more)} more.`)),
      ...remedies.values());
  }));
}
