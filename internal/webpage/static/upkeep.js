// Shows the archives, the uplinks, the certificates, and the sources and mirrors.

import { fact, find, h, name, update } from "./dom.js";
import { backlogText, count, duration, plural } from "./format.js";

/** @import { Source, Status } from "./types.js" */

/** @param {Source} source */
function sourceItem({ account, stream, origin, api, lag, stalled }) {
  return h("li", "",
    account !== "$G" && name(`${account} / `), name(stream), " from ", name(origin), api && " at ", api && name(api),
    h("span", "muted", ` · ${plural(lag, "message")} behind `),
    stalled && h("span", "badge warn", "stalled"), stalled && h("p", "muted", name(stalled)));
}

/**
 * @param {Status} status
 * @param {number} now by the node's clock, in milliseconds
 */
export function showUpkeep({ archives = [], uplinks = [], certificates = [], sources, backlog }, now) {
  const secondsUntil = (/** @type {string} */ time) => (Date.parse(time) - now) / 1000;
  const behind = sources?.worst?.filter((source) => source.stalled || source.lag > 0) ?? [];
  find("#upkeep-section").toggleAttribute("hidden", !sources && !backlog && archives.length + uplinks.length + certificates.length === 0);
  update(find("#upkeep"),
    h("dl", "",
      ...archives.map((a) => fact(`Archive (${a.target})`, `${a.error ? "failing, " : ""}lag ${duration(a.lag_seconds)}`)),
      ...uplinks.map((u) => fact(u.account === "$G" ? "Uplinks" : `Uplinks of ${u.account}`, `${u.connected} of ${u.configured} connected`)),
      sources && fact("Sources and mirrors", `${count(sources.count - sources.stalled)} of ${count(sources.count)} copying`),
      sources && fact("Largest lag", plural(sources.max_lag, "message")),
      backlog && fact("Backlog for hubs and leaf nodes", backlogText(backlog)),
      ...certificates.map(({ use, expires }) =>
        fact(`Certificate of ${use}`, secondsUntil(expires) > 0 ? `expires in ${duration(secondsUntil(expires))}` : "expired"))),
    behind.length > 0 && h("section", "", h("h3", "", "Furthest behind"), h("ul", "", ...behind.map(sourceItem))));
}
