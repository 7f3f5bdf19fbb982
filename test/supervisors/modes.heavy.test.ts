// Operating modes: a test for the effect of every restriction.
import { existsSync } from "node:fs";
import { mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, test, vi } from "vitest";
import type { ApprovalRequest } from "../../base/api/services/mode-api.ts";
import { OFFLINE } from "../../base/coordination/registry/agent-state.ts";
import type { CascadeStrategy, Envelope, Mesh } from "../../index.ts";
import { Guarded } from "../support/guarded.ts";
import { call, startMesh } from "../support/mesh.ts";

const ONE = "sector-1/cluster-1/agent-1";
const ECHO = { payload: { do: "readyNothing" }, at: "now" } as const;

/** How an operation ended: its status, or the code of its error. */
function ended(operation: Promise<{ readonly status: string }>): Promise<string> {
  return operation.then(
    ({ status }) => status,
    (error: { code?: string; message: string }) => error.code ?? error.message,
  );
}

/** Whether there are undecided questions for people. */
async function hasQuestions(mesh: Mesh): Promise<boolean> {
  return (await mesh.inbox.list()).length > 0;
}

const scatter = (mesh: Mesh, priority: 0 | 1 | 2 | 3, select = "all"): Promise<string> =>
  ended(mesh.scatterGather({ ...ECHO, priority }, { select }));

describe("the operating mode", () => {
  test("follows the number of active agents once it has been low, or high, for five seconds", async () => {
    const mesh = await Guarded.of({});
    const { clock } = mesh.threads;
    for (const active of [8, 7, 7, 7, 7, 7, 7]) {
      clock.nowMs += 1_000;
      mesh.guards.tick(active, 8);
    }
    expect(mesh.guards.modes.mode).toBe("DEGRADED_LIGHT");
    for (let second = 0; second < 5; second++) {
      clock.nowMs += 1_000;
      mesh.guards.tick(8, 8);
      expect(mesh.guards.modes.mode).toBe("DEGRADED_LIGHT");
    }
    clock.nowMs += 1_000;
    mesh.guards.tick(8, 8);
    expect(mesh.modes).toMatchObject([
      { from: "FULL", to: "DEGRADED_LIGHT", activeRate: 7 / 8, alert: false, forced: false },
      { from: "DEGRADED_LIGHT", to: "FULL", activeRate: 1 },
    ]);
  });

  test("stays as an operator set it until the operator releases it", async () => {
    const mesh = await Guarded.of({});
    await mesh.guards.modes.set("DEGRADED_SEVERE");
    for (let i = 0; i < 10; i++) await mesh.pass(1_000);
    expect(mesh.guards.modes.status()).toMatchObject({ mode: "DEGRADED_SEVERE", forced: true });
    await mesh.guards.modes.auto();
    for (let i = 0; i < 10; i++) await mesh.pass(1_000);
    expect(mesh.guards.modes.status()).toMatchObject({ mode: "FULL", forced: false });
    await expect(mesh.guards.modes.set("BUSY" as "FULL")).rejects.toThrow(
      /mode: expected one of FULL/,
    );
  });

  test("is in the status; a mesh with all its agents is in FULL, without restrictions", async () => {
    await using mesh = await startMesh("commanded");
    expect(mesh.status().mode).toBe("FULL");
    expect(mesh.mode.status()).toMatchObject({ mode: "FULL", restrictions: [], queued: 0 });
    expect(await scatter(mesh, 0)).toBe("SUCCESS");
    await mesh.mode.set("DEGRADED_LIGHT");
    expect(mesh.status().mode).toBe("DEGRADED_LIGHT");
  });
});

