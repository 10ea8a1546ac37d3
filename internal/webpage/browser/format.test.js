import assert from "node:assert/strict";
import { test } from "node:test";
import { exactDuration } from "../console/durations.js";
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

test("the duration of a configuration is exact", () => {
  const texts = [30e9, 90e9, 250e6, 1.5e9, 7 * 86_400e9, 1].map((nanoseconds) => exactDuration(BigInt(nanoseconds)));
  assert.equal(texts.join(", "), "30 s, 1 min 30 s, 250 ms, 1 s 500 ms, 7 d, 1 ns");
});
