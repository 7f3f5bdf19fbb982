// How the mesh chooses T for agents that keep their worker busy. The real planner runs in virtual time.
import { describe, expect, test } from "vitest";
import { defineAgent } from "../../base/api/actor/behavior.ts";
import { openPredictor } from "../../operations/sector/lead-times.ts";
import { JournalDisk } from "../../testing/simulator/journal-disk.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import { printedSeed } from "../support/mesh.ts";
import { meshWorld, passUntil, SimulatedMesh } from "../support/simulated-mesh.ts";

const AGENTS = 4000;
const SEED = printedSeed();

/** One worker, whose agents' turns take `costMs(agent)` of its time and then await `awaitMs`. */
async function fleet({ hasDisk = false, stateBytes = 0 } = {}) {
  const world = meshWorld(SEED, AGENTS);
  const { time } = world;
  const work = { costMs: (_agent: number) => 0, awaitMs: 0, actMs: 0 };
  let readyMs = [];
  let actMs = [];
  const behavior = defineAgent({
    init: () => ({ turns: 0 }),
    receive(state, _message, ctx) {
      state.turns++;
      time.jumpTo(time.currentMs + work.costMs(ctx.self));
      const note = () => void readyMs.push(time.currentMs);
      return work.awaitMs > 0 ? ctx.timers.sleep(work.awaitMs).then(note) : note();
    },
    act() {
      actMs.push(time.currentMs);
      time.jumpTo(time.currentMs + work.actMs);
    },
    ...(stateBytes > 0 && {
      snapshot: ({ turns }) => `${turns}`.padEnd(stateBytes),
      restore: (saved) => ({ turns: Number(saved) }),
    }),
  });
  const mesh = new SimulatedMesh(world, {
    topology: {
      sectors: 4,
      clustersPerSector: 10,
      agentsPerCluster: 100,
      classes: { CLASS_A_EDGE: 1 },
    },
    workers: 1,
    custodyBytes: 32 * 1024 * 1024,
    behavior,
    number: 1,
    hasNodes: false,
    ...(hasDisk && { disk: new JournalDisk(() => 0), isCopied: false }),
  });
  await mesh.start();
  async function finish(promise) {
    let isOver = false;
    promise.finally(() => (isOver = true)).catch(() => {});
    await passUntil(
      world,
      () => [mesh],
      time.currentMs + 600_000,
      () => isOver,
    );
    return promise;
  }
  async function cascade(operation = {}, options = {}) {
    [readyMs, actMs] = [[], []];
    const fromMs = time.currentMs;
    const { orchestrator } = mesh.mainServices.operations;
    const result = await finish(orchestrator.cascade({ payload: 1, ...operation }, options));
    const byT = readyMs.filter((ms) => ms <= result.arrivalMs).length / result.selected;
    return { result, byT, waitMs: result.arrivalMs - fromMs, acted: actMs.length };
  }
  async function cascades(count: number, before = () => {}) {
    const all = [];
    while (all.length < count) {
      before();
      all.push(await cascade());
    }
    return all;
  }
  return { mesh, time, work, cascade, cascades, finish, acted: () => actMs.length };
}

test.each([8, 32, 100, 300])(
  "with turns of %d µs ± 15 percent, every cascade after the first is READY by a T that stays near the work",
  async (turnUs) => {
    const { work, cascades } = await fleet();
    const random = new SeededRandom(SEED, "noise");
    const all = await cascades(16, () => {
      const costMs = (turnUs / 1000) * random.between(0.85, 1.15);
      work.costMs = () => costMs;
    });
    expect(Math.min(...all.slice(1).map(({ byT }) => byT))).toBeGreaterThanOrEqual(0.95);
    const longestMs = Math.max(...all.slice(3).map(({ waitMs }) => waitMs));
    const workMs = (AGENTS * turnUs) / 1000;
    expect(longestMs).toBeLessThan(Math.max(2 * workMs + 60, Math.min(5 * workMs + 60, 501)));
  },
);

