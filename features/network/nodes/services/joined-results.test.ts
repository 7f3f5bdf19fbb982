import { expect, test } from "vitest";
import { JoinedResults } from "./joined-results.ts";

test("a result that no node has fetched leaves no timer after the close", () => {
  const timers = new Set();
  const later = (_delayMs, act) => {
    timers.add(act);
    return () => timers.delete(act);
  };
  const results = new JoinedResults({ handle() {} }, later);
  results.offer({ operationId: "a", outcomes: [] });
  expect(timers.size).toBe(1);
  results.close();
  expect(timers.size).toBe(0);
});
