// The objects of a store.

import { name } from "../static/dom.js";
import { bytes } from "../static/format.js";
import { get } from "./api.js";
import { download } from "./download.js";
import { address, link } from "./links.js";
import { button, heading, pager, search, set, table, twoLines, when, withPhoneLine } from "./widgets.js";

/** @import { Page, Route, StoredObject, View } from "./types.js" */

/**
 * @param {Route} route
 * @param {string} store
 * @returns {Promise<View>}
 */
export async function objectsView(route, store) {
  /** @type {Page<StoredObject>} */
  const page = await get(route, ["objects", store], { match: route.query.match, offset: route.query.offset });
  return {
    title: store,
    content: [
      heading([link(["objects"], {}, "Object stores")], name(store), link(["streams", `OBJ_${store}`, "configuration"], {}, "Configuration")),
      search(route, "Name"),
      table(page.items, page.next ? "This part of the store has only deleted objects. Try the next page." : "No object.",
        ["Name", "wide", (object) => withPhoneLine(twoLines(name(object.name), object.description), when(object.mtime))],
        ["Size", "number", (object) => (object.options?.link ? "link" : bytes(object.size))],
        ["Stored", "number optional muted", (object) => when(object.mtime)],
        ["", "number", (object) =>
          set(button("Download", "", () => download(address(["objects", store, object.name]), object.name.split("/").at(-1) ?? "")),
            { "aria-label": `Download ${object.name}` })]),
      pager(route, page),
    ],
  };
}
