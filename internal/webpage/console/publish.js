// Publishing a message.

import { h, name } from "../static/dom.js";
import { bytes } from "../static/format.js";
import { idempotencyKey, json, send } from "./api.js";
import { compose, confirm, textArea } from "./dialogs.js";
import { address, reload } from "./links.js";
import { render } from "./payload.js";
import { mayPublish } from "./rights.js";
import { button, field } from "./widgets.js";

/** @import { Ack, Route, Stream } from "./types.js" */

/**
 * @param {string} subject
 * @param {string[]} headers each as NAME: VALUE
 * @param {Uint8Array<ArrayBuffer>} body
 */
function confirmPublish(subject, headers, body) {
  const target = `${address(["publish", subject])}?${new URLSearchParams(headers.map((line) => ["header", line]))}`;
  const hasID = headers.some((line) => line.startsWith("Nats-Msg-Id:"));
  const request = { method: "POST", body, headers: hasID ? undefined : { "Idempotency-Key": idempotencyKey() } }; // the same for each attempt
  confirm({
    question: "Publish this message?", action: "Publish", after: reload,
    details: [h("p", "", `${bytes(body.length)} to `, h("b", "", name(subject))), headers.length > 0 && h("pre", "card", headers.join("\n")), render(body).element],
    async run() {
      /** @type {Ack} */
      const ack = await json(await send(target, request));
      return `${ack.duplicate ? "Already stored" : "Stored"} as message ${ack.seq} of ${ack.stream}.`;
    },
  });
}

/**
 * @param {Route} route
 * @param {Stream} stream
 */
export const mayPublishTo = (route, { config }) => (config.subjects ?? []).some((filter) => mayPublish(route, filter));

/** @param {string} subject the text at the start */
export const publishButton = (subject) => button("Publish…", "", () => {
  const fields = [field("Subject", { name: "subject", value: subject, required: true }), textArea("Headers, each on a line as Name: value", "headers", 2, "")];
  compose("Publish a message", fields, "", (text, body) =>
    confirmPublish(text("subject").trim(), text("headers").split(/\r?\n/).filter((line) => line.trim()), body));
});
