import { expect, test } from "vitest";
import { readArrivalTime } from "./arrival-time.ts";

test.each([
  [1_700_000_000_123, 1_700_000_000_123],
  [new Date(5), 5],
  ["2026-11-24T16:00:00.000Z", Date.UTC(2026, 10, 24, 16)],
  ["in 500ms", 1500],
  ["in 2s", 3000],
  ["in 1m30s", 91_000],
  ["in 0.5 s", 1500],
  ["in 10 minutes", 601_000],
  ["In an hour and 30 Min", 5_401_000],
  ["in 1 day, 2 secs", 86_403_000],
])("%s is a valid time", (at, atMs) => {
  expect(readArrivalTime(at, 1000)).toMatchObject({ kind: "time", atMs });
});

test("the keywords now and earliest-quorum are accepted", () => {
  expect(readArrivalTime("now", 0)).toEqual({ kind: "now" });
  expect(readArrivalTime("earliest-quorum", 0)).toEqual({ kind: "earliest-quorum" });
});

test.each([
  "soon",
  "in 5",
  "in 1M",
  "2027-02-30T10:00:00Z",
  "in 2 months",
  "in 1 hour 30",
  "in 1 hour and",
  "in",
  "",
  "5",
  "2026",
  Number.NaN,
  Number.POSITIVE_INFINITY,
  new Date(Number.NaN),
  undefined as never,
  null as never,
  true as never,
])("%s is refused by name", (at) => {
  expect(() => readArrivalTime(at, 0)).toThrow(/^at: expected a time .+, got /);
});
