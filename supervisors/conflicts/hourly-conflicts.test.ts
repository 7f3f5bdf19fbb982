import { expect, test, vi } from "vitest";
import type { Log } from "../../base/api/actor/ports.ts";
import type { ConflictMinute } from "../../base/api/services/conflict-log.ts";
import { HourlyConflicts } from "./hourly-conflicts.ts";

async function open(stored: readonly ConflictMinute[]) {
  const time = { nowMs: 0 };
  const minutes = vi.fn(async () => stored);
  const warn = vi.fn();
  const lines = { warn } as unknown as Log;
  const live: string[] = [];
  const ports = { log: { minutes }, nowMs: () => time.nowMs, lines, liveWriters: () => live };
  const hourly = new HourlyConflicts(ports);
  await hourly.open();
  async function refreshAfter(ms: number): Promise<void> {
    time.nowMs += ms;
    hourly.refresh();
    await new Promise(setImmediate);
  }
  return { hourly, live, time, minutes, warn, refreshAfter };
}

test("a writer's conflicts count while it is no live node, for an hour", async () => {
  const { hourly, live, time } = await open([
    { atMs: 0, count: 1 },
    { atMs: 0, count: 2, elsewhere: "lost" },
    { atMs: 0, count: 4, elsewhere: "live" },
  ]);
  live.push("live");
  expect([hourly.earlier(), hourly.departed()]).toEqual([1, 2]);
  time.nowMs = 3_600_001;
  expect([hourly.earlier(), hourly.departed()]).toEqual([0, 0]);
});

test("a later read adds the other writers' conflicts, and not those of this process", async () => {
  const { hourly, minutes, refreshAfter } = await open([]);
  minutes.mockResolvedValue([
    { atMs: 0, count: 1 },
    { atMs: 0, count: 2, elsewhere: "lost" },
  ]);
  await refreshAfter(1_000);
  expect(minutes).toHaveBeenCalledOnce();
  await refreshAfter(4_000);
  expect([hourly.earlier(), hourly.departed()]).toEqual([0, 2]);
});

test("failing reads keep the count, and are logged once", async () => {
  const { hourly, minutes, warn, refreshAfter } = await open([
    { atMs: 0, count: 2, elsewhere: "lost" },
  ]);
  minutes.mockRejectedValue(new Error("down"));
  await refreshAfter(5_000);
  await refreshAfter(5_000);
  expect([minutes.mock.calls.length, warn.mock.calls.length]).toEqual([3, 1]);
  expect(hourly.departed()).toBe(2);
});

test("reads become rare, until a node joins or leaves", async () => {
  const { live, minutes, refreshAfter } = await open([]);
  for (let second = 0; second < 600; second++) await refreshAfter(1_000);
  expect(minutes).toHaveBeenCalledTimes(10);
  live.push("new");
  for (let second = 0; second < 3; second++) await refreshAfter(1_000);
  expect(minutes).toHaveBeenCalledTimes(12);
});
