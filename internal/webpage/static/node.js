// Shows the facts about this node: its name and its store.

import { fact, find, h, name, prose, update } from "./dom.js";
import { bytes, duration, exact, sentence } from "./format.js";
import { otherPageLink } from "./otherpage.js";

/** @import { Status } from "./types.js" */

/** @param {Status} status */
export function showIdentity(status) {
  const { monitor_address, http_address, http_has_tls } = status.usage ?? {};
  update(find("#identity"), "node ", name(status.name), " of cluster ", name(status.cluster), ` · up ${duration(status.uptime_seconds)}`,
    otherPageLink("Console", monitor_address, http_address, http_has_tls));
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
