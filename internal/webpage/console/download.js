// Saves a response of the node as a file.

import { send } from "./api.js";
import { announce } from "./dialogs.js";
import { save } from "./payload.js";
import { errorText } from "./widgets.js";

/**
 * Saves nothing unless the whole response has arrived.
 * @param {string} target below /v1/
 * @param {string} fileName
 */
export async function download(target, fileName) {
  announce("Downloading…");
  try {
    const response = await send(target, {});
    const file = await response.blob().catch(() => {
      throw new Error("it broke off, so nothing was saved; try again");
    });
    save(file, fileName);
    announce("Downloaded.");
  } catch (error) {
    announce(`The download failed. ${errorText(error)}`, "bad");
  }
}
