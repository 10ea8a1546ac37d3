import assert from "node:assert/strict";
import { test } from "node:test";
import { mayPublish } from "../console/rights.js";

test("a user may publish to a filter if one of its subjects is allowed and not denied", () => {
  /** @type {[allow: string[] | undefined, deny: string[], filter: string, may: boolean][]} */
  const cases = [
    [undefined, [], "a.b", true], [undefined, [">"], "a.b", false], [undefined, ["a.b"], "a.*", true], [undefined, ["a.*"], "a.>", true],
    [["a.b"], [], "a.>", true], [["a.>"], [], "a", false], [["a"], [], "a.>", false], [["*.b"], [], "a.*", true], [["a.*"], [], "a.b.c", false],
    [["*.b"], ["a.b"], "a.*", false], [["a.b", "a.c"], ["*.b"], "a.*", true], [["b.>"], [], "a.>", false],
  ];
  for (const [allow, deny, filter, may] of cases) {
    const caller = { user: "u", account: "", admin: false, node: "", cluster: "", publish: { allow, deny } };
    assert.equal(mayPublish({ caller }, filter), may, JSON.stringify([allow, deny, filter]));
  }
});
