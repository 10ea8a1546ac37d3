// Dead letters: why they were given up, and sending them again or discarding them.

import { h, name } from "../static/dom.js";
import { plural } from "../static/format.js";
import { Refusal, json, send } from "./api.js";
import { confirm } from "./dialogs.js";
import { address, link, reload } from "./links.js";
import { mayPublish } from "./rights.js";
import { perVisit } from "./visit.js";
import { button, set } from "./widgets.js";

/** @import { Message, Route, Seq } from "./types.js" */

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
 * Returns the actions that the user may take on some of the letters.
 * @param {Route} route
 * @param {string} stream
 * @param {Message[]} letters
 * @param {() => Message[]} chosen
 * @param {() => void} after
 */
export function letterButtons(route, stream, letters, chosen, after) {
  const resend = () => {
    const some = chosen();
    confirm({
      question: `Send ${plural(some.length, "dead letter")} again?`, action: "Send again", run: () => handle(stream, "resend", some), after,
      details: [h("p", "", "Each is stored in its original stream with its subject and headers, and is then removed here. Every consumer of that subject gets it."), destinations(some)],
    });
  };
  const discard = () => {
    const some = chosen();
    confirm({
      question: `Discard ${plural(some.length, "dead letter")}?`, action: "Discard", destroys: true, run: () => handle(stream, "discard", some), after,
      details: [h("p", "", "This cannot be undone.")],
    });
  };
  if (letters.length === 0 || !mayPublish(route, `$JS.API.STREAM.MSG.DELETE.${stream}`)) return [];
  const maySend = letters.some((letter) => mayPublish(route, aboutLetter(letter, "Subject")));
  return [...(maySend ? [button("Send again", "primary", resend)] : []), button("Discard", "", discard)];
}

/** The sequences of the letters that the user has picked. */
const pickedIn = perVisit(() => /** @type {Set<Seq>} */ (new Set()));

/**
 * Lets the user pick letters in a table. It returns nothing if the user can do nothing with them.
 * @param {Route} route
 * @param {string} stream
 * @param {Message[]} letters
 * @param {() => void} redraw
 */
export function selection(route, stream, letters, redraw) {
  const picked = pickedIn(route), chosen = () => letters.filter(({ seq }) => picked.has(seq));
  const buttons = letterButtons(route, stream, letters, chosen, reload);
  if (buttons.length === 0) return undefined;
  /** @type {(label: string, covered: Message[]) => HTMLElement} */
  const checkbox = (label, covered) => {
    const count = covered.filter(({ seq }) => picked.has(seq)).length, checked = count === covered.length;
    const onchange = () => {
      for (const { seq } of covered) picked[checked ? "delete" : "add"](seq);
      redraw();
    };
    return Object.assign(set(h("input", ""), { type: "checkbox", "aria-label": label }), { checked, indeterminate: count > 0 && !checked, onchange });
  };
  const { length } = chosen();
  return {
    all: checkbox("Select all dead letters of this page", letters),
    box: (/** @type {Message} */ message) => isLetter(message) && checkbox(`Select dead letter ${message.seq}`, [message]),
    bar: h("div", "actions picked", ...buttons.map((each) => set(each, { disabled: length === 0 })),
      h("span", "muted", `${length} of ${plural(letters.length, "dead letter")} selected`)),
  };
}
