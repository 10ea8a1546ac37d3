// Dead letters: why they were given up, and sending them again or discarding them.

import { h, name, update } from "../static/dom.js";
import { plural } from "../static/format.js";
import { Refusal, json, send } from "./api.js";
import { confirm } from "./dialogs.js";
import { address, link, reload } from "./links.js";
import { button, set } from "./widgets.js";

/** @import { Message, Seq } from "./types.js" */

/**
 * @param {Message} message
 * @param {string} header the end of its name
 */
export const aboutLetter = (message, header) => message.headers?.[`Holdfast-Dead-Letter-${header}`]?.[0] ?? "";

/** @param {Message} message */
export const isLetter = (message) => aboutLetter(message, "Stream") !== "";

/** @param {Message} letter */
export function letterFacts(letter) {
  const stream = aboutLetter(letter, "Stream"), consumer = aboutLetter(letter, "Consumer");
  return h("section", "card alarm warn", h("h3", "", "Reason: ", name(aboutLetter(letter, "Reason"))),
    h("p", "", "Consumer ", link(["streams", stream, "consumers", consumer], {}, name(consumer)), " gave up message ",
      name(aboutLetter(letter, "Sequence")), " of ", link(["streams", stream], {}, name(stream)), ", on ", name(aboutLetter(letter, "Subject")),
      `, after ${plural(Number(aboutLetter(letter, "Deliveries")), "delivery", "deliveries")}.`));
}

/**
 * Handles letters in their order, and returns the outcome. The node skips those that an earlier attempt has removed.
 * @param {string} stream
 * @param {"resend" | "discard"} action
 * @param {Message[]} letters
 */
async function handle(stream, action, letters) {
  const sequences = letters.map((letter) => letter.seq).sort((a, b) => Number(BigInt(a) - BigInt(b)));
  const verb = action === "resend" ? "sent again" : "discarded";
  try {
    /** @type {{done: Seq[], missing: Seq[]}} */
    const { done, missing } = await json(await send(address(["streams", stream, action]), { method: "POST", body: JSON.stringify({ sequences }) }));
    return `${plural(done.length, "dead letter")} ${verb}.${missing.length > 0 ? ` ${missing.length} had already gone.` : ""}`;
  } catch (error) {
    if (error instanceof Refusal && error.done.length > 0) error.message += ` (${plural(error.done.length, "dead letter")} ${verb} before that)`;
    throw error;
  }
}

/**
 * Lists where letters will be sent. Whoever may publish to their stream can choose that, so the user must see all of it.
 * @param {Message[]} letters
 */
const destinations = (letters) =>
  h("ul", "destinations", ...[...new Set(letters.map((letter) => `${aboutLetter(letter, "Subject")} in ${aboutLetter(letter, "Stream")}`))]
    .map((text) => h("li", "", name(text))));

/**
 * @param {string} stream
 * @param {() => Message[]} chosen
 * @param {() => void} after
 */
export function letterButtons(stream, chosen, after) {
  const resend = () => {
    const letters = chosen();
    confirm({
      question: `Send ${plural(letters.length, "dead letter")} again?`, action: "Send again", run: () => handle(stream, "resend", letters), after,
      details: [h("p", "", "Each is stored in its original stream with its subject and headers, and is then removed here. Every consumer of that subject gets it."), destinations(letters)],
    });
  };
  const discard = () => {
    const letters = chosen();
    confirm({
      question: `Discard ${plural(letters.length, "dead letter")}?`, action: "Discard", destroys: true, run: () => handle(stream, "discard", letters), after,
      details: [h("p", "", "This cannot be undone.")],
    });
  };
  return [button("Send again", "primary", resend), button("Discard", "", discard)];
}

/**
 * Lets the user pick letters in a table.
 * @param {string} stream
 * @param {Message[]} letters
 */
export function selection(stream, letters) {
  const checkbox = (/** @type {string} */ label) => /** @type {HTMLInputElement} */ (set(h("input", ""), { type: "checkbox", "aria-label": label }));
  const boxes = new Map(letters.map((letter) => [letter, checkbox(`Select dead letter ${letter.seq}`)]));
  const all = checkbox("Select all dead letters of this page"), summary = h("span", "muted");
  const chosen = () => letters.filter((letter) => boxes.get(letter)?.checked);
  const buttons = letterButtons(stream, chosen, reload);
  const refresh = () => {
    const { length } = chosen();
    all.checked = length === letters.length;
    all.indeterminate = length > 0 && !all.checked;
    update(summary, `${length} of ${plural(letters.length, "dead letter")} selected`);
    for (const each of buttons) each.toggleAttribute("disabled", length === 0);
  };
  for (const box of boxes.values()) box.addEventListener("change", refresh);
  all.addEventListener("change", () => {
    for (const box of boxes.values()) box.checked = all.checked;
    refresh();
  });
  refresh();
  return { all, box: (/** @type {Message} */ message) => boxes.get(message), bar: h("div", "actions picked", ...buttons, summary) };
}
