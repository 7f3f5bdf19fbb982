// Cascades and second attempts on real threads: what survives a blocked main and a killed worker.
import { describe, expect, test } from "vitest";
import type { CascadeOptions, CascadeResult, OperationProgress } from "../../index.ts";
import { call, pause, settled, until } from "../support/mesh.ts";
import {
  AGENTS,
  block,
  nowMs,
  onlyFast,
  type Seen,
  SLOW,
  seenBy,
  start,
  warm,
} from "../support/punctual.ts";

const TWO_CLASSES = { ...onlyFast(), classes: { CLASS_A_EDGE: 1, CLASS_C_PERSISTENT: 1 } };

describe("cascades", () => {
  test("a wave confirms tier by tier", async () => {
    await using mesh = await start({ topology: onlyFast() });
    await warm(mesh);
    const result = await mesh.cascade(
      { payload: { do: "work", ms: 0 }, at: "in 3s" },
      { strategy: "wave" },
    );
    expect(result).toMatchObject({
      status: "SUCCESS",
      strategy: "wave",
      ready: AGENTS,
      sectors: { expected: 4, reached: 4 },
      clusters: { expected: 8, reached: 8 },
      agents: { expected: AGENTS, reached: AGENTS },
      phases: [],
    });
    expect(result.sectors.elapsedMs).toBeLessThanOrEqual(result.clusters.elapsedMs);
    expect(result.clusters.elapsedMs).toBeLessThanOrEqual(result.agents.elapsedMs);
  });

  test("a wave whose sectors do not confirm in time reaches no agent", async () => {
    await using mesh = await start({ topology: onlyFast(), watchdogMs: 10_000 });
    // Longer than the limit of a cold mesh on the busiest machine.
    mesh.tell("sector-4/cluster-1/agent-1", { do: "block", ms: 5000 });
    await pause(50);
    // A wave whose T is further away waits, and then needs no confirmation.
    const operation = { payload: { do: "work", ms: 0 }, at: "in 1900ms" } as const;
    const result = await mesh.cascade(operation, { windowMs: 4500 });
    expect(result).toMatchObject({ status: "FAILED_AT_SECTOR", ready: 0 });
    expect(result.sectors).toMatchObject({ expected: 4, reached: 2 });
    await settled(mesh);
    for (const { received } of (await seenBy(mesh)).values())
      expect(received).not.toContain(result.operationId);
  });

  test("a wave fails at its sectors also if their worker still hangs when it ends", async () => {
    await using mesh = await start({ topology: onlyFast(), watchdogMs: 60_000 });
    mesh.tell("sector-4/cluster-1/agent-1", { do: "block", ms: 3_000 });
    await pause(50);
    const operation = { payload: { do: "work", ms: 0 }, at: "in 500ms" } as const;
    const result = await mesh.cascade(operation, { windowMs: 50 });
    expect(result).toMatchObject({ status: "FAILED_AT_SECTOR", ready: 0, selected: AGENTS });
    expect(result.sectors).toMatchObject({ expected: 4, reached: 2 });
    await settled(mesh);
    for (const { received } of (await seenBy(mesh)).values())
      expect(received).not.toContain(result.operationId);
  });

  test("parallel needs no confirmation and 90 % of the agents", async () => {
    await using mesh = await start();
    const who = mesh
      .select("sector-1")
      .slice(0, 3)
      .map((ref) => mesh.address(ref));
    const result = await mesh.cascade(
      { payload: { do: "workUnless", who: who[0], ms: 20_000 }, at: "now" },
      { strategy: "parallel", timeoutMs: 2_000 },
    );
    expect(result).toMatchObject({ status: "SUCCESS", ready: 39, transit: 1 });
  });

  test("priority-first runs class by class, records degraded classes, and continues", async () => {
    await using mesh = await start();
    const gpus = mesh.select("CLASS_D_GPU").map((ref) => mesh.address(ref));
    const detail = { type: "CONTEXT_DIVERGENCE" };
    const result = await mesh.cascade(
      { payload: { do: "conflictAt", who: gpus, detail }, at: "now" },
      { strategy: "priority-first" },
    );
    const phases = result.phases.map(({ class: name, threshold, degraded }) => [
      name,
      threshold,
      degraded,
    ]);
    expect(phases).toEqual([
      ["CLASS_D_GPU", 0.99, true],
      ["CLASS_C_PERSISTENT", 0.98, false],
      ["CLASS_B_SERVERLESS", 0.95, false],
      ["CLASS_A_EDGE", 0.9, false],
      ["CLASS_E_LOCAL", 0.85, false],
      ["CLASS_F_HUMAN", 0.85, false],
    ]);
    expect(result.status).toBe("PARTIAL");
    expect(result.conflict).toBe(gpus.length);
    expect(result.ready + result.conflict).toBe(result.selected);
  });

  test("the priority-first quorum applies per class, with the class threshold or the given one", async () => {
    await using mesh = await start({ topology: TWO_CLASSES });
    const [first, second] = ["CLASS_C_PERSISTENT", "CLASS_A_EDGE"].map((name) =>
      mesh.select(name).map((ref) => mesh.address(ref)),
    );
    const torn = (who: readonly string[], options: CascadeOptions = {}): Promise<CascadeResult> =>
      mesh.cascade(
        { payload: { do: "conflictAt", who, detail: { type: "CONTEXT_DIVERGENCE" } }, at: "now" },
        { strategy: "priority-first", ...options },
      );
    // 39 of 40: fewer than the first class needs, and all that the second does.
    const enough = await torn(second.slice(0, 1));
    expect(enough).toMatchObject({ status: "SUCCESS", quorum: { decision: "PROCEED" } });
    // 9 of 20 and 12 of 20: half of all, and not of the first.
    const who = [...first.slice(0, 11), ...second.slice(0, 8)];
    const missed = await torn(who, { quorum: 0.5, maxConflictRate: 1 });
    expect(missed.phases.map(({ degraded }) => degraded)).toEqual([true, false]);
    expect(missed).toMatchObject({
      status: "PARTIAL",
      quorum: { achieved: false, readyCount: 21, reason: expect.stringMatching(/^CLASS_C_/) },
    });
  });

  test("priority-first with a T: the first class acts at T, and the others as soon as they can", async () => {
    await using mesh = await start({ topology: TWO_CLASSES });
    const arrivalMs = nowMs() + 700;
    const result = await mesh.cascade(
      { payload: { do: "work", ms: 0 }, at: arrivalMs },
      { strategy: "priority-first" },
    );
    expect(result).toMatchObject({ status: "SUCCESS", arrivalMs, ready: AGENTS, skipped: 0 });
    const [first, second] = result.phases.map((phase) => phase.result.arrivalMs as number);
    expect(first).toBe(arrivalMs);
    expect(second).toBeGreaterThan(arrivalMs);
    for (const { acted } of (await seenBy(mesh)).values()) {
      expect(acted).toHaveLength(1);
      expect(acted[0].atMs).toBeGreaterThanOrEqual(arrivalMs);
    }
  });

  test("priority-first aborted between two classes reaches no further class", async () => {
    await using mesh = await start({ topology: TWO_CLASSES });
    const stop = new AbortController();
    const onProgress = ({ ready, addressed }: OperationProgress): void => {
      // When the first class has ended, and the second has not begun.
      if (ready === addressed) queueMicrotask(() => stop.abort(new Error("that will do")));
    };
    const running = mesh.cascade(
      { payload: { do: "work", ms: 0 }, at: "now" },
      { strategy: "priority-first", signal: stop.signal, onProgress },
    );
    await expect(running).rejects.toThrow("that will do");
    await settled(mesh);
    const reached = [...(await seenBy(mesh)).values()].filter(
      ({ received }) => received.length > 0,
    );
    expect(reached).toHaveLength(mesh.select("CLASS_C_PERSISTENT").length);
  });

  test("an error in onProgress does not stop priority-first: it rejects after all classes have run", async () => {
    await using mesh = await start({ topology: TWO_CLASSES });
    const onProgress = (): void => {
      throw new Error("a bug in my progress bar");
    };
    const running = mesh.cascade(
      { payload: { do: "work", ms: 0 }, at: "now" },
      { strategy: "priority-first", onProgress },
    );
    await expect(running).rejects.toThrow("a bug in my progress bar");
    for (const { received } of (await seenBy(mesh)).values()) expect(received).toHaveLength(1);
  });

  test("people are asked in parallel with the classes, with their own deadline, and are not awaited", async () => {
    await using mesh = await start({
      topology: { ...onlyFast(), classes: { CLASS_A_EDGE: 3, CLASS_F_HUMAN: 1 } },
    });
    const people = mesh.select("CLASS_F_HUMAN").map((ref) => mesh.address(ref));
    const payload = { do: "workUnless", who: people[0], ms: 3000 };
    const result = await mesh.cascade(
      { payload, at: "now" },
      { strategy: "priority-first", peopleTimeoutMs: 30_000 },
    );
    expect(result.phases.map(({ class: name }) => name)).toEqual(["CLASS_A_EDGE"]);
    expect(result.ready + people.length).toBe(AGENTS);
    let isAnswered = false;
    result.people?.then(() => {
      isAnswered = true;
    });
    await pause(1);
    expect(isAnswered).toBe(false);
    expect(await result.people).toMatchObject({ ready: people.length, transit: 0 });
    const without = await mesh.cascade({ payload, at: "now" }, { strategy: "priority-first" });
    expect(without.people).toBeUndefined();
    // People are asked even if no other agent can be READY in time, but not if there are no other agents.
    const quick = { strategy: "priority-first", timeoutMs: 100, peopleTimeoutMs: 30_000 } as const;
    const alone = await mesh.cascade({ payload: { do: "work", ms: 0 }, at: "in 2s" }, quick);
    expect(alone).toMatchObject({ status: "PARTIAL", addressed: 0 });
    expect(alone.quorum).toMatchObject({ reason: expect.stringMatching(/would end before T/) });
    expect(await alone.people).toMatchObject({ ready: people.length });
    await expect(
      mesh.cascade({ payload, at: "now" }, { ...quick, select: "CLASS_F_HUMAN" }),
    ).rejects.toMatchObject({ code: "MESH_NOBODY" });
    const { received } = (await call(mesh, people[0], { do: "seen" })) as Seen;
    expect(received).toHaveLength(2);
  });

  test("sectors finish their part while the main thread is blocked", async () => {
    await using mesh = await start({ topology: onlyFast(), watchdogMs: 10_000 });
    await warm(mesh);
    const arrivalMs = nowMs() + 300;
    const running = mesh.cascade({ payload: { do: "work", ms: 0 }, at: arrivalMs });
    await pause(20);
    block(900);
    const unblockedMs = nowMs();
    expect((await running).ready).toBe(AGENTS);
    for (const { acted } of (await seenBy(mesh)).values()) {
      const [{ atMs }] = acted;
      expect(atMs).toBeGreaterThanOrEqual(arrivalMs);
      expect(atMs).toBeLessThan(unblockedMs);
    }
  });

  test("a worker killed in the middle: every agent acts exactly once", async () => {
    await using mesh = await start({ topology: onlyFast() });
    await warm(mesh);
    const back = new Promise((resolve) => mesh.on("workerBack", resolve));
    const running = mesh.cascade(
      { payload: { do: "work", ms: 20 }, at: "in 1500ms" },
      { windowMs: 10_000 },
    );
    await pause(700);
    await mesh.kill("worker-1");
    await back;
    const result = await running;
    expect(result).toMatchObject({ ready: AGENTS, transit: 0 });
    await settled(mesh);
    for (const [address, { acted }] of await seenBy(mesh))
      expect([address, acted.map(({ id }) => id)]).toEqual([address, [result.operationId]]);
    expect(mesh.status().lost).toBe(0);
  });

  test("a worker killed while its agents wait for T: READY agents are not asked again, and act once", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const running = mesh.cascade(
      { payload: { do: "work", ms: 0 }, at: "in 1500ms", readyBy: 0.999 },
      { windowMs: 10_000 },
    );
    await until("agents of worker-1 are READY", async () => {
      const { received } = (await call(mesh, "sector-1/cluster-1/agent-1", { do: "seen" })) as Seen;
      return received.length === 1;
    });
    await mesh.kill("worker-1");
    const result = await running;
    expect(result.ready).toBe(AGENTS);
    for (const { received, acted } of (await seenBy(mesh)).values()) {
      expect(received.filter((id) => id === result.operationId)).toHaveLength(1);
      expect(acted).toHaveLength(1);
    }
  });
});