describe("DEGRADED_LIGHT", () => {
  test("background work is off: external, from agents, and probes except one every 30 s", async () => {
    const probed: number[] = [];
    const mesh = await Guarded.of({
      probe: (_state, ctx) => {
        if (ctx.self === 0) probed.push(ctx.clock.nowMs());
        return undefined;
      },
      receive: (_state, message, ctx) => {
        const { status } = ctx.tell(message as number, "hello", { priority: 0 });
        return { state: 1, value: status };
      },
    });
    const inAMinute = async (): Promise<number> => {
      const before = probed.length;
      for (let i = 0; i < 12; i++) await mesh.pass(5_000);
      return probed.length - before;
    };
    expect(await inAMinute()).toBe(12);
    expect(await mesh.ask(1, 2)).toBe("accepted");
    mesh.guards.modes.set("DEGRADED_LIGHT");
    expect(await inAMinute()).toBe(2);
    expect(await mesh.ask(1, 2)).toBe("rejected");
    expect(mesh.tell(1, 2, 0)).toBe("rejected");
    expect(mesh.guards.modes.admits(0)).toBe(false);
    expect(mesh.guards.modes.admits(1)).toBe(true);
  });

  test("operations of priority 0 are rejected, and others continue", async () => {
    await using mesh = await startMesh("commanded");
    await mesh.mode.set("DEGRADED_LIGHT");
    expect(await scatter(mesh, 0)).toBe("MESH_MODE");
    expect(await scatter(mesh, 1)).toBe("SUCCESS");
    expect(mesh.tell(ONE, { do: "nothing" }, { priority: 0 }).status).toBe("rejected");
    await expect(mesh.ask(ONE, { do: "nothing" }, { priority: 0 })).rejects.toThrow(
      /messages of priority 0 are off in mode DEGRADED_LIGHT/,
    );
  });

  test("default timeouts are longer, increasingly so in each mode", async () => {
    const mesh = await Guarded.of({});
    const { modes } = mesh.guards;
    const timeouts = (["FULL", "DEGRADED_LIGHT", "DEGRADED_MODERATE", "EMERGENCY"] as const).map(
      (mode) => {
        modes.set(mode);
        expect(modes.withScaledTimeout({ timeoutMs: 70 }, 5_000).timeoutMs).toBe(70);
        return modes.withScaledTimeout({} as { timeoutMs?: number }, 5_000).timeoutMs ?? 5_000;
      },
    );
    expect(timeouts).toEqual([5_000, 10_000, 20_000, 40_000]);
  });

  test("an operation without an explicit timeout gets a longer one", async () => {
    await using mesh = await startMesh("commanded");
    const givenMs = async (run: "scatterGather" | "cascade"): Promise<number> => {
      const operation = { payload: { do: "envelope" }, at: "now" } as const;
      const result = await mesh[run](operation, { select: "sector-1", answers: true });
      const [{ value }] = result.outcomes();
      const { createdMs, deadlineMs } = value as Envelope;
      return Math.round(deadlineMs - createdMs);
    };
    const full = [await givenMs("scatterGather"), await givenMs("cascade")];
    await mesh.mode.set("DEGRADED_LIGHT");
    const light = [await givenMs("scatterGather"), await givenMs("cascade")];
    expect([full, light]).toEqual([
      [5_000, 5_000],
      [10_000, 10_000],
    ]);
  });

  test("an agent that has not answered a probe is probed again later", async () => {
    const askedAgainMs = async (mode: "FULL" | "DEGRADED_MODERATE"): Promise<number> => {
      let probes = 0;
      const mesh = await Guarded.of({
        probe: (_state, { self }) => (self === 0 ? new Promise(() => probes++) : undefined),
      });
      mesh.threads.main.view.registry.class[0] = 0;
      mesh.guards.modes.set(mode);
      await mesh.pass(5_000);
      let waitedMs = 0;
      for (; probes < 2 && waitedMs < 5_000; waitedMs += 50) await mesh.pass(50);
      return waitedMs;
    };
    expect(await askedAgainMs("FULL")).toBeLessThanOrEqual(300);
    expect(await askedAgainMs("DEGRADED_MODERATE")).toBeGreaterThanOrEqual(500);
  });
});