test("after a handler becomes ten times as slow, one cascade misses and names the workers", async () => {
  const { work, cascade, cascades, finish, acted } = await fleet();
  work.costMs = () => 0.05;
  await cascades(4);
  work.costMs = () => 0.5;
  const { result } = await cascade();
  expect(result.quorum).toMatchObject({ achieved: false, cause: "workers" });
  expect(result.quorum.reason).toMatch(
    /the workers were too slow.*about \d+ ms would have sufficed/,
  );
  expect(result.quorum.wouldNeedMs).toBeGreaterThan(AGENTS * 0.5);
  expect(result.quorum.wouldNeedMs).toBeLessThan(2 * AGENTS * 0.5);
  await finish(result.resume());
  expect(acted()).toBe(AGENTS);
  expect((await cascades(3)).map(({ byT }) => byT)).toEqual([1, 1, 1]);
});

test("after a miss whose cause no meter sees, T allows for it, and returns when it is gone", async () => {
  const { time, work, cascades } = await fleet();
  work.costMs = () => 0.1;
  const [usual] = (await cascades(4)).slice(-1);
  let isThrottled = true;
  const throttle = () => {
    time.jumpTo(time.currentMs + 16);
    if (isThrottled) time.later(4, throttle);
  };
  throttle();
  const throttled = await cascades(8);
  expect(throttled.map(({ result }) => result.quorum.achieved)).toEqual([
    false,
    ...Array(7).fill(true),
  ]);
  isThrottled = false;
  const [last] = (await cascades(12)).slice(-1);
  expect(last.waitMs).toBeLessThan(1.1 * usual.waitMs);
});

test("a plain resume has the time that the workers need for the rest", async () => {
  const { work, cascade, finish, acted } = await fleet();
  work.costMs = () => 3;
  const { result } = await cascade({ at: "in 1s" });
  expect(result.transit * 3).toBeGreaterThan(10_000);
  expect(await finish(result.resume())).toMatchObject({ status: "SUCCESS", transit: 0 });
  expect(acted()).toBe(AGENTS);
});

test("a few slow turns of a cascade that was too soon neither put off the next T, nor name a time", async () => {
  const { work, cascade } = await fleet();
  let turns = 0;
  work.costMs = () => (++turns <= 5 ? 30 : 0.1);
  const { result } = await cascade({ at: "in 100ms" }, { windowMs: 20 });
  expect(result.quorum).toMatchObject({ achieved: false, cause: "workers" });
  expect(result.quorum.wouldNeedMs).toBeUndefined();
  const next = await cascade();
  expect(next.byT).toBe(1);
  expect(next.waitMs).toBeLessThan(5000);
});

test("a timeout before T is refused with the time that the workers need", async () => {
  const { work, cascade, cascades } = await fleet();
  work.costMs = () => 0.5;
  await cascades(2);
  const error = await cascade({ at: "in 3s" }, { timeoutMs: 1000 }).catch((thrown) => thrown);
  expect(Number(/the quorum needs (\d+) ms/.exec(error.message)[1])).toBeGreaterThan(AGENTS * 0.5);
});

test("a missed quorum names the acts if they did not fit into the window", async () => {
  const { work, cascade, finish, acted } = await fleet();
  work.actMs = 0.5;
  const { result, byT } = await cascade({ at: "in 1s" });
  expect(byT).toBe(1);
  expect(result.quorum).toMatchObject({ achieved: false, cause: "acts" });
  expect(result.quorum.recommendation).toContain("windowMs");
  await finish(result.resume());
  expect(acted()).toBe(AGENTS);
  expect((await cascade({}, { windowMs: 3000 })).result.status).toBe("SUCCESS");
});

