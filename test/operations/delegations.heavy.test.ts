// Work assigned to one of many agents: delegation, samples, pipelines.
import { describe, expect, test } from "vitest";
import { pause } from "../support/mesh.ts";
import { block, onlyFast, start, warm } from "../support/punctual.ts";

describe("delegation, samples, pipelines", () => {
  test("a task goes to the agent expected to finish first, and its reply is returned", async () => {
    await using mesh = await start();
    const done = await mesh.delegate({ do: "work", ms: 0 }, { to: "sector-3" });
    expect(done.answer).toEqual({ state: 1, value: done.agent });
    expect(done.agent).toMatch(/^sector-3\//);
    expect(done.tried).toEqual([done.agent]);
  });

  test("busy agents are passed over", async () => {
    await using mesh = await start();
    const to = "sector-1/cluster-1";
    const all = await Promise.all(
      Array.from({ length: 5 }, () => mesh.delegate({ do: "work", ms: 300 }, { to })),
    );
    expect(new Set(all.map(({ agent }) => agent)).size).toBe(5);
  });

  test("a late idempotent task is hedged, and the first reply wins", async () => {
    await using mesh = await start({ topology: onlyFast() });
    await warm(mesh);
    const to = "sector-2/cluster-1";
    const first = (await mesh.delegate({ do: "work", ms: 0 }, { to })).agent;
    const payload = { do: "workUnless", who: first, ms: 20_000 };
    const done = await mesh.delegate(payload, { to, idempotent: true, timeoutMs: 2000 });
    expect(done).toMatchObject({ answer: { state: 1 } });
  });

  test.each([
    ["a competitor that cannot do the task leaves the first one at it", "workFirst", 700, 0],
    ["a first one that cannot do the task leaves its competitor at it", "workSecond", 300, 1],
  ] as const)("%s", async (task, work, ms, doer) => {
    await using mesh = await start({ topology: onlyFast() });
    await warm(mesh);
    const to = "sector-2/cluster-1";
    const payload = { do: work, task, ms };
    const done = await mesh.delegate(payload, { to, idempotent: true, timeoutMs: 10_000 });
    expect(done).toMatchObject({ answer: { state: 1, value: done.agent }, hedged: true });
    expect(done.tried).toHaveLength(2);
    expect(done.tried[doer]).toBe(done.agent);
  });

  test("idempotent tasks are not hedged to equally busy agents", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const options = { to: "sector-2/cluster-1", idempotent: true, timeoutMs: 2000 };
    const all = await Promise.all(
      Array.from({ length: 5 }, () => mesh.delegate({ do: "work", ms: 20_000 }, options)),
    );
    expect(all.map(({ hedged }) => hedged)).toEqual(Array(5).fill(false));
  });

  test("an idempotent task whose agent has failed does not wait for a hedge that never starts", async () => {
    await using mesh = await start();
    const to = "sector-1/cluster-1/agent-1";
    const done = mesh.delegate({ do: "fail" }, { to, idempotent: true, timeoutMs: 2000 });
    await expect(done).rejects.toThrow(/told to fail/);
  });

  test("a stopping mesh lets an idempotent task finish on its agent, without hedging", async () => {
    const mesh = await start({ topology: onlyFast() });
    const done = mesh.delegate({ do: "work", ms: 1000 }, { idempotent: true });
    await mesh.stop({ deadlineMs: 20_000 });
    expect(await done).toMatchObject({ answer: { state: 1 }, hedged: false });
  });

  test("having no capable agent gives a clear error", async () => {
    await using mesh = await start();
    await expect(mesh.delegate({}, { to: "fly" })).rejects.toMatchObject({
      code: "MESH_INVALID_OPTION",
    });
  });

  test("having no available agent gives an error with the reason", async () => {
    await using mesh = await start();
    const to = "sector-1/cluster-1/agent-1";
    mesh.route.avoid(to);
    await expect(mesh.delegate({ do: "work", ms: 0 }, { to })).rejects.toMatchObject({
      code: "MESH_NO_CAPABLE_AGENT",
      message: `no agent of ${to} can take the task: of 1, 0 down and 1 routed around`,
    });
  });

  test("traffic bypasses avoided agents until they are allowed again", async () => {
    await using mesh = await start();
    const payload = { do: "work", ms: 0 };
    const addressed = async (): Promise<number> =>
      (await mesh.scatterGather({ payload, at: "now" })).addressed;
    const edge = mesh.select("CLASS_A_EDGE").length;
    mesh.route.avoid("CLASS_A_EDGE", { reason: "too far" });
    mesh.route.avoid("sector-1/cluster-1/agent-1");
    mesh.route.avoid("CLASS_B_SERVERLESS", { capability: "punctual" });
    expect(mesh.route.list()).toMatchObject([
      { target: "CLASS_A_EDGE", reason: "too far" },
      { target: "sector-1/cluster-1/agent-1" },
      { target: "CLASS_B_SERVERLESS", capability: "punctual" },
    ]);
    const avoidsOne = mesh.agents({ class: "CLASS_A_EDGE" }).map((row) => row.agentId);
    const one = avoidsOne.includes("sector-1/cluster-1/agent-1") ? 0 : 1;
    expect(await addressed()).toBe(40 - edge - one);
    const serverless = mesh.select("CLASS_B_SERVERLESS").length;
    const operation = { payload, at: "now", requiresCapabilities: ["punctual"] };
    expect((await mesh.scatterGather(operation)).addressed).toBe(40 - edge - one - serverless);
    for (const { target, capability } of mesh.route.list())
      expect(mesh.route.allow(target, capability === undefined ? {} : { capability })).toBe(true);
    expect(mesh.route.allow("CLASS_A_EDGE")).toBe(false);
    expect(await addressed()).toBe(40);
    expect(() => mesh.route.avoid("nowhere")).toThrow(/^target: expected .+ got "nowhere"/);
    expect(() => mesh.route.avoid("CLASS_A_EDGE", { capability: "fly" })).toThrow(/^capability: /);
  });

  test("each agent in a sample is asked once, and the replies are grouped by value", async () => {
    await using mesh = await start();
    const asked = await mesh.ask(
      { sample: 12, capability: "punctual" },
      { do: "work", ms: 0, value: "same" },
    );
    expect(asked).toMatchObject({ asked: 12, responses: 12 });
    expect(asked.groups).toHaveLength(1);
    expect(asked.groups[0]).toMatchObject({ count: 12, outcome: { state: 1, value: "same" } });
    const each = await mesh.ask({ select: "sector-1" }, { do: "work", ms: 0 });
    expect(each.groups).toHaveLength(10);
  });

  test("a pipeline passes each reply on, and stops at a stage without a reply", async () => {
    await using mesh = await start();
    const stages = ["sector-1/cluster-1/agent-1", "sector-4", "punctual"];
    const message = {
      do: "work",
      ms: 0,
      value: { do: "work", ms: 0, value: { do: "work", ms: 0 } },
    };
    const result = await mesh.pipeline<string>(message, stages);
    expect(result.stages.map(({ state }) => state)).toEqual([1, 1, 1]);
    expect(result.answer).toEqual({ state: 1, value: result.stages[2].agent });
    const detail = { type: "DATA_CONTRADICTION" };
    const broken = await mesh.pipeline({ do: "conflict", detail }, stages);
    expect(broken.answer).toEqual({ state: -1, conflict: detail });
    expect(broken.stages).toHaveLength(1);
  });

  test("a pipeline that times out between two stages is TRANSIT, with the completed stages", async () => {
    await using mesh = await start();
    const stages = ["sector-1/cluster-1/agent-1", "sector-4/cluster-1/agent-1"];
    const message = { do: "work", ms: 50, value: { do: "work", ms: 0 } };
    const passing = mesh.pipeline(message, stages, { timeoutMs: 2000 });
    // The first stage replies meanwhile, and its reply is read when no time is left.
    await pause(10);
    block(2100);
    const { answer, stages: done } = await passing;
    expect(answer).toMatchObject({ state: 0 });
    expect(done).toMatchObject([{ agent: stages[0], state: 1 }]);
    const seen = await mesh.ask(stages[1], { do: "seen" });
    expect(seen).toMatchObject({ value: { received: [] } });
  });

  test("an invalid timeout is rejected with the value as given", async () => {
    await using mesh = await start();
    for (const given of [-5, Number.NaN]) {
      const refusal = new RegExp(`^timeoutMs: expected .+, got ${given}$`);
      await expect(mesh.delegate({}, { timeoutMs: given })).rejects.toThrow(refusal);
      await expect(mesh.pipeline({}, ["punctual"], { timeoutMs: given })).rejects.toThrow(refusal);
    }
  });
});

test("delegation latency is learned: the next task goes to the faster agent", async () => {
  await using mesh = await start({ topology: onlyFast() });
  const to = "sector-3/cluster-1";
  const slow = mesh
    .select(to)
    .map((ref) => mesh.address(ref))
    .slice(0, 4);
  const fast = `${to}/agent-5`;
  // Several times each: a single delay may be caused by a busy machine.
  for (let i = 0; i < 5; i++) {
    await Promise.all(slow.map((to) => mesh.delegate({ do: "work", ms: 150 }, { to })));
    await mesh.delegate({ do: "work", ms: 1 }, { to: fast });
  }
  for (let i = 0; i < 5; i++) {
    const { tried, hedged } = await mesh.delegate({ do: "work", ms: 1 }, { to });
    expect(tried[0]).toBe(fast);
    // On a busy machine the task is hedged, and the other agent proves equally fast.
    if (hedged) break;
  }
});