describe("DEGRADED_MODERATE", () => {
  test("operations go to healthy sectors only, or to all if none is healthy", async () => {
    const mesh = await Guarded.of({});
    const { registry, routes } = mesh.threads.main.view;
    const routable = (): boolean[] => [0, 4].map((row) => routes.isRoutable(row));
    registry.state[1] = OFFLINE;
    mesh.guards.modes.set("DEGRADED_LIGHT");
    expect(routable()).toEqual([true, true]);
    mesh.guards.modes.set("DEGRADED_MODERATE");
    expect(routable()).toEqual([false, true]);
    // Messages addressed to its agents still arrive.
    expect(mesh.tell(0, "work")).toBe("accepted");
    registry.state[5] = OFFLINE;
    mesh.guards.tick(6, 8);
    expect(routable()).toEqual([true, true]);
    registry.state[5] = registry.state[4];
    mesh.guards.tick(7, 8);
    expect(routable()).toEqual([false, true]);
    mesh.guards.modes.set("FULL");
    expect(routable()).toEqual([true, true]);
  });

  test("vacant reserve slots do not affect a sector's health", async () => {
    const topology = { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5, growth: 20 };
    await using mesh = await startMesh("commanded", { topology });
    mesh.tell(ONE, { do: "stop" });
    await vi.waitUntil(() => mesh.status().agents.active === 39, { timeout: 30_000 });
    await mesh.mode.set("DEGRADED_MODERATE");
    const result = await mesh.scatterGather({ ...ECHO, priority: 2 });
    const reached = [...result.outcomes()].filter(({ skipped }) => !skipped);
    const sectors = reached.map(({ address }) => address.split("/")[0]);
    expect([...new Set(sectors)]).toEqual(["sector-2", "sector-3", "sector-4"]);
  });

  test("a scatter is limited to 1,000 agents; exactly 1,000 is allowed, and a cascade may exceed it", async () => {
    const topology = { sectors: 7, clustersPerSector: 11, agentsPerCluster: 13, spawnCapacity: 0 };
    await using mesh = await startMesh("commanded", { topology });
    await mesh.mode.set("DEGRADED_MODERATE");
    await expect(mesh.scatterGather({ ...ECHO, priority: 2 })).rejects.toThrow(
      /scatter: expected at most 1000 agents at once, got 1001 in mode DEGRADED_MODERATE/,
    );
    await expect(mesh.broadcast({ do: "nothing" }, { priority: 2 })).rejects.toThrow(/broadcast/);
    expect(await scatter(mesh, 2, "sector-1")).toBe("SUCCESS");
    const cascade = (strategy: CascadeStrategy): Promise<string> =>
      ended(mesh.cascade({ ...ECHO, priority: 2 }, { strategy }));
    expect(await cascade("wave")).toBe("SUCCESS");
    // It is a scatter-gather to all.
    expect(await cascade("parallel")).toBe("MESH_MODE");
  });

  test("non-urgent operations wait, in order, until the mode improves; single messages do not", async () => {
    await using mesh = await startMesh("commanded");
    await mesh.mode.set("DEGRADED_MODERATE");
    const done: number[] = [];
    const waiting = [1, 2, 3].map((id) =>
      mesh.delegate({ do: "note", id }, { to: ONE }).then(() => done.push(id)),
    );
    expect(await scatter(mesh, 2)).toBe("SUCCESS");
    expect(await call(mesh, ONE, { do: "count" })).toBe(0);
    expect(mesh.mode.status().queued).toBe(3);
    await mesh.mode.set("DEGRADED_SEVERE");
    expect(mesh.mode.status().queued).toBe(3);
    await mesh.mode.set("FULL");
    await Promise.all(waiting);
    expect(await call(mesh, ONE, { do: "seen" })).toEqual([1, 2, 3]);
    expect(mesh.mode.status().queued).toBe(0);
  });

  test("the queue is bounded, and an abort signal or a mesh stop removes waiting operations", async () => {
    const mesh = await startMesh("commanded");
    await mesh.mode.set("DEGRADED_MODERATE");
    const gaveUp = new AbortController();
    const first = mesh.scatterGather(ECHO, { signal: gaveUp.signal });
    const others = Array.from({ length: 255 }, () => ended(mesh.scatterGather(ECHO)));
    await expect(mesh.scatterGather(ECHO)).rejects.toThrow(/256 operations wait already/);
    gaveUp.abort(new Error("no longer wanted"));
    await expect(first).rejects.toThrow("no longer wanted");
    expect(mesh.mode.status().queued).toBe(255);
    await mesh.stop();
    expect(new Set(await Promise.all(others))).toEqual(new Set(["MESH_STOPPED"]));
  });
});

