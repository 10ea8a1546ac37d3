// Shows a remedy with the commands that carry it out. Each command has a button that copies it.

import { h, prose } from "./dom.js";
import { sentence } from "./format.js";

/** @typedef {{kind: string, remedy: string, account?: string, stream?: string, consumer?: string, removed?: boolean}} Finding */
/** @typedef {[purpose: string, command: string]} Step */

/** @param {string} word */
const shellWord = (word) => (/^[\w-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/**
 * Returns a step of the nats tool. It finds the stream in the account of its login.
 * @param {string} purpose
 * @param {string} command
 * @param {Finding} finding
 * @returns {Step[]}
 */
function nats(purpose, command, { account, stream, consumer, removed }) {
  const names = command.startsWith("consumer") ? [stream, !removed && consumer] : [stream];
  const words = names.map((name) => (name && !name.includes(".") ? shellWord(name) : "")); // NATS Streaming's names have a dot
  const login = account && account !== "$G" ? `, as a user of the account ${account}` : "";
  return words.includes("") ? [] : [[purpose + login, `nats ${command} -- ${words.join(" ")}`]];
}

/** @param {Finding} finding */
const editStream = (finding) => nats("Edit the stream, unless a file defines it", "stream edit -i", finding);
/** @param {Finding} finding */
const editConsumer = (finding) => nats("Edit the consumer, unless a file defines it", "consumer edit -i", finding);

/** @type {Step} */
const reload = ["Apply an edited file, on each member", "sudo holdfast reload"];
/** @type {Step} */
const log = ["Read the node's log", "sudo journalctl -u holdfast"];
/** @type {Step} */
const clients = ["List the clients", "sudo holdfast clients --all"];
/** @type {Step} */
const streams = ["List the streams by size", "nats stream report"];

/** The steps for the kinds whose remedies may name no command for their main part. @type {Record<string, (finding: Finding) => Step[]>} */
const stepsOfKind = {
  lost_messages: (f) => (f.remedy.includes("raise the stream's") ? editStream(f) : []),
  refused_messages: (f) => (f.remedy.includes("raise the stream's") ? editStream(f) : []),
  will_lose_messages: editStream,
  max_ack_pending: editConsumer,
  redelivering: editConsumer,
  no_worker: (f) => (f.remedy.includes("delete the consumer") ? nats("Delete the consumer", "consumer rm", f) : nats("Look at the consumer", "consumer info", f)),
  small_pulls: (f) => nats("Find the position of the consumer", "consumer info", f),
  dead_letters: (f) => nats("Find the subject of the dead letters", "consumer info", f),
  disk_filling: () => [streams],
  memory_filling: () => [streams],
  low_memory: (f) => (f.stream ? editStream(f) : [streams]),
  client_memory: () => [clients],
  refused_device: () => [["List the refusals", "sudo holdfast losses"]],
  refused_inbox: () => [reload],
  rate_limited: () => [reload],
  site_limit: () => [reload],
  archive_behind: () => [log],
  mqtt_slow_subscriber: () => [clients],
  mqtt_shared_client_id: () => [clients],
  mqtt_ignored_messages: (f) => (f.remedy.includes("reload") ? [reload] : []),
  mqtt_failed_logins: () => [log],
  mqtt_weak_certificates: () => [log, reload],
};

/**
 * Adds the button to a command. A live page keeps its elements, so the button copies whatever stands before it.
 * @param {HTMLElement} code
 */
function copyable(code) {
  const button = Object.assign(h("button", "copy"), { type: "button", title: "Copy the command" });
  button.addEventListener("click", () => {
    const command = button.previousElementSibling ?? code;
    getSelection()?.selectAllChildren(command);
    addEventListener("copy", (event) => { // the browser itself would change the blanks in a name
      event.clipboardData?.setData("text/plain", command.textContent ?? "");
      event.preventDefault();
    }, { once: true });
    // Unlike navigator.clipboard, this also works on a page without TLS.
    if (document.execCommand("copy")) button.animate({ color: ["var(--good)", "var(--good)"], scale: [1.3, 1] }, 600);
  });
  return [code, button];
}

/**
 * Is prose with a button for each command.
 * @param {string} text
 */
export const withButtons = (text) => prose(text).flatMap((part) => (part instanceof HTMLElement ? copyable(part) : [part]));

/**
 * @param {Finding} finding
 * @param {string} lead stands before the remedy
 */
export function remedy(finding, lead = "") {
  const steps = stepsOfKind[finding.kind]?.(finding) ?? [];
  return [h("p", "", lead, ...withButtons(sentence(finding.remedy))), ...steps.map(([purpose, command]) => h("p", "step", `${purpose}: `, ...copyable(h("code", "", command))))];
}
