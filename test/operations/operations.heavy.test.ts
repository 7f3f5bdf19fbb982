// Multi-agent operations on real threads: which agents are READY when, which act, which are skipped, and what is
// reported.
import { describe, expect, test } from "vitest";
import type { GatherResult, Operation } from "../../index.ts";
import { call, pause, settled } from "../support/mesh.ts";
import {
  AGENTS,
  nowMs,
  onlyFast,
  type Seen,
  SLOW,
  seenBy,
  start,
  warm,
} from "../support/punctual.ts";

describe("operations with a T", () => {
  test("agents are READY before T, hold, and act once and not before it", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const arrivalMs = nowMs() + 2_000;
    const result = await mesh.scatterGather({ payload: { do: "work", ms: 0 }, at: arrivalMs });
    expect(result).toMatchObject({
      status: "SUCCESS",
      arrivalMs,
      selected: AGENTS,
      addressed: AGENTS,
      ready: AGENTS,
      conflict: 0,
      transit: 0,
      failed: 0,
      skipped: 0,
      responseRate: 1,
    });
    expect(result.quorum).toMatchObject({ achieved: true, decision: "PROCEED", confidence: 1 });
    expect(result.acting.count).toBe(AGENTS);
    for (const [, { received, acted }] of await seenBy(mesh)) {
      expect(received).toEqual([result.operationId]);
      expect(acted.map(({ id }) => id)).toEqual([result.operationId]);
      expect(acted[0].atMs).toBeGreaterThanOrEqual(arrivalMs);
    }
    expect(mesh.status().lost).toBe(0);
  });

  test("without hold they act by answering, and `act` is not called", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const result = await mesh.scatterGather({
      payload: { do: "work", ms: 0 },
      at: "in 300ms",
      hold: false,
    });
    expect(result.ready).toBe(AGENTS);
    expect(result.acting.count).toBe(0);
    for (const { acted } of (await seenBy(mesh)).values()) expect(acted).toEqual([]);
  });

  test("the result has the whole plan, and each agent receives only its own part", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const operation: Operation = {
      payload: { do: "envelope" },
      at: "in 300ms",
      verb: "decide",
      payloadWeight: 2,
      priority: 2,
      correlationId: "together",
      causationId: "because",
      requiresCapabilities: ["punctual"],
    };
    const result = await mesh.scatterGather(operation, { answers: true });
    const { message } = result;
    expect(message).toMatchObject({
      messageId: result.operationId,
      correlationId: "together",
      causationId: "because",
      sourceAgentId: "orchestrator",
      routingStrategy: "scatter-gather",
      priority: 2,
      payloadWeight: 2,
      requiresCapabilities: ["punctual"],
      verb: "decide",
      payload: { do: "envelope" },
      trinaryExpectation: 1,
    });
    expect(message.payloadHash).toMatch(/^[0-9a-f]{64}$/);
    expect(message.targetAgentIds).toHaveLength(AGENTS);
    expect(Object.keys(message.compensationApplied)).toHaveLength(AGENTS);
    expect([...result.plan()].every(({ status }) => status === "SCHEDULED")).toBe(true);
    for (const { address, state, value } of result.outcomes()) {
      expect(state).toBe(1);
      const { whole, acting, verb, id } = value as {
        whole: typeof message;
        acting: boolean;
        verb: string;
        id: string;
      };
      expect({ acting, verb, id }).toEqual({
        acting: false,
        verb: "decide",
        id: result.operationId,
      });
      expect(whole.targetAgentIds).toEqual([address]);
      expect(whole.payloadHash).toBe(message.payloadHash);
      expect(whole.compensationApplied).toEqual({
        [address]: message.compensationApplied[address],
      });
    }
  });

  test("an agent that cannot be READY in time is skipped, with the time it needs and the time available", async () => {
    await using mesh = await start();
    await warm(mesh);
    const operation = { payload: { do: "work", ms: 0 }, at: "in 200ms" };
    // It was fast when first measured: it only counts as slow after it has been slow for a while.
    const isKnownSlow = async (): Promise<boolean> =>
      (await mesh.forecast(operation)).skips.some(({ address }) => address === SLOW);
    for (let i = 0; i < 30 && !(await isKnownSlow()); i++)
      await mesh.scatterGather(
        { payload: { do: "workUnless", who: SLOW, ms: 400 }, at: "in 500ms", hold: false },
        { select: SLOW, windowMs: 600 },
      );
    const { sent } = mesh.status().messages;
    const forecast = await mesh.forecast(operation);
    expect(mesh.status().messages.sent).toBe(sent);
    expect(forecast.skips.map(({ address }) => address)).toContain(SLOW);
    expect(forecast.scheduled + forecast.skipped).toBe(AGENTS);
    expect(forecast.earliestQuorumMs).toBeGreaterThan(0);
    const result = await mesh.scatterGather(operation);
    const skip = [...result.plan()].find(({ address }) => address === SLOW);
    if (skip?.status !== "SKIP") throw new Error("the slow agent was not skipped");
    if (skip.reason !== "insufficient_lead_time") throw new Error("it was skipped for its circuit");
    expect(skip.wouldNeedMs).toBeGreaterThan(skip.availableMs);
    expect(skip.availableMs).toBeLessThan(200.1);
    expect(result.addressed + result.skipped).toBe(AGENTS);
    expect(result.quorum.achieved).toBe(true);
  });

  test("an unmeasured agent is tried even if its class is too slow; people are not", async () => {
    await using mesh = await start({
      topology: { ...onlyFast(), classes: { CLASS_D_GPU: 3, CLASS_F_HUMAN: 1 } },
    });
    const people = mesh.select("CLASS_F_HUMAN").length;
    const operation = { payload: { do: "work", ms: 0 }, at: "in 100ms" };
    const forecast = await mesh.forecast(operation);
    expect(forecast).toMatchObject({ scheduled: AGENTS - people, skipped: people });
    const result = await mesh.scatterGather(operation, { windowMs: 5000 });
    expect(result).toMatchObject({ ready: AGENTS - people, skipped: people });
  });

  test("when no agent can be READY in time, the error says how long the quorum needs", async () => {
    await using mesh = await start();
    await expect(
      mesh.scatterGather({ payload: { do: "work", ms: 0 }, at: nowMs() - 10 }),
    ).rejects.toMatchObject({
      code: "MESH_NOBODY_IN_TIME",
      message: expect.stringMatching(/none of 40 agents .+ needs \d+ ms/),
    });
  });

  test("nothing is sent when T has long passed or comes after the chosen end", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const payload = { do: "work", ms: 0 };
    const past = mesh.scatterGather({ payload, at: nowMs() - 60_000 });
    await expect(past).rejects.toMatchObject({
      code: "MESH_NOBODY_IN_TIME",
      message: expect.stringMatching(/^at: none of 40 agents/),
    });
    const after = mesh.scatterGather({ payload, at: "in 1h" }, { timeoutMs: 300 });
    await expect(after).rejects.toMatchObject({
      code: "MESH_NOBODY_IN_TIME",
      message: expect.stringMatching(/^timeoutMs: .+ before T, which is 3[56]\d{5} ms/),
    });
    for (const { received } of (await seenBy(mesh)).values()) expect(received).toEqual([]);
  });

  test("an explicit timeout ends the operation before the window does", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const result = await mesh.scatterGather(
      { payload: { do: "workUnless", who: SLOW, ms: 3_600_000 }, at: "in 300ms" },
      { windowMs: 3_600_000, timeoutMs: 2_000 },
    );
    expect(result).toMatchObject({ ready: AGENTS - 1, transit: 1 });
  });

  test("the earliest quorum is chosen from what is known about the agents", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const work = { payload: { do: "work", ms: 400 } };
    const before = await mesh.forecast(work);
    expect(before.availableMs).toBeLessThan(400);
    await mesh.scatterGather({ ...work, at: "in 1s", hold: false }, { windowMs: 5_000 });
    // Whatever the machine does meanwhile, they were not faster than that.
    expect((await mesh.forecast(work)).availableMs).toBeGreaterThanOrEqual(400);
    const result = await mesh.scatterGather(work, { windowMs: 5_000 });
    expect(result.ready).toBe(result.addressed);
  });
});

