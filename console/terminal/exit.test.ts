import { assert, test } from "vitest";
import { errorMessageOf } from "./exit.ts";

test("an agent's error cannot move the operator's cursor nor write to their clipboard", () => {
  const error = new Error("\u001b]52;c;aGk=\u0007\u001b[2J\u009b1mREADY\nnext line");
  assert.equal(errorMessageOf(error), "\\x1b]52;c;aGk=\\x07\\x1b[2J\\x9b1mREADY\n  next line");
});