test("agents learn neither their worker's queue, nor less than they await during it", async () => {
  const { mesh, work, cascades } = await fleet();
  Object.assign(work, { costMs: () => 0.2, awaitMs: 80 });
  const all = await cascades(5);
  expect(all.slice(1).map(({ byT }) => byT >= 0.95)).toEqual([true, true, true, true]);
  const { orchestrator } = mesh.mainServices.operations;
  for (const select of ["sector-1/cluster-1/agent-1", "sector-4/cluster-10/agent-100"]) {
    const { availableMs } = await orchestrator.forecast({ payload: 1 }, { select });
    expect(availableMs).toBeGreaterThan(80);
    expect(availableMs).toBeLessThan(130);
  }
});

test("a few costly agents do not make T late for the others, and are remembered as costly", async () => {
  const { work, cascade, cascades } = await fleet();
  work.costMs = (agent) => (agent < 100 ? 5 : 0.01);
  const costly = () => cascade({}, { select: "sector-1/cluster-1" });
  await costly();
  const [, whole] = await cascades(2);
  expect(whole.byT).toBe(1);
  expect(whole.waitMs).toBeLessThan(2 * (500 + 40));
  expect((await costly()).byT).toBeGreaterThanOrEqual(0.95);
  expect((await cascade({}, { select: "sector-4" })).waitMs).toBeLessThan(100);
});

test("stored estimates that include a worker's queue recover within three cascades", async () => {
  const { mesh, work, cascades } = await fleet();
  const { predictor } = openPredictor(mesh.plan, mesh.threads.dispatcherOf(1).view, 1);
  const random = new SeededRandom(SEED, "queue");
  // A stored state that has learned of turns of 0.1 ms.
  for (let round = 0; round < 24; round++) {
    for (let agent = 0; agent < AGENTS; agent++) {
      const delayMs = random.between(0.1, 2000);
      predictor.observe(agent, { tMs: round * 5000, weight: 1, queuedWork: 0, delayMs });
    }
  }
  work.costMs = () => 0.1;
  const waits = (await cascades(4)).map(({ waitMs }) => waitMs);
  expect(waits[0]).toBeGreaterThan(2000);
  expect(waits[3]).toBeLessThan(2 * AGENTS * 0.1);
});

test("a T that is far enough away is met by the first cascade of slow turns", async () => {
  const { work, cascade } = await fleet();
  work.costMs = () => 0.07;
  expect((await cascade({ at: "in 1s" })).byT).toBe(1);
});

test("a missed quorum names the agents if their worker had time", async () => {
  const { work, cascade } = await fleet();
  work.awaitMs = 5000;
  const { quorum } = (await cascade({ at: "in 1s" })).result;
  expect(quorum).toMatchObject({ achieved: false, cause: "agents" });
  expect(quorum.reason).toContain("they did not answer in time");
  // No answer has shown how long they need.
  expect(quorum.wouldNeedMs).toBeUndefined();
});

describe("on a disk whose syncs take half a second", () => {
  test("T leaves the time to store the cascade, and all act", async () => {
    const { mesh, cascades } = await fleet({ hasDisk: true, stateBytes: 40 });
    const fast = (await cascades(5)).at(-1);
    mesh.journal.leastWriteMs = 500;
    const slow = (await cascades(3)).at(-1);
    expect(fast.waitMs).toBeLessThan(400);
    expect(slow.waitMs).toBeGreaterThanOrEqual(1000);
    expect([slow.byT, slow.acted]).toEqual([1, AGENTS]);
  });

  test("a cascade whose states exceed the journal's memory names the disk", async () => {
    const { mesh, cascade } = await fleet({ hasDisk: true, stateBytes: 2000 });
    mesh.journal.leastWriteMs = 500;
    const { quorum } = (await cascade({ at: "in 1s" })).result;
    expect(quorum).toMatchObject({ achieved: false, cause: "disk" });
    expect(quorum.reason).toMatch(/the disk was too slow.*would have sufficed/);
  });
});