describe("outcomes", () => {
  test("replies are returned per agent", async () => {
    await using mesh = await start();
    const result = await mesh.scatterGather(
      { payload: { do: "work", ms: 0 }, at: "now" },
      { answers: true },
    );
    const outcomes = [...result.outcomes()];
    expect(outcomes).toHaveLength(AGENTS);
    for (const { address, value } of outcomes) expect(value).toBe(address);
    expect(result.arrivalMs).toBeUndefined();
  });

  test("conflicts are counted, kept with their details, and decide the quorum", async () => {
    await using mesh = await start();
    const who = ["sector-1/cluster-1/agent-1", "sector-4/cluster-2/agent-5", SLOW];
    const detail = { type: "DATA_CONTRADICTION", expected: 1, received: 2 };
    const result = await mesh.scatterGather(
      { payload: { do: "conflictAt", who, detail }, at: "now" },
      { quorum: 0.9 },
    );
    expect(result).toMatchObject({ status: "PARTIAL", ready: 37, conflict: 3, transit: 0 });
    expect(result.quorum).toMatchObject({ achieved: false, decision: "RESOLVE_CONFLICTS" });
    expect(result.conflicts.map(({ address }) => address).sort()).toEqual([...who].sort());
    for (const conflict of result.conflicts) expect(conflict.detail).toEqual(detail);
  });

  test("a handler that throws is TRANSIT, and failed", async () => {
    await using mesh = await start();
    const result = await mesh.scatterGather(
      { payload: { do: "fail" }, at: "now" },
      { select: "sector-1" },
    );
    expect(result).toMatchObject({ addressed: 10, ready: 0, transit: 10, failed: 10 });
    expect(result.quorum).toMatchObject({
      decision: "WAIT",
      reason: "100.0% of the agents failed or refused",
    });
  });

  test("an act that throws is failed, not READY", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const result = await mesh.scatterGather(
      { payload: { do: "work", ms: 0, failsToAct: true }, at: "in 200ms" },
      { select: "sector-1" },
    );
    expect(result).toMatchObject({ addressed: 10, ready: 0, failed: 10 });
  });

  test("no reply is TRANSIT, and the result does not wait past the deadline", async () => {
    await using mesh = await start();
    // The slow agent outlasts the test, so only the deadline can end the operation.
    const result = await mesh.scatterGather(
      { payload: { do: "workUnless", who: SLOW, ms: 3_600_000 }, at: "now" },
      { timeoutMs: 1_500 },
    );
    expect(result).toMatchObject({ ready: 39, transit: 1, failed: 0, status: "SUCCESS" });
    expect([...result.outcomes()].find(({ state }) => state === 0)?.address).toBe(SLOW);
  });

  test("reports progress", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const seen: number[] = [];
    await mesh.scatterGather(
      { payload: { do: "work", ms: 0 }, at: "in 200ms" },
      { onProgress: ({ ready }) => seen.push(ready) },
    );
    expect(seen.length).toBeGreaterThan(1);
    expect(seen.at(-1)).toBe(AGENTS);
    expect([...seen]).toEqual([...seen].sort((a, b) => a - b));
  });

  test("an error in the progress callback is reported by the operation, which still completes", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const payload = { do: "work", ms: 0 };
    const onProgress = (): never => {
      throw new Error("no room on the screen");
    };
    const deaf = mesh.scatterGather({ payload, at: "now" }, { onProgress });
    await expect(deaf).rejects.toThrow("no room on the screen");
    for (const { received } of (await seenBy(mesh)).values()) expect(received).toHaveLength(1);
    expect((await mesh.scatterGather({ payload, at: "now" })).ready).toBe(AGENTS);
  });
});

