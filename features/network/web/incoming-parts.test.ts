import { expect, test } from "vitest";
import { IncomingParts } from "./incoming-parts.ts";

const START = `["cancel",1,"${"x".repeat(2000)}`;

test("parts are joined, and a part at offset 0 begins again", () => {
  const parts = new IncomingParts();
  for (const _ of [1, 2]) expect(parts.add(["part", 0, START, false], 3000)).toBeUndefined();
  expect(parts.add(["part", START.length, '"]', true], 3000)?.[1]).toBe(1);
});

test.each([
  [7, '"]', true, /part.offset/],
  [START.length, "x", false, /at least 1024/],
  [START.length, "é".repeat(1024), false, /maxMessageBytes/],
  [START.length, '"],["cancel",2]', true, /one whole frame/],
  [0, '["part",0,"",true]', true, /one whole frame/],
  [START.length, "", true, /expected a JSON array/],
])("a bad part %# is refused", (offset, text, isLast, message) => {
  const parts = new IncomingParts();
  parts.add(["part", 0, START, false], 3000);
  expect(() => parts.add(["part", offset, text, isLast], 3000)).toThrow(message);
});
