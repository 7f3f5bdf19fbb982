import { expect, test } from "vitest";
import { crashLines } from "./agent-health.ts";

const crashesAt = (...seconds) =>
  seconds.map((second) => ({
    atMs: second * 1000,
    subject: "office/poller",
    error: "no url",
    exception: {},
    decision: "restart",
  }));

test("an agent keeps crashing from its third crash, until it has outlived its usual time between them", () => {
  expect(crashLines(crashesAt(600, 300), 601_000)).toEqual([]);
  expect(crashLines(crashesAt(600, 300, 0), 1_400_000)).toMatchObject([
    { cure: "inspect office/poller" },
  ]);
  expect(crashLines(crashesAt(600, 300, 0), 1_600_000)).toEqual([]);
});