describe("second attempts", () => {
  test("resume asks only unfinished agents, under the same id", async () => {
    await using mesh = await start();
    const first = await mesh.scatterGather(
      { payload: { do: "workUnless", who: SLOW, ms: 2_500 }, at: "now" },
      { timeoutMs: 2_000 },
    );
    expect(first).toMatchObject({ ready: 39, transit: 1 });
    const second = await first.resume({ timeoutMs: 20_000 });
    expect(second).toMatchObject({ selected: 1, ready: 1, operationId: first.operationId });
    // The slow agent's first turn was rolled back.
    for (const [, { received }] of await seenBy(mesh)) expect(received).toHaveLength(1);
    await expect(second.resume()).rejects.toMatchObject({ code: "MESH_NOTHING_LEFT" });
  });

  test("resume of a priority-first reports all its classes", async () => {
    await using mesh = await start({ topology: TWO_CLASSES });
    const first = await mesh.cascade(
      { payload: { do: "work", ms: 1000 }, at: "now" },
      { strategy: "priority-first", timeoutMs: 100 },
    );
    expect(first).toMatchObject({ ready: 0, transit: AGENTS });
    const second = await first.resume({ timeoutMs: 10_000 });
    expect(second).toMatchObject({ status: "SUCCESS", selected: AGENTS, ready: AGENTS });
    expect(second.operationId).toBe(first.operationId);
    await expect(second.resume()).rejects.toMatchObject({ code: "MESH_NOTHING_LEFT" });
  });

  test("resume skips agents that are routed around by then, and starts when the mode allows it", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const who = ["sector-1/cluster-1/agent-1", "sector-2/cluster-1/agent-1"];
    const first = await mesh.scatterGather({ payload: { do: "failOnceAt", who }, at: "now" });
    expect(first).toMatchObject({ failed: 2 });
    mesh.route.avoid(who[0]);
    const second = await first.resume();
    expect(second).toMatchObject({ selected: 2, addressed: 1, ready: 1, skipped: 1 });
    expect([...second.plan()]).toEqual([{ status: "SKIP", address: who[0], reason: "avoided" }]);
    await expect(second.resume()).rejects.toThrow(/traffic is blocked to all 1 remaining/);
    mesh.route.allow(who[0]);
    await mesh.mode.set("EMERGENCY");
    await expect(second.resume()).rejects.toMatchObject({ code: "MESH_MODE" });
    await mesh.mode.set("FULL");
    expect(await second.resume()).toMatchObject({ selected: 1, ready: 1 });
  });

  test("a resume cancelled before it starts does not start", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const first = await mesh.scatterGather({ payload: { do: "fail" }, at: "now" });
    const signal = AbortSignal.abort(new Error("changed my mind"));
    await expect(first.resume({ signal })).rejects.toThrow("changed my mind");
  });

  test("resume waits for an agent that is still at work instead of asking it twice", async () => {
    await using mesh = await start();
    const first = await mesh.scatterGather(
      { payload: { do: "dawdle", ms: 1000 }, at: "now" },
      { select: SLOW, timeoutMs: 100 },
    );
    expect(first).toMatchObject({ ready: 0, transit: 1 });
    const second = await first.resume({ timeoutMs: 10_000 });
    expect(second).toMatchObject({ ready: 1, transit: 0 });
    const { received } = (await call(mesh, SLOW, { do: "seen" })) as Seen;
    expect(received).toEqual([first.operationId]);
  });

  test("an agent that missed T acts immediately when asked again", async () => {
    await using mesh = await start({ topology: onlyFast() });
    mesh.tell(SLOW, { do: "dawdle", ms: 900 });
    const first = await mesh.scatterGather(
      { payload: { do: "work", ms: 0 }, at: "in 200ms" },
      { select: SLOW, windowMs: 100 },
    );
    expect(first).toMatchObject({ ready: 0, transit: 1 });
    expect(await first.resume({ timeoutMs: 10_000 })).toMatchObject({ ready: 1 });
    await settled(mesh);
    const { received, acted } = (await call(mesh, SLOW, { do: "seen" })) as Seen;
    expect(received).toEqual(["told", first.operationId]);
    expect(acted.map(({ id }) => id)).toEqual([first.operationId]);
  });

  test("an agent that was READY too late for the result is not asked again, and acts on resume", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const first = await mesh.scatterGather(
      { payload: { do: "dawdle", ms: 800 }, at: "in 100ms" },
      { select: SLOW, windowMs: 100 },
    );
    expect(first).toMatchObject({ ready: 0, transit: 1 });
    await settled(mesh);
    expect(((await call(mesh, SLOW, { do: "seen" })) as Seen).acted).toEqual([]);
    for (let time = 0; time < 2; time++) expect(await first.resume()).toMatchObject({ ready: 1 });
    await settled(mesh);
    const { received, acted } = (await call(mesh, SLOW, { do: "seen" })) as Seen;
    expect(received).toEqual([first.operationId]);
    expect(acted.map(({ id }) => id)).toEqual([first.operationId]);
  });

  test("an agent that has finished since counts immediately, even if it is busy by then", async () => {
    await using mesh = await start({ topology: onlyFast() });
    const first = await mesh.scatterGather(
      { payload: { do: "dawdle", ms: 2_000 }, at: "now" },
      { select: SLOW, timeoutMs: 1_000 },
    );
    expect(first).toMatchObject({ ready: 0, transit: 1 });
    await settled(mesh);
    mesh.tell(SLOW, { do: "dawdle", ms: 3000 });
    await until("it is busy", () => mesh.status().messages.inFlight > 0);
    expect(await first.resume({ timeoutMs: 1500 })).toMatchObject({ ready: 1, transit: 0 });
  });

  test("two concurrent attempts ask an agent once, and both get its outcome", async () => {
    await using mesh = await start();
    mesh.tell(SLOW, { do: "dawdle", ms: 600 });
    const first = await mesh.scatterGather(
      { payload: { do: "dawdle", ms: 100 }, at: "now" },
      { select: SLOW, timeoutMs: 100 },
    );
    const again = { timeoutMs: 10_000 };
    const both = await Promise.all([first.resume(again), first.resume(again)]);
    expect(both.map(({ ready }) => ready)).toEqual([1, 1]);
    const { received } = (await call(mesh, SLOW, { do: "seen" })) as Seen;
    expect(received).toEqual(["told", first.operationId]);
  });

  test.each(["answer", "conflict", "fail"])(
    "a straggler has one stand-in, which may %s, and the stand-in's reply counts as the straggler's",
    async (then) => {
      await using mesh = await start({ topology: onlyFast() });
      await warm(mesh);
      const who = "sector-2/cluster-1/agent-1";
      const result = await mesh.scatterGather(
        { payload: { do: "answerOnce", who, ms: 20_000, then }, at: "in 300ms", verb: "observe" },
        { select: "sector-2/cluster-1", windowMs: 500, answers: true },
      );
      const ready = then === "answer" ? 5 : 4;
      expect(result).toMatchObject({ ready, conflict: 0, transit: 5 - ready, conflicts: [] });
      expect(mesh.status().messages.conflicts).toBe(0);
      for (const { address, value } of result.outcomes()) {
        if (address !== who) expect(value).toBe(`${address}, 1`);
        else if (then === "answer") expect(value).toMatch(/cluster-1\/agent-[2-5], 2$/);
        else expect(value).toBeUndefined();
      }
      expect(mesh.incidents()).toHaveLength(then === "fail" ? 1 : 0);
    },
  );

  test("an idle peer stands in for a straggler of an idempotent operation", async () => {
    await using mesh = await start({ topology: onlyFast() });
    await warm(mesh);
    const payload = { do: "workUnless", who: SLOW, ms: 20_000 };
    const alone = await mesh.scatterGather(
      { payload, at: "in 200ms" },
      { select: "sector-2", windowMs: 300 },
    );
    expect(alone).toMatchObject({ ready: 9, transit: 1 });
    const other = { do: "workUnless", who: "sector-3/cluster-2/agent-1", ms: 20_000 };
    const hedged = await mesh.scatterGather(
      { payload: other, at: "in 200ms", verb: "observe" },
      { select: "sector-3", windowMs: 2000 },
    );
    expect(hedged).toMatchObject({ ready: 10, transit: 0 });
  });

  test("a peer that was READY itself stands in for a straggler", async () => {
    await using mesh = await start({ topology: onlyFast() });
    await warm(mesh);
    const [torn, , , , who] = mesh.select("sector-3/cluster-2").map((ref) => mesh.address(ref));
    const result = await mesh.scatterGather(
      { payload: { do: "workBeside", torn, who, ms: 20_000 }, at: "in 200ms", verb: "observe" },
      { select: "sector-3/cluster-2", windowMs: 2000 },
    );
    expect(result).toMatchObject({ ready: 4, conflict: 1, transit: 0 });
  });

  test("an abort rejects immediately, and unsent requests are not sent", async () => {
    await using mesh = await start({ topology: onlyFast() });
    await warm(mesh);
    const stop = new AbortController();
    const running = mesh.scatterGather(
      { payload: { do: "work", ms: 0 }, at: "in 5s" },
      { signal: stop.signal },
    );
    await pause(50);
    stop.abort(new Error("changed my mind"));
    await expect(running).rejects.toThrow("changed my mind");
    await pause(5_200);
    await settled(mesh);
    for (const { received } of (await seenBy(mesh)).values()) expect(received).toHaveLength(1);
  });
});
