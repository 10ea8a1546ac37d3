import assert from "node:assert/strict";
import { test } from "node:test";
import { splitCommands } from "../static/format.js";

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
