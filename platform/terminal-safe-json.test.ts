import { assert, test } from "vitest";
import { harmlessJson } from "./terminal-safe-json.ts";

test("JSON that is read on a terminal steers nothing, and says the same", () => {
  const said = { note: "\u001b[2J\u009b2J\u007f\u202eé" };
  const text = harmlessJson(JSON.stringify(said));
  assert.equal(text, '{"note":"\\u001b[2J\\u009b2J\\u007f\\u202eé"}');
  assert.deepEqual(JSON.parse(text), said);
});
