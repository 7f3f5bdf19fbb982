import { expect, test } from "vitest";
import { messageBody } from "./remote-turns.ts";

test("a Map and a Set reach a remote agent as an object and an array", () => {
  const ctx = { address: "a", envelope: { deadlineMs: Number.POSITIVE_INFINITY } };
  const body = messageBody("id", new Map([["tags", new Set([1])]]), ctx);
  expect(JSON.parse(body).message).toEqual({ tags: [1] });
});
