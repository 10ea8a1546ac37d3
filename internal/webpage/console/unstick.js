// What an administrator can do at a stuck consumer.

import { h, name } from "../static/dom.js";
import { duration, exact } from "../static/format.js";
import { Refusal, get, send } from "./api.js";
import { secondsUntil } from "./clock.js";
import { confirm } from "./dialogs.js";
import { address, link, reload } from "./links.js";
import { preview } from "./payload.js";
import { perVisit } from "./visit.js";
import { button, set, table } from "./widgets.js";

/** @import { Child } from "../static/dom.js" */
/** @import { Consumer, Finding, Message, Page, Route, Seq } from "./types.js" */

/** By the names of their routes. # stands for the sequence of the message. */
const actions = {
  "retry": { label: "Retry now", question: "Retry message # now?", outcome: "Message # is ready for the next free worker.",
    detail: "Its wait ends, and the new delivery counts towards max_deliver. A worker that still has it may process it too." },
  "give-up": { label: "Give up", question: "Give up message #?", outcome: "Message # is now a dead letter.",
    detail: "It moves to the dead letters, and this consumer goes on without it. You can send it again from there." },
  "pause": { label: "Pause", question: "Pause this consumer?", outcome: "The consumer is paused.",
    detail: "It delivers nothing until you resume it. The stream's limits still remove the messages that wait." },
  "resume": { label: "Resume", question: "Resume this consumer?", outcome: "The consumer delivers again.",
    detail: "Its workers get the messages that wait." },
  "clear-losses": { label: "Clear losses", question: "Clear these losses?", outcome: "The losses are cleared.",
    detail: "The cluster forgets their counts and sequences, and their finding ends. No message comes back." },
};

/** The beginnings of the unacknowledged messages. */
const knownPreviews = perVisit(() => /** @type {Map<Seq, Message | undefined>} */ (new Map()));

/**
 * @param {keyof typeof actions} action
 * @param {{stream: string, consumer: string, seq?: Seq, message?: Message}} target The consumer may be "".
 */
function actionButton(action, { stream, consumer, seq, message }) {
  const { label, question, detail, outcome } = actions[action];
  return button(label, "", () => confirm({
    question: question.replace("#", String(seq)), action: label, destroys: action === "give-up" || action === "clear-losses", after: reload,
    details: [
      h("p", "muted", ...(consumer ? ["Consumer ", name(consumer), " of "] : ["Stream "]), name(stream)),
      message && h("p", "", h("bdi", "clipped", message.subject), preview(message)),
      h("p", "", detail),
    ],
    run: async () => {
      await send(address(["streams", stream, ...(consumer ? ["consumers", consumer] : []), action], { seq }), { method: "POST" });
      return outcome.replace("#", String(seq));
    },
  }));
}

/** @param {Consumer} c */
export const pauseButton = (c) => actionButton(c.paused ? "resume" : "pause", { stream: c.stream_name, consumer: c.name });

/**
 * @param {string} stream
 * @param {string} consumer "" for the stream's own losses and refusals
 */
export const clearButton = (stream, consumer) => actionButton("clear-losses", { stream, consumer });

/**
 * Returns the controls that carry out the remedies of one consumer or stream.
 * @param {Finding[]} findings
 * @param {string} stream
 * @param {string} consumer
 */
export const remedyButtons = (findings, stream, consumer) => [
  findings.some(({ kind, remedy }) => kind === "no_worker" && remedy.includes("pause")) && actionButton("pause", { stream, consumer }),
  findings.some(({ kind }) => kind === "dead_letters") && set(link(["dead-letters"], {}, "Open the dead letters"), { class: "button" }),
  findings.some(({ clearable }) => clearable) && clearButton(stream, consumer),
].filter((control) => control !== false);

/**
 * Reads the beginning of each message once in a visit. A message stays undefined if the user may not read it.
 * @param {Route} route
 * @param {string} stream
 * @param {Seq[]} sequences
 */
async function previews(route, stream, sequences) {
  const known = knownPreviews(route);
  for (const seq of known.keys()) {
    if (!sequences.includes(seq)) known.delete(seq);
  }
  for (const seq of sequences.filter((each) => !known.has(each))) {
    try {
      /** @type {Page<Message>} */
      const page = await get(route, ["streams", stream, "messages"], { seq, limit: 1, preview: 200 });
      known.set(seq, page.items.find((message) => message.seq === seq));
    } catch (error) {
      if (error instanceof Refusal && !error.passes) known.set(seq, undefined);
    }
  }
  return known;
}

/** @param {string | undefined} due */
function dueText(due) {
  if (!due) return "never";
  const seconds = secondsUntil(due);
  return seconds > 0 ? `in ${duration(seconds)}` : "now";
}

/**
 * Lists the oldest messages that await their ack.
 * @param {Route} route
 * @param {Consumer} c
 * @param {boolean} mayAct
 * @returns {Promise<Child[]>}
 */
export async function unackedList(route, c, mayAct) {
  if (!c.unacked) return [];
  const messages = await previews(route, c.stream_name, c.unacked.map(({ seq }) => seq));
  const rows = c.unacked.map((row) => ({ ...row, message: messages.get(row.seq) }));
  const buttons = (/** @type {(typeof rows)[number]} */ { seq, message }) => {
    const target = { stream: c.stream_name, consumer: c.name, seq, message };
    return h("div", "actions", actionButton("retry", target), c.dead_letters && actionButton("give-up", target));
  };
  return [
    h("h2", "", "Unacknowledged messages"),
    table(rows, "",
      ["Message", "", ({ seq }) => link(["streams", c.stream_name, "messages", seq], {}, String(seq))],
      ["Subject and data", "wide", ({ message }) => (message ? h("div", "", h("bdi", "clipped", message.subject), preview(message)) : h("i", "muted", "not shown"))],
      ["Deliveries", "number optional", ({ deliveries }) => exact(deliveries)],
      ["Wait ends", "number optional", ({ due }) => dueText(due)],
      mayAct && ["Actions", "", buttons]),
    c.num_ack_pending > c.unacked.length && h("p", "note", `These are the oldest ${c.unacked.length}.`),
    mayAct && !c.dead_letters && h("p", "note", "You cannot give up a message here, because this consumer has no dead letters, and the message would be lost. Set ",
      h("code", "", "holdfast.dead_letter"), " in its metadata."),
  ];
}
