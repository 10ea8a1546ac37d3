import assert from "node:assert/strict";
import { test } from "node:test";
import { duration, splitCommands } from "../static/format.js";

/** @param {string} text */
const commands = (text) => splitCommands(text).filter((part) => part.isCommand).map((part) => part.text);

test("the node's commands are found, and backticks in users' names stay text", () => {
  const remedy = ": run `holdfast losses --clear`, or `sudo systemctl restart holdfast`";
  const names = ['"`reboot`"', '"`holdfast discard 1`"', '"a`"', String.raw`"a\"` + '`holdfast found`"', "`reboot`", "a`", "`nats\u00a0x`"];
  for (const name of names) {
    const text = `stream ${name} is full${remedy}`;
    assert.deepEqual(commands(text), ["holdfast losses --clear", "sudo systemctl restart holdfast"], name);
    assert.equal(splitCommands(text)[0]?.text, `stream ${name} is full: run `);
  }
});

test("a duration has one unit, in words", () => {
  const texts = [0, 1, 119.9, 120, 7199, 7200, 47.9 * 3600, 2.9 * 86_400, 700 * 86_400, 1200 * 86_400].map(duration);
  assert.equal(texts.join(", "), "0 seconds, 1 second, 119 seconds, 2 minutes, 119 minutes, 2 hours, 47 hours, 2 days, 700 days, 3 years");
});
