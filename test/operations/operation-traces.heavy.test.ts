// The path of an operation down the tree and back, as reported by mesh.traces and the command.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { systemClock, wallOffsetMs } from "../../base/platform/clock.ts";
import { COMMANDS } from "../../console/cli/commands.ts";
import { meshCommandNamed, runOnMesh } from "../../console/command/line.ts";
import { createStyle } from "../../console/terminal/style.ts";
import type { Mesh, OperationTrace } from "../../index.ts";
import { until } from "../support/mesh.ts";
import { AGENTS, onlyFast, start } from "../support/punctual.ts";

const LATE = "sector-3/cluster-2/agent-4";

let mesh: Mesh;
beforeAll(async () => {
  mesh = await start({ topology: onlyFast() });
});
afterAll(() => mesh.stop({ deadlineMs: 0 }));

/** Each hop comes after the one before, as far as it is known. */
function expectInOrder(trace: OperationTrace): void {
  for (const { sector, cluster, ...path } of trace.paths) {
    const way = [
      trace.createdMs,
      sector.takenMs,
      sector.plannedMs,
      path.sentMs,
      path.readyMs,
      cluster.foldedMs,
      sector.foldedMs,
      sector.reportedMs,
      sector.arrivedMs,
      trace.endedMs,
    ].filter((atMs) => atMs !== undefined);
    // Rows are sent as 32-bit floats, and the clocks of two threads differ slightly.
    for (let i = 1; i < way.length; i++) expect(way[i]).toBeGreaterThanOrEqual(way[i - 1] - 1);
  }
}

function command(args: Record<string, unknown>): Promise<unknown> {
  return runOnMesh(COMMANDS, mesh, "trace", args, AbortSignal.timeout(9_000));
}