describe("DEGRADED_SEVERE", () => {
  test("only critical operations run; those that address most of the mesh need a person's consent", async () => {
    const asked: ApprovalRequest[] = [];
    let consent = false;
    const approve = async (request: ApprovalRequest): Promise<boolean> => {
      asked.push(request);
      return consent;
    };
    await using mesh = await startMesh("commanded", { operators: { approve } });
    await mesh.mode.set("DEGRADED_SEVERE");
    expect(await scatter(mesh, 2, "sector-1")).toBe("MESH_MODE");
    expect(await scatter(mesh, 3, "sector-1")).toBe("SUCCESS");
    expect(asked).toEqual([]);
    expect(await scatter(mesh, 3)).toBe("MESH_APPROVAL");
    consent = true;
    expect(await scatter(mesh, 3)).toBe("SUCCESS");
    expect(asked).toMatchObject([
      { operation: "scatter", agents: 40, priority: 3, mode: "DEGRADED_SEVERE" },
      { operation: "scatter", agents: 40 },
    ]);
    expect(await call(mesh, ONE, { do: "count" })).toBe(0);
  });

  test("without another way to ask, people are asked through the inbox", async () => {
    await using mesh = await startMesh("commanded");
    await mesh.mode.set("DEGRADED_SEVERE");
    const asked = async (
      operation: Promise<unknown>,
      answer: "approve" | "deny",
    ): Promise<void> => {
      operation.catch(() => {});
      const item = await vi.waitUntil(async () => (await mesh.inbox.list())[0], {
        timeout: 30_000,
      });
      expect(item.text).toMatch(/^cascade over 40 agents, priority 3: the mode is DEGRADED_SEVERE/);
      await mesh.inbox[answer](item.itemId);
    };
    const allowed = mesh.cascade({ ...ECHO, priority: 3 });
    await asked(allowed, "approve");
    expect((await allowed).ready).toBe(40);
    const denied = mesh.cascade({ ...ECHO, priority: 3 });
    await asked(denied, "deny");
    await expect(denied).rejects.toMatchObject({ code: "MESH_APPROVAL" });
  });

  test("consent is no longer requested for a caller that has given up, whenever it did so", async () => {
    await using mesh = await startMesh("commanded");
    await mesh.mode.set("DEGRADED_SEVERE");
    const urgent = { ...ECHO, priority: 3 } as const;
    const reason = new Error("no longer wanted");
    const before = mesh.cascade(urgent, { signal: AbortSignal.abort(reason) });
    await expect(before).rejects.toBe(reason);
    const [hasty, slow] = [new AbortController(), new AbortController()];
    const atOnce = mesh.cascade(urgent, { signal: hasty.signal });
    hasty.abort(reason);
    await expect(atOnce).rejects.toBe(reason);
    const later = mesh.cascade(urgent, { signal: slow.signal });
    await vi.waitUntil(() => hasQuestions(mesh), { timeout: 30_000 });
    slow.abort(reason);
    await expect(later).rejects.toBe(reason);
    // No one was asked about the first.
    const states = async (): Promise<string> =>
      (await mesh.inbox.list({ all: true })).map(({ state }) => state).join();
    await vi.waitUntil(async () => (await states()) === "closed,closed", { timeout: 30_000 });
  });

  test("operations waiting for consent are re-evaluated when the mode changes", async () => {
    await using mesh = await startMesh("commanded");
    await mesh.mode.set("DEGRADED_SEVERE");
    const waiting = mesh.cascade({ ...ECHO, priority: 3 });
    const textOf = async (): Promise<string | undefined> => (await mesh.inbox.list())[0]?.text;
    await vi.waitUntil(textOf, { timeout: 30_000 });
    await mesh.mode.set("EMERGENCY");
    await vi.waitUntil(async () => /is EMERGENCY/.test((await textOf()) ?? ""), {
      timeout: 30_000,
    });
    await mesh.mode.set("FULL");
    expect((await waiting).ready).toBe(40);
    await vi.waitUntil(async () => !(await hasQuestions(mesh)), { timeout: 30_000 });
  });

  test("a stopping mesh rejects operations waiting for consent, even if the signal is ignored", async () => {
    const approve = vi.fn(() => new Promise<boolean>(() => {}));
    const mesh = await startMesh("commanded", { operators: { approve } });
    await mesh.mode.set("DEGRADED_SEVERE");
    const waiting = scatter(mesh, 3);
    await vi.waitUntil(() => approve.mock.calls.length === 1, { timeout: 30_000 });
    await mesh.stop();
    expect(await waiting).toBe("MESH_STOPPED");
  });

  test("a question outlives neither the mesh that asked nor the death of its process", async () => {
    const dataDir = await mkdtemp(join(tmpdir(), "mesh-modes-"));
    try {
      const first = await startMesh("commanded", { dataDir });
      await first.mode.set("DEGRADED_SEVERE");
      const waiting = scatter(first, 3);
      const [{ itemId, kind, text, about }] = await vi.waitUntil(
        async () => ((await hasQuestions(first)) ? await first.inbox.list() : undefined),
        { timeout: 30_000 },
      );
      await first.stop();
      expect(await waiting).toBe("MESH_STOPPED");
      const second = await startMesh("commanded", { dataDir });
      expect(await second.inbox.show(itemId)).toMatchObject({ state: "closed", decidedBy: "mesh" });
      // As left by a process that was killed while asking.
      await second.inbox.open({ kind, text, about, itemId: `${itemId}0` });
      await second.inbox.open({ kind: "approval", text: "a person's own", itemId: "own" });
      await second.stop();
      await using third = await startMesh("commanded", { dataDir });
      await vi.waitUntil(async () => (await third.inbox.list()).length === 1, { timeout: 30_000 });
      expect(await third.inbox.list()).toMatchObject([{ itemId: "own" }]);
    } finally {
      await rm(dataDir, { recursive: true });
    }
  });
});

