// The message weight that a behavior reports is used to plan its lead time, on main and on the workers.
import { assert, test } from "vitest";
import { call, createMesh, SMALL, until } from "../support/mesh.ts";

const MODULE = `data:text/javascript,${encodeURIComponent(`
  globalThis.weighed = [];
  export default {
    init: () => 0,
    receive: () => ({ state: 1, value: globalThis.weighed }),
    weigh(message) {
      globalThis.weighed.push(message.words);
      return message.words;
    },
  };
`)}`;

/** Takes 200 ms for any request, and declares that its time depends on weight. */
const BY_WEIGHT = `data:text/javascript,${encodeURIComponent(`
  export default {
    init: () => 0,
    receive: () => new Promise((done) => setTimeout(done, 200, { state: 1 })),
    weigh: (message) => message.words,
    takesByWeight: true,
  };
`)}`;

test("for a weight-based agent, one measured weight lets worker and main predict any other", async () => {
  await using mesh = await createMesh({ ...SMALL, agent: BY_WEIGHT });
  const select = "sector-1/cluster-1/agent-1";
  const heavy = { payload: { words: 10_000 }, at: "in 2s" };
  // An agent with few measurements is still sent the operation.
  await until("it is known to be too slow for that", async () => {
    await call(mesh, select, { words: 10 });
    return (await mesh.forecast(heavy, { select })).skipped === 1;
  });
  const [foretold] = (await mesh.forecast(heavy, { select })).skips;
  assert(foretold.reason === "insufficient_lead_time");
  assert.isAbove(foretold.wouldNeedMs, 1_000 * 190);
  const result = await mesh.scatterGather(heavy, { select: "sector-1/cluster-1" });
  const planned = [...result.plan()].find(({ address }) => address === select);
  assert(planned?.status === "SKIP" && planned.reason === "insufficient_lead_time");
  assert.approximately(planned.wouldNeedMs / foretold.wouldNeedMs, 1, 0.1);
  const light = await mesh.forecast({ payload: { words: 0.01 }, at: "in 150ms" }, { select });
  assert.equal(light.skipped, 0);
  assert.isAbove(light.expectedInWindow, 0.9);
});

test("an operation's payload is weighed by the receiving agents, and by main for forecasts", async () => {
  await using mesh = await createMesh({ ...SMALL, agent: MODULE });
  const here = (globalThis as unknown as { readonly weighed: number[] }).weighed;
  await mesh.forecast({ payload: { words: 3 } });
  assert.include(here, 3);
  await mesh.delegate({ words: 5 });
  assert.include(here, 5);
  await mesh.scatterGather({ payload: { words: 7 }, at: "in 100ms" });
  await mesh.scatterGather({ payload: { words: 9 }, payloadWeight: 2, at: "in 100ms" });
  for (const agent of ["sector-1/cluster-1/agent-1", "sector-4/cluster-2/agent-5"]) {
    const there = (await call(mesh, agent, {})) as readonly number[];
    assert.include(there, 7);
    assert.notInclude(there, 9, "whose sender has said it");
  }
});
