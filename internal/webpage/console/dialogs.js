// Every change is confirmed in a dialog, which also shows its error and lets the user try again.

import { find, h, update } from "../static/dom.js";
import { withEndingsOf } from "./lines.js";
import { button, errorText, field, form, set } from "./widgets.js";

/** @import { Child } from "../static/dom.js" */

/**
 * Ignores the second tap of a double tap. That must not answer a question that the first one has brought up.
 * @param {HTMLDialogElement} dialog
 */
const ignoreDoubleTap = (dialog) => dialog.animate({ pointerEvents: ["none", "none"] }, 600);

/**
 * Opens a dialog with a form. It is removed when it closes.
 * @param {string} title
 * @param {Child[]} content
 * @param {HTMLElement} accept
 * @param {Parameters<typeof form>[1]} submit
 */
function open(title, content, accept, submit) {
  const dialog = /** @type {HTMLDialogElement} */ (set(h("dialog", "card"), { "aria-label": title }));
  dialog.append(form("", submit, h("h2", "", title), ...content, h("div", "actions", button("Cancel", "", () => dialog.close()), accept)));
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  ignoreDoubleTap(dialog);
  return dialog;
}

export function closeDialogs() {
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
}

/**
 * Tells the user the outcome of an action, until the next view.
 * @param {string} text
 * @param {"good" | "bad"} tone
 */
export function announce(text, tone = "good") {
  const outcome = find("#outcome");
  outcome.className = `card banner ${tone}`;
  update(outcome, !!text && text);
}

/**
 * Asks before a change.
 * @param {object} change
 * @param {string} change.question
 * @param {Child[]} change.details
 * @param {string} change.action the label of the button
 * @param {boolean} [change.destroys]
 * @param {() => Promise<string>} change.run returns the outcome; it runs again if the user repeats it after an error
 * @param {() => void} change.after shows the next view
 */
export function confirm({ question, details, action, destroys, run, after }) {
  const accept = h("button", destroys ? "danger" : "primary", action), problem = set(h("p", "problem"), { role: "alert" });
  const dialog = open(question, [...details, problem], accept, async () => {
    if (accept.ariaBusy) return;
    accept.ariaBusy = "true";
    update(problem);
    try {
      const outcome = await run();
      closeDialogs();
      addEventListener("hashchange", () => announce(outcome), { once: true }); // after the router has cleared it
      after();
    } catch (error) {
      ignoreDoubleTap(dialog);
      if (dialog.open) update(problem, errorText(error));
      else announce(errorText(error), "bad");
    }
    accept.ariaBusy = null;
  });
}

/**
 * Asks for a payload, as text or as a file, beside other fields.
 * @param {string} title
 * @param {Child[]} fields
 * @param {string} initial the text at the start
 * @param {(text: (field: string) => string, payload: Uint8Array<ArrayBuffer>) => void} review
 */
export function compose(title, fields, initial, review) {
  const content = [...fields, textArea("Data", "data", 7, initial), field("Or a file", { name: "file", type: "file" })];
  open(title, content, h("button", "primary", "Continue"), async (text, data) => {
    const file = data.get("file"), edited = withEndingsOf(initial, text("data"));
    review(text, file instanceof File && file.name ? new Uint8Array(await file.arrayBuffer()) : new TextEncoder().encode(edited));
  });
}

/**
 * @param {string} label
 * @param {string} name
 * @param {number} rows
 * @param {string} text
 */
export const textArea = (label, name, rows, text) =>
  h("label", "", h("small", "", label), set(h("textarea", "", text), { name, rows: String(rows), spellcheck: "false", autocapitalize: "off" }));
