import { assert, test } from "vitest";
import { harmlessJson } from "./terminal-safe-json.ts";

test("JSON printed on a terminal cannot control it, and parses to the same value", () => {
  const said = { note: "\u001b[2J\u009b2J\u007f\u202eé" };
  const text = harmlessJson(JSON.stringify(said));
  assert.equal(text, '{"note":"\\u001b[2J\\u009b2J\\u007f\\u202eé"}');
  assert.deepEqual(JSON.parse(text), said);
});
