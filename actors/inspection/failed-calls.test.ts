import { expect, test } from "vitest";
import {
  FailedCalls,
  MAX_FAILED_CALL_BYTES,
  MAX_FAILED_CALLS,
  MAX_KEPT_CALL_BYTES,
  MAX_KEPT_CALLS,
} from "./failed-calls.ts";

const MIB = 1024 * 1024;
const callOf = (id, length, target = "a:1") => ({
  letter: { id, target },
  record: { payload: { bytes: { length } } },
});

test.each([
  ["number", 1, MAX_FAILED_CALLS, MAX_KEPT_CALLS],
  ["bytes", MIB, MAX_FAILED_CALL_BYTES / MIB, MAX_KEPT_CALL_BYTES / MIB],
])("by their %s, letters refuse calls long before one is deleted", (_, length, full, kept) => {
  const evicted = [];
  const calls = new FailedCalls(({ letter }) => evicted.push(letter.id));
  let id = 0;
  while (!calls.refuses("a:1")) calls.set(callOf(++id, length));
  expect([id, calls.refuses("a:2")]).toEqual([full, false]);
  while (evicted.length === 0) calls.set(callOf(++id, length));
  expect([calls.count, evicted]).toEqual([kept, [1]]);
});

test("a start deletes no letter for its size, because the store has had no time to take it", () => {
  const calls = new FailedCalls(() => expect.unreachable());
  for (let id = 1; id <= 1000; id++) calls.restore(callOf(id, MIB));
  calls.set(callOf(1001, MIB));
  expect(calls.count).toBe(1001);
});
