// How a mesh learns its remote agents' lead times in its first seconds, in virtual time.
import { expect, test } from "vitest";
import { defineAgent, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

/** Remote agents whose work and probes take what the functions say, ms. */
function remote(workMs, probeMs = workMs) {
  const probes = new Map();
  const agent = defineAgent({
    init: () => 0,
    async receive(_state, _message, ctx) {
      await ctx.timers.sleep(workMs(ctx));
      return ready();
    },
    probe(_state, ctx) {
      probes.set(ctx.self, (probes.get(ctx.self) ?? 0) + 1);
      return { rttMs: 0, processingMs: probeMs(ctx) };
    },
  });
  const topology = {
    sectors: 2,
    clustersPerSector: 5,
    agentsPerCluster: 30,
    classes: { CLASS_B_SERVERLESS: 1 },
  };
  return { probes, options: { agent, topology } };
}

test("ten seconds after the start, agents are READY as asked and the quorum is noticed just after T", async () => {
  const { probes, options } = remote(
    ({ self, random }) => 100 + self - 60 * Math.log(1 - random.next()),
  );
  await using mesh = await testMesh(options);
  await mesh.advance(10_000);
  expect(Math.min(...probes.values())).toBeGreaterThanOrEqual(16);
  const beganMs = mesh.nowMs;
  const result = await mesh.scatterGather({ payload: 1 }, { quorum: 0.98 });
  expect(result.acting.within50).toBeGreaterThan(0.95);
  expect(result.quorumMs).toBeLessThan(result.arrivalMs - beganMs + 150);
  // From then on, heartbeats are enough.
  await mesh.advance(10_000);
  const before = probes.get(0);
  await mesh.advance(10_000);
  expect(probes.get(0) - before).toBe(2);
});

test.each([
  ["is sent to again when its probes say that it has recovered", 600, [0, 0, 0]],
  ["is only tried every third time when its probes are much lighter than its work", 5, [1, 1, 0]],
])("an agent that was skipped as too slow %s", async (_name, laterProbeMs, skipped) => {
  let probeMs = 1000;
  const { options } = remote(
    ({ self }) => (self === 0 ? Math.max(probeMs, 600) : 50),
    ({ self }) => (self === 0 ? probeMs : 50),
  );
  await using mesh = await testMesh({ ...options, heartbeatMs: 600_000 });
  const select = "sector-1/cluster-1";
  for (let i = 0; i < 10; i++) await mesh.scatterGather({ payload: 1, at: "in 3s" }, { select });
  probeMs = laterProbeMs;
  const counts = [];
  for (let i = 0; i < 6; i++)
    counts.push((await mesh.scatterGather({ payload: 1, at: "in 900ms" }, { select })).skipped);
  expect([counts[0], ...counts.slice(3)]).toEqual([1, ...skipped]);
});

test("a large operation that holds knows its quorum before T, and acts at T", async () => {
  const { options } = remote(({ random }) => 100 + 100 * random.next());
  await using mesh = await testMesh({ ...options, topology: { ...options.topology, sectors: 14 } });
  await mesh.advance(10_000);
  const run = async (hold) => {
    const at = mesh.nowMs + 1000;
    let readyBeforeT = 0;
    const onProgress = ({ ready }) => {
      if (mesh.nowMs < at) readyBeforeT = ready;
    };
    const result = await mesh.scatterGather({ payload: 1, at, hold }, { onProgress });
    return { result, readyBeforeT };
  };
  // The first two are sent early in any case, because the thread is cold.
  for (let i = 0; i < 3; i++) await run(true);
  const { result, readyBeforeT } = await run(true);
  expect(readyBeforeT).toBeGreaterThan(0.99 * 2100);
  expect(result.quorumMs).toBeCloseTo(1000, 0);
  expect(result.acting.p99).toBeLessThan(2);
  expect(result.idleMs - (await run(false)).result.idleMs).toBeGreaterThan(35);
});
