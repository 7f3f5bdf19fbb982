import { expect, test } from "vitest";
import { PendingRequests } from "./pending-requests.ts";

function waiter(name, events) {
  return {
    name,
    resolve: (value) => events.push(`${name} got ${value}`),
    reject: (error) => events.push(`${name} failed: ${error}`),
    cleanUp: () => events.push(`${name} cleaned up`),
  };
}

test("a request is cleaned up and settled once, and its id is not reused", () => {
  const events = [];
  const pending = new PendingRequests();
  const id = pending.add(waiter("a", events));
  pending.get(id).resolve("progress");
  pending.take(id)?.resolve("first");
  pending.take(id)?.resolve("second");
  expect(events).toEqual(["a got progress", "a cleaned up", "a got first"]);
  expect([id, pending.size, pending.add(waiter("b", events))]).toEqual([1, 0, 2]);
});

test("rejectAll spares unselected requests and those that a rejection adds", () => {
  const events = [];
  const pending = new PendingRequests();
  pending.add({ ...waiter("a", events), reject: () => pending.add(waiter("retry", events)) });
  pending.add(waiter("b", events));
  pending.add(waiter("c", events));
  pending.rejectAll("gone", ({ name }) => name !== "b");
  expect(events).toEqual(["a cleaned up", "c cleaned up", "c failed: gone"]);
  expect([pending.size, pending.get(2).name, pending.get(4).name]).toEqual([2, "b", "retry"]);
});

test("a request that cannot be sent does not stay pending", () => {
  const pending = new PendingRequests();
  expect(() => pending.add(waiter("a", []), () => structuredClone(() => {}))).toThrow(/cloned/);
  expect(pending.size).toBe(0);
});
