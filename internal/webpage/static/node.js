// Shows the facts about this node: its name, the key figures and its store.

import { fact, find, h, name, prose, update } from "./dom.js";
import { bytes, count, duration, exact, plural, sentence } from "./format.js";

/** @import { Status, Totals } from "./types.js" */

/** @param {Status} status */
export function showIdentity(status) {
  update(find("#identity"), "node ", name(status.name), " of cluster ", name(status.cluster), ` · up ${duration(status.uptime_seconds)}`);
}

/**
 * @param {Status} status
 * @param {Totals | undefined} totals
 */
export function showFigures(status, totals) {
  const figure = (/** @type {string} */ term, /** @type {string | undefined} */ value, /** @type {string | undefined} */ detail) =>
    fact(term, h("b", "", value ?? "–"), h("small", "", detail));
  const voters = status.members.filter((member) => member.connected && member.votes).length;
  update(find("#figures"),
    figure("Voters online", `${voters} of ${status.members.length}`, `majority is ${Math.floor(status.members.length / 2) + 1}`),
    figure("Streams", count(status.streams), totals && plural(totals.consumers, "consumer")),
    figure("Messages", totals && count(totals.messages), totals && bytes(totals.bytes)),
    figure("Backlog", totals && count(totals.pending + totals.unacknowledged), totals && `${count(totals.unacknowledged)} unacked`),
    figure("Store", bytes(status.store_bytes), `${bytes(status.room_bytes)} free`),
    figure("State in RAM", bytes(status.memory_used_bytes), status.memory_budget_bytes > 0 ? `of ${bytes(status.memory_budget_bytes)}` : undefined));
}

/** @param {Status} status */
export function showStore(status) {
  update(find("#store"),
    h("dl", "",
      fact("Store ID", status.store), fact("Epoch", exact(status.epoch)), fact("Term", exact(status.term)),
      fact("Committed", exact(status.commit)), fact("Applied", exact(status.applied))),
    status.foundings.length > 0 && h("section", "",
      h("h3", "", "Foundings"),
      h("ul", "muted", ...status.foundings.map((text) => h("li", "", ...prose(sentence(text)))))),
    status.quarantine.length > 0 && h("section", "",
      h("h3", "", "Quarantined stores"),
      h("ul", "", ...status.quarantine.map((store) => h("li", "",
        h("p", "", name(store.file), ` · ${bytes(store.bytes)} · ${new Date(store.time).toLocaleString()}`),
        h("p", "muted", sentence(store.reason), " ", h("code", "", `holdfast discard ${store.store}`), " removes it permanently."))))));
}