describe("EMERGENCY", () => {
  test("nothing starts automatically; people, critical messages and mesh state requests are served", async () => {
    const approve = vi.fn(async () => true);
    await using mesh = await startMesh("commanded", { operators: { approve } });
    await mesh.mode.set("EMERGENCY");
    expect(mesh.tell(ONE, { do: "nothing" }, { priority: 2 }).status).toBe("rejected");
    await expect(mesh.ask(ONE, { do: "count" })).rejects.toMatchObject({ code: "MESH_MODE" });
    expect(await mesh.ask(ONE, { do: "count" }, { priority: 3 })).toMatchObject({ value: 0 });
    expect(await scatter(mesh, 3, ONE)).toBe("SUCCESS");
    expect(approve).toHaveBeenCalledOnce();
    expect(mesh.status()).toMatchObject({ mode: "EMERGENCY", lost: 0 });
    expect(mesh.kpis()).toBeDefined();
    expect((await mesh.inspect(ONE)).state).toHaveProperty("value");
  });

  test("scheduled work does not begin, because it has no consent", async () => {
    await using mesh = await startMesh("commanded");
    const planned = ended(mesh.scatterGather({ ...ECHO, at: "in 6s" }));
    await vi.waitUntil(() => mesh.live.operations().length === 1, { timeout: 30_000 });
    await mesh.mode.set("EMERGENCY");
    expect(await planned).toBe("MESH_NOBODY_IN_TIME");
    expect(mesh.live.operations()).toEqual([]);
  });

  test("the state is written to the data directory, and the mesh keeps running", async () => {
    const dataDir = await mkdtemp(join(tmpdir(), "mesh-modes-"));
    try {
      await using mesh = await startMesh("commanded", { dataDir });
      // People intervene in such a mesh, so it does not wait for the disk.
      let writtenBefore: boolean | undefined;
      mesh.on("thawed", () => {
        writtenBefore = existsSync(join(dataDir, "frozen"));
      });
      await mesh.mode.set("EMERGENCY");
      const files = await vi.waitUntil(
        async () => {
          const found = await readdir(join(dataDir, "frozen")).catch(() => []);
          return found.some((name) => name.endsWith(".mesh")) && mesh.status().state === "running"
            ? found
            : undefined;
        },
        { timeout: 30_000 },
      );
      expect(files).toHaveLength(1);
      expect(writtenBefore).toBe(false);
      expect(await mesh.ask(ONE, { do: "count" }, { priority: 3 })).toMatchObject({ value: 0 });
    } finally {
      await rm(dataDir, { recursive: true });
    }
  });

  test("a mesh that stops at that moment is still preserved, and no failure is reported", async () => {
    const dataDir = await mkdtemp(join(tmpdir(), "mesh-modes-"));
    try {
      const mesh = await startMesh("commanded", { dataDir });
      mesh.on("frozen", () => mesh.stop());
      await mesh.mode.set("EMERGENCY");
      const written = async (): Promise<boolean> => {
        const found = await readdir(join(dataDir, "frozen")).catch(() => []);
        return found.some((name) => name.endsWith(".mesh"));
      };
      await vi.waitUntil(written, { timeout: 30_000 });
      await mesh.stop();
      expect(mesh.incidents().map(({ error }) => error)).toEqual([
        expect.stringMatching(/^mode EMERGENCY: 100.0 %/),
      ]);
    } finally {
      await rm(dataDir, { recursive: true });
    }
  });

  test("without a data directory the mesh reports that the state was not preserved", async () => {
    await using mesh = await startMesh("commanded");
    await mesh.mode.set("EMERGENCY");
    const said = (): boolean => mesh.incidents().some(({ error }) => /not preserved/.test(error));
    await vi.waitUntil(said, { timeout: 30_000 });
  });

  test("people are alerted and the state is preserved once, on the way down", async () => {
    const preserved: string[] = [];
    const preserve = async (mode: string): Promise<void> => {
      preserved.push(mode);
      throw new Error("the disk is full");
    };
    const mesh = await Guarded.of({}, {}, { preserve });
    for (let i = 0; i < 7; i++) {
      mesh.threads.clock.nowMs += 1_000;
      mesh.guards.tick(20, 80);
    }
    await new Promise((resolve) => setImmediate(resolve));
    mesh.guards.modes.set("DEGRADED_SEVERE");
    expect(preserved).toEqual(["EMERGENCY"]);
    expect(mesh.modes[0]).toMatchObject({ from: "FULL", to: "EMERGENCY", alert: true });
    expect(mesh.incidents.map(({ error, decision }) => `${decision}: ${error}`)).toEqual([
      expect.stringMatching(/^escalate: mode EMERGENCY: 25.0 % of the agents are active; Halt all/),
      "escalate: mode EMERGENCY: the state could not be preserved: the disk is full",
    ]);
  });

  test("reports that no way to preserve the state was configured", async () => {
    const mesh = await Guarded.of({});
    mesh.guards.modes.set("EMERGENCY");
    expect(mesh.incidents.at(-1)?.error).toMatch(/not preserved/);
  });
});

test("agents that have stopped themselves do not count as an outage", async () => {
  const mesh = await Guarded.of({ receive: (_state, _message, ctx) => ctx.stop() });
  for (let agent = 0; agent < 6; agent++) mesh.tell(agent, "finish");
  for (let second = 0; second < 10; second++) {
    mesh.threads.clock.nowMs += 1_000;
    mesh.guards.tick(2, 8);
  }
  expect(mesh.modes).toEqual([]);
});
