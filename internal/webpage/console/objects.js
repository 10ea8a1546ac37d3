// The objects of a store.

import { name } from "../static/dom.js";
import { bytes } from "../static/format.js";
import { get, send } from "./api.js";
import { announce } from "./dialogs.js";
import { address, link } from "./links.js";
import { save } from "./payload.js";
import { button, errorText, heading, pager, search, set, table, twoLines, when } from "./widgets.js";

/** @import { Page, Route, StoredObject, View } from "./types.js" */

/**
 * @param {string} store
 * @param {string} object
 */
async function download(store, object) {
  announce("Downloading…");
  try {
    const response = await send(address(["objects", store, object]), {});
    save(await response.blob(), object.split("/").at(-1) ?? "");
    announce("Downloaded.");
  } catch (error) {
    announce(`The download failed. ${errorText(error)}`, "bad");
  }
}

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
      table(page.items, page.next ? "This page has no object. Try the next one." : "No object.",
        ["Name", "wide", (object) => twoLines(name(object.name), object.description)],
        ["Size", "number", (object) => (object.options?.link ? "link" : bytes(object.size))],
        ["Stored", "number optional muted", (object) => when(object.mtime)],
        ["", "number", (object) =>
          set(button("Download", "", () => download(store, object.name)), { "aria-label": `Download ${object.name}` })]),
      pager(route, page),
    ],
  };
}
