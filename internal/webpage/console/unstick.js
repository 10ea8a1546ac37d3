// What an administrator can do at a stuck consumer.

import { h, name } from "../static/dom.js";
import { duration, exact } from "../static/format.js";
import { send } from "./api.js";
import { confirm } from "./dialogs.js";
import { address, link, reload } from "./links.js";
import { button, set, table } from "./widgets.js";

/** @import { Child } from "../static/dom.js" */
/** @import { Consumer, Seq } from "./types.js" */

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
};

/**
 * A live view keeps its elements and their listeners, so a button reads its action from its attributes.
 * @param {Consumer} consumer
 * @param {keyof typeof actions} action
 * @param {Seq} [seq]
 */
function actionButton({ stream_name: stream, name: consumer }, action, seq) {
  const element = button(actions[action].label, "", () => {
    const chosen = /** @type {keyof typeof actions} */ (element.dataset.action), message = element.dataset.seq;
    const { label, question, detail, outcome } = actions[chosen];
    confirm({
      question: question.replace("#", message ?? ""), action: label, destroys: chosen === "give-up", after: reload,
      details: [h("p", "muted", "Consumer ", name(consumer), " of ", name(stream)), h("p", "", detail)],
      run: async () => {
        await send(address(["streams", stream, "consumers", consumer, chosen], { seq: message }), { method: "POST" });
        return outcome.replace("#", message ?? "");
      },
    });
  });
  return set(element, { "data-action": action, "data-seq": seq === undefined ? undefined : String(seq) });
}

/** @param {Consumer} consumer */
export const pauseButton = (consumer) => actionButton(consumer, consumer.paused ? "resume" : "pause");

/** @param {string | undefined} due */
function dueText(due) {
  if (!due) return "never";
  const seconds = (Date.parse(due) - Date.now()) / 1000;
  return seconds > 0 ? `in ${duration(seconds)}` : "now";
}

/**
 * Lists the oldest messages that await their ack.
 * @param {Consumer} c
 * @param {boolean} mayAct
 * @returns {Child[]}
 */
export const unackedList = (c, mayAct) => !c.unacked ? [] : [
  h("h2", "", "Unacknowledged messages"),
  table(c.unacked, "",
    ["Message", "wide", ({ seq }) => link(["streams", c.stream_name, "messages", seq], {}, String(seq))],
    ["Deliveries", "number optional", ({ deliveries }) => exact(deliveries)],
    ["Wait ends", "number optional", ({ due }) => dueText(due)],
    mayAct && ["Actions", "", ({ seq }) => h("div", "actions", actionButton(c, "retry", seq), c.dead_letters && actionButton(c, "give-up", seq))]),
  c.num_ack_pending > c.unacked.length && h("p", "note", `These are the oldest ${c.unacked.length}.`),
];