describe("an operation with a T", () => {
  test("is reported path by path, the last to be READY first, with every hop's time", async () => {
    const payload = { do: "workUnless", who: LATE, ms: 150 };
    const result = await mesh.cascade({ payload, at: "in 600ms" });
    const { operationId } = result;
    const trace = await mesh.traces.operation(operationId, { limit: 5 });
    expect(trace).toMatchObject({
      operationId,
      verb: "sync",
      strategy: "wave",
      state: "reported",
      selected: AGENTS,
      ready: AGENTS,
      sectors: 4,
      clusters: 8,
      agentTimes: true,
      total: AGENTS,
    });
    expect(trace.paths).toHaveLength(5);
    const [slowest, next] = trace.paths;
    expect(slowest).toMatchObject({
      address: LATE,
      outcome: "acted",
      sector: { address: "sector-3", agents: 10, ready: 10 },
      cluster: { address: "sector-3/cluster-2", agents: 5, ready: 5, foldedMs: slowest.readyMs },
    });
    expect(slowest.readyMs).toBeGreaterThan(Number(next.readyMs));
    const { arrivalMs = 0, gateMs = 0 } = trace;
    // A trace has times of the mesh clock, and a result has a date. The offsets of two threads agree within 3 ms.
    expect(Math.abs(arrivalMs + wallOffsetMs(systemClock) - result.arrivalMs)).toBeLessThan(3);
    expect(gateMs).toBeGreaterThanOrEqual(trace.createdMs);
    expect(gateMs).toBeLessThanOrEqual(Number(slowest.sector.plannedMs) + 1);
    for (const path of trace.paths) {
      expect(path.plannedMs).toBeLessThanOrEqual(arrivalMs);
      expect(Number(path.sentMs)).toBeGreaterThan(Number(path.plannedMs) - 1);
      expect(Number(path.actedMs)).toBeGreaterThanOrEqual(arrivalMs - 1);
    }
    expectInOrder(await mesh.traces.operation("last", { limit: AGENTS }));
  });

  test("shows one agent's path, or only the paths of one cluster", async () => {
    await mesh.scatterGather({ payload: { do: "work", ms: 0 }, at: "in 300ms" });
    const own = await mesh.traces.operation("last", { within: LATE });
    expect(own.paths.map(({ address }) => address)).toEqual([LATE]);
    expect(own).toMatchObject({ total: 1, selected: AGENTS, strategy: "scatter-gather" });
    const cluster = await mesh.traces.operation("last", { within: "sector-3/cluster-2" });
    expect(cluster.total).toBe(5);
    for (const { address } of cluster.paths) expect(address).toMatch(/^sector-3\/cluster-2\//);
  });
});

describe("an operation without a T", () => {
  test("lists unanswered agents first while in flight, and as never answered once it has ended", async () => {
    const payload = { do: "workUnless", who: LATE, ms: 20_000 };
    const ending = mesh.scatterGather({ payload, at: "now" }, { timeoutMs: 1_500 });
    await until("all others READY", () => mesh.live.operations()[0]?.agents.ready === AGENTS - 1);
    const out = await mesh.traces.operation("last", { limit: 3 });
    expect(out).toMatchObject({ state: "running", total: AGENTS, ready: AGENTS - 1 });
    expect(out.endedMs).toBeUndefined();
    expect(out.paths.map(({ outcome }) => outcome)).toEqual(["transit", "ready", "ready"]);
    expect(out.paths[0].address).toBe(LATE);
    const { operationId } = await ending;
    const trace = await mesh.traces.operation(operationId, { limit: AGENTS });
    expect(trace.paths[0]).toMatchObject({ address: LATE, outcome: "transit" });
    expect(trace.paths[0].readyMs).toBeUndefined();
    const ready = trace.paths.slice(1).map(({ readyMs }) => Number(readyMs));
    expect(ready).toEqual(ready.toSorted((a, b) => b - a));
    expectInOrder(trace);
  });

  test("reports conflicts and failures as such, and only sector times for a broadcast", async () => {
    const detail = { type: "DATA_CONTRADICTION" };
    const payload = { do: "conflictAt", who: [LATE], detail };
    await mesh.scatterGather({ payload, at: "now" }, { select: "sector-3" });
    const torn = await mesh.traces.operation("last", { within: LATE });
    expect(torn).toMatchObject({ sectors: 1, selected: 10, ready: 9 });
    expect(torn.paths[0]).toMatchObject({ outcome: "conflict", readyMs: expect.any(Number) });
    await mesh.scatterGather({ payload: { do: "fail" }, at: "now" }, { select: LATE });
    expect((await mesh.traces.operation("last")).paths[0]).toMatchObject({ outcome: "failed" });
    await mesh.broadcast({ do: "work", ms: 0 });
    const broadcast = await mesh.traces.operation("last");
    expect(broadcast).toMatchObject({ strategy: "broadcast", agentTimes: false, ready: AGENTS });
    expect(broadcast.paths[0].sector.arrivedMs).toBeGreaterThan(broadcast.createdMs);
    expect(broadcast.paths[0].readyMs).toBeUndefined();
  });
});

describe("trace history", () => {
  test("is bounded: beyond sixty the oldest is dropped, and an unknown operation is reported as such", async () => {
    const ids: string[] = [];
    for (let i = 0; i < 61; i++) {
      const operation = { payload: { do: "work", ms: 0 }, at: "now" } as const;
      ids.push((await mesh.scatterGather(operation, { select: LATE })).operationId);
    }
    expect((await mesh.traces.operation(ids[1])).operationId).toBe(ids[1]);
    await expect(mesh.traces.operation(ids[0])).rejects.toThrow(/no record of operation/);
    await expect(mesh.traces.operation("last", { within: "sector-9" })).rejects.toThrow(/no actor/);
    for (const limit of [0, 1.5, 10_001])
      await expect(mesh.traces.operation("last", { limit })).rejects.toThrow(
        /limit: expected a whole/,
      );
  });
});

describe("the command", () => {
  test("shows paths as text and as data; operation options require an operation", async () => {
    const operation = { payload: { do: "work", ms: 0 }, at: "in 300ms" };
    const { operationId } = await mesh.cascade(operation);
    const trace = meshCommandNamed(COMMANDS, "trace");
    const data = await command({ target: operationId, limit: 2, within: "sector-2" });
    expect(data).toMatchObject({ operationId, total: 10, paths: [{}, {}] });
    const lines = trace.render(data, createStyle(false)).split("\n");
    expect(lines[0]).toBe(`${operationId} sync, wave, all sectors have reported`);
    // T is planned a moment before the operation begins.
    const [, inMs] = /^began \S+Z, gate \S+ms, T ([\d.]+)ms, ended \S+ms$/.exec(lines[1]);
    expect(Math.abs(inMs - (data.arrivalMs - data.createdMs))).toBeLessThan(1);
    expect(Number(inMs)).toBeLessThanOrEqual(300);
    expect(lines[2]).toBe("orchestrator → 4 sectors → 8 clusters → 40 agents, 40 READY");
    expect(lines[3]).toBe("10 paths, the slowest 2");
    expect(lines[4]).toMatch(
      /^AGENT +OUTCOME +SECTOR +LEADS +PLANNED +SENT +READY +ACTED +CLUSTER/,
    );
    expect(lines[5]).toMatch(/^sector-2\/cluster-\d\/agent-\d +acted( +-?[\d.,]+ms){9}$/);
    await expect(command({ target: LATE, limit: 2 })).rejects.toThrow(
      /^trace: limit: requires an operation id/,
    );
    await expect(command({ target: "1-a-1" })).rejects.toThrow(/no record of/);
  });
});