describe("operation fields", () => {
  test("requiresCapabilities: agents that lack one are not addressed, and no match is an error", async () => {
    await using mesh = await start();
    const payload = { do: "work", ms: 0 };
    const able = await mesh.scatterGather({
      payload,
      at: "now",
      requiresCapabilities: ["punctual"],
    });
    expect(able.addressed).toBe(AGENTS);
    await expect(
      mesh.scatterGather({ payload, at: "now", requiresCapabilities: ["fly"] }),
    ).rejects.toMatchObject({ code: "MESH_INVALID_OPTION", field: "requiresCapabilities" });
  });

  test("requiresCapabilities: also applies to a broadcast", async () => {
    await using mesh = await start();
    const sent = async (name: string): Promise<number> =>
      (await mesh.broadcast({ do: "work", ms: 0 }, { requiresCapabilities: [name] })).addressed;
    expect(await sent("punctual")).toBe(AGENTS);
    mesh.route.avoid("CLASS_A_EDGE", { capability: "punctual" });
    expect(await sent("punctual")).toBe(AGENTS - mesh.select("CLASS_A_EDGE").length);
    await expect(sent("fly")).rejects.toMatchObject({ field: "requiresCapabilities" });
  });

  test("ttlMs: work that has not started by then does not start", async () => {
    await using mesh = await start({ topology: onlyFast() });
    mesh.tell(SLOW, { do: "block", ms: 300 });
    const operation = { payload: { do: "work", ms: 0 }, at: "now", ttlMs: 100 };
    const result = await mesh.scatterGather(operation, { select: SLOW, timeoutMs: 20_000 });
    expect(result).toMatchObject({ ready: 0, transit: 1 });
    expect((await seenBy(mesh)).get(SLOW)?.received).toEqual(["told"]);
  });

  test("ttlMs: nothing is sent when T is later, as the forecast says", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const operation = { payload: { do: "work", ms: 0 }, at: "in 1h", ttlMs: 500 };
    const { skips, ...forecast } = await mesh.forecast(operation);
    expect(forecast).toMatchObject({ scheduled: 0, skipped: AGENTS, quorumProbability: 0 });
    expect(skips[0]).toMatchObject({ wouldNeedMs: 3_600_000, availableMs: 500 });
    await expect(mesh.scatterGather(operation)).rejects.toMatchObject({
      code: "MESH_NOBODY_IN_TIME",
      message: expect.stringMatching(/^ttlMs: .+ before T, which is 3[56]\d{5} ms/),
    });
  });

  test("priority: a critical operation overtakes queued work", async () => {
    await using mesh = await start();
    const target = "sector-1/cluster-1/agent-1";
    mesh.tell(target, { do: "block", ms: 100 });
    await pause(30);
    for (let i = 0; i < 5; i++) mesh.tell(target, { do: "work", ms: 0 }, { priority: 1 });
    const result = await mesh.scatterGather(
      { payload: { do: "work", ms: 0 }, at: "now", priority: 3 },
      { select: target },
    );
    await settled(mesh);
    const { received } = (await call(mesh, target, { do: "seen" })) as Seen;
    expect(received).toEqual(["told", result.operationId, "told", "told", "told", "told", "told"]);
  });

  test("observe and orient are read-only: their turns are not saved, unlike those of the others", async () => {
    await using mesh = await start();
    // Half of the agents are down whenever the worker dies: on a slow machine, long enough to change the mode.
    await mesh.mode.set("FULL");
    const saved: string[] = [];
    for (const verb of ["observe", "orient", "decide", "act", "record", "sync"] as const) {
      const { operationId } = await mesh.scatterGather(
        { payload: { do: "work", ms: 0 }, at: "now", verb },
        { select: "sector-1" },
      );
      if (verb !== "observe" && verb !== "orient") saved.push(operationId);
      const back = new Promise((resolve) => mesh.on("workerBack", resolve));
      await mesh.kill("worker-1");
      await back;
    }
    const { received } = (await call(mesh, "sector-1/cluster-1/agent-1", { do: "seen" })) as Seen;
    expect(received).toEqual(saved);
  });

  test.each([
    ["verb", { verb: "jump" }],
    ["at", { at: "soon" }],
    ["readyBy", { readyBy: 0.2 }],
    ["payloadWeight", { payloadWeight: -1 }],
    ["priority", { priority: 7 }],
    ["trinaryExpectation", { trinaryExpectation: 2 }],
  ])("%s: an invalid value is rejected by name", async (field, wrong) => {
    await using mesh = await start();
    const operation = { payload: 1, at: "now", ...wrong } as Operation;
    await expect(mesh.scatterGather(operation)).rejects.toMatchObject({
      code: "MESH_INVALID_OPTION",
      field,
    });
  });

  test("an invalid selection, a quorum that is not a fraction and an unknown strategy are rejected", async () => {
    await using mesh = await start();
    const operation = { payload: 1 };
    for (const options of [{ select: "sector-9" }, { quorum: 2 }, { windowMs: -1 }])
      await expect(mesh.scatterGather(operation, options)).rejects.toMatchObject({
        code: "MESH_INVALID_OPTION",
      });
    await expect(mesh.cascade(operation, { strategy: "sideways" as never })).rejects.toMatchObject({
      code: "MESH_INVALID_OPTION",
    });
  });
});

describe("concurrent operations", () => {
  test("200 scatter-gathers in flight: none lost, none mixed", async () => {
    await using mesh = await start();
    const runs = Array.from(
      { length: 200 },
      async (_, id): Promise<[number, GatherResult]> => [
        id,
        await mesh.scatterGather(
          { payload: { do: "work", ms: id % 7, value: id }, at: "now" },
          { answers: true, select: `sector-${1 + (id % 4)}` },
        ),
      ],
    );
    for (const [id, result] of await Promise.all(runs)) {
      expect(result.ready).toBe(10);
      for (const { value } of result.outcomes()) expect(value).toBe(id);
    }
    expect(mesh.status().lost).toBe(0);
  });
});
