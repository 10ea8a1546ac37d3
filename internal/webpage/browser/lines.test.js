import assert from "node:assert/strict";
import { test } from "node:test";
import { withEndingsOf } from "../console/lines.js";

test("an edited value keeps its line endings", () => {
  for (const [original = "", edited = "", wanted] of [
    ["", "a\nb\n", "a\nb\n"],
    ["a\r\nb\r\n", "a\nx\ny\nb\n", "a\r\nx\r\ny\r\nb\r\n"],
    ["a\r\nb", "a\nb\nc", "a\r\nb\r\nc"],
    ["a\r\na\n\n\ra\r", "a\na\n\n\na\n", "a\r\na\n\n\ra\r"],
    ["a\nb\r\nc\nd\n", "x\nb\nc\ny\n", "x\nb\r\nc\ny\n"],
    ["a\nb\n", "a\r\nc\r\n", "a\nc\n"],
  ]) assert.equal(withEndingsOf(original, edited), wanted);
});
