import { describe, expect, test } from "vitest";
import {
  fixedWindow,
  type SimulatedEndpoint,
  simulateSwarm,
  tokenBucket,
} from "../../../test/support/simulated-endpoints.ts";
import { SlotQueue } from "./slot-queue.ts";

const SEED = Number(process.env.SEED ?? 1);

/** Within a factor of two of the middle. */
const around = (middle: number, chance: () => number): number => middle * 2 ** (2 * chance() - 1);

const ANSWERS: Record<string, SimulatedEndpoint["times"]> = {
  equal: () => [600, 0],
  streamed: (chance) => [around(300, chance), around(2000, chance)],
  unstreamed: (chance) => [around(1500, chance), 0],
  "partly cached": (chance) => [chance() < 0.1 ? 50 : around(3000, chance), 0],
  "suddenly slower": (_, nowMs) => [nowMs < 5000 ? 200 : 4000, 0],
};

describe.each(Object.entries(ANSWERS))("with %s answers", (_, times) => {
  test.each([
    [false, 4],
    [false, 20],
    [false, 100],
    [true, 4],
    [true, 20],
    [true, 100],
  ])("a swarm keeps an endpoint busy (queues: %s, slots: %i)", async (queues, slots) => {
    const calls = Math.max(1000, 100 * slots);
    const outcome = await simulateSwarm(calls, { times, queues, slots: () => slots }, SEED);
    expect(outcome.workMs / slots / outcome.elapsedMs).toBeGreaterThan(0.85);
    expect(outcome.refusedShare).toBeLessThan(0.1);
    // Without the limit, the last request would wait for nearly the whole time.
    expect(outcome.longestWaitMs).toBeLessThan(outcome.elapsedMs / 5);
  });
});

const QUOTAS = [60, 200, 600, 3000].flatMap((perMinute) => [
  { perMinute, networkMs: 10, answers: "streamed" },
  { perMinute, networkMs: 100, answers: "streamed" },
  { perMinute, networkMs: 100, answers: "equal" },
]);

describe.each(QUOTAS)("a swarm uses a quota (%o)", ({ perMinute, networkMs, answers }) => {
  test.each([
    ["renewed each minute", () => fixedWindow(perMinute), 240_000],
    ["renewed continuously", () => tokenBucket(perMinute, perMinute), 240_000],
    ["enforced each second", () => tokenBucket(perMinute, perMinute / 60), 299_000],
  ])("%s", async (_, quota, leastMs) => {
    const endpoint = { times: ANSWERS[answers], quota: quota(), networkMs };
    const { elapsedMs, refusedShare } = await simulateSwarm(5 * perMinute, endpoint, SEED);
    expect(leastMs / elapsedMs).toBeGreaterThan(0.85);
    expect(refusedShare).toBeLessThan(0.1);
  });
});

test("a renewed window is used at once, to its last request", async () => {
  const endpoint = { times: () => [1000, 0] as const, quota: fixedWindow(1000), networkMs: 100 };
  const { elapsedMs, refusedShare } = await simulateSwarm(2000, endpoint, SEED);
  expect(61_000 / elapsedMs).toBeGreaterThan(0.95);
  expect(refusedShare).toBeLessThan(0.1);
});

test.each([
  [600, 10, 10, 300_000],
  [600, 10, 100, 300_000],
  [600, 600, 100, 240_000],
  [60, 1, 100, 300_000],
])(
  "a swarm follows an unnamed quota of %i that saves up %i (%i ms away)",
  async (perMinute, burst, networkMs, leastMs) => {
    const quota = tokenBucket(perMinute, burst);
    const endpoint = { times: ANSWERS.equal, quota, isTerse: true, networkMs };
    const { elapsedMs, refusedShare } = await simulateSwarm(5 * perMinute, endpoint, SEED);
    expect(leastMs / elapsedMs).toBeGreaterThan(0.85);
    expect(refusedShare).toBeLessThan(0.1);
  },
);

test("an endpoint without limits gets 3,000 requests in five rounds", async () => {
  const { elapsedMs } = await simulateSwarm(3000, { times: () => [3000, 0] });
  expect(elapsedMs).toBeLessThan(15_500);
});

test.each([
  ["more slots", (nowMs: number) => (nowMs < 20_000 ? 10 : 200), 43_000],
  ["an outage", (nowMs: number) => (nowMs > 10_000 && nowMs < 20_000 ? 0 : 100), 58_000],
])("the limit recovers after %s", async (_, slots, leastMs) => {
  const { elapsedMs, refusedShare } = await simulateSwarm(8000, { times: ANSWERS.equal, slots });
  expect(leastMs / elapsedMs).toBeGreaterThan(0.85);
  expect(refusedShare).toBeLessThan(0.1);
});

test("slots go by rank and then by arrival, and a thread's restart frees its own", async () => {
  const queue = new SlotQueue(1, {
    clock: { nowMs: () => 0 },
    later: () => () => {},
    onPauseChange() {},
    onLongPause() {},
    onKeepsRefusing() {},
  });
  const served: string[] = [];
  const take = (id: string, thread: number, rank: number) =>
    queue.serve({ slot: "take", id, thread, rank })?.then((has) => served.push(`${id} ${has}`));
  const release = (id: string) => queue.serve({ slot: "release", id, outcome: { type: "other" } });
  const all = [
    ...[take("held", 1, 2), take("lost", 1, 2), take("early", 2, 2)],
    ...[take("withdrawn", 2, 2), take("late", 2, 2), take("urgent", 2, 6)],
  ];
  release("withdrawn");
  queue.serve({ slot: "reset", thread: 1 });
  release("urgent");
  release("early");
  await Promise.all(all);
  expect(served).toEqual([
    ...["held true", "withdrawn false", "lost false"],
    ...["urgent true", "early true", "late true"],
  ]);
});

test("a swarm follows an unnamed quota that is renewed each minute", async () => {
  const quota = fixedWindow(600);
  const endpoint = { times: ANSWERS.streamed, quota, isTerse: true, networkMs: 100 };
  const { elapsedMs, refusedShare } = await simulateSwarm(3000, endpoint, SEED);
  expect(240_000 / elapsedMs).toBeGreaterThan(0.85);
  expect(refusedShare).toBeLessThan(0.1);
});

test.each([
  [0, 2000],
  [100, 2000],
  [400, 2000],
  [1500, 5000],
  [400, 30_000],
])("one pause at %i ms for %i ms does not slow a swarm for long", async (fromMs, pauseMs) => {
  // Another user of the same key has used the quota up once.
  const quota = (nowMs: number) => (nowMs < fromMs ? 0 : Math.max(0, fromMs + pauseMs - nowMs));
  const endpoint = { times: ANSWERS.equal, networkMs: 100 };
  const without = await simulateSwarm(1000, endpoint, SEED);
  const { elapsedMs } = await simulateSwarm(1000, { ...endpoint, quota }, SEED);
  expect(elapsedMs - pauseMs - without.elapsedMs).toBeLessThan(10_000);
});
