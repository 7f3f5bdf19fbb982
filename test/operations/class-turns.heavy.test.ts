// Much can change while a cascade moves from class to class: each class uses the conditions at the time it starts.
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import type { CascadeResult, Mesh, MeshOptions, Operation } from "../../index.ts";
import { until } from "../support/mesh.ts";
import { AGENTS, onlyFast, seenBy, start } from "../support/punctual.ts";

const FIRST = "CLASS_C_PERSISTENT";
const SECOND = "CLASS_A_EDGE";
const topology = { ...onlyFast(), classes: { [SECOND]: 1, [FIRST]: 1 } };

/** A cascade whose first class is running and whose second is pending. */
function cascade(mesh: Mesh, options: Partial<Operation> = {}): Promise<CascadeResult> {
  const payload = { do: "work", ms: 100 };
  return mesh.cascade({ payload, at: "now", ...options }, { strategy: "priority-first" });
}

/** The same, but the operating mode makes the second class wait. */
async function betweenClasses(options: Partial<MeshOptions> = {}) {
  const mesh = await start({ topology, ...options });
  const running = cascade(mesh, { verb: "act" });
  running.catch(() => {});
  await mesh.mode.set("DEGRADED_MODERATE");
  await until("the second class waits", () => mesh.mode.status().queued === 1);
  return { mesh, running };
}

/** How often each agent of a class has been given an operation. */
async function turnsOf(mesh: Mesh, name: string): Promise<readonly number[]> {
  const all = await seenBy(mesh);
  return mesh.select(name).map((ref) => all.get(mesh.address(ref))?.received.length ?? 0);
}

const each = (times: number): number[] => new Array(AGENTS / 2).fill(times);

test("an agent whose circuit has opened in the meantime is skipped and reported", async () => {
  await using mesh = await start({ topology });
  const running = cascade(mesh);
  const [gone] = mesh.select(SECOND).map((ref) => mesh.address(ref).replace(/\/agent-\d+$/, ""));
  mesh.circuits.trip(gone);
  const { phases } = await running;
  const plans = [...phases[1].result.plan()];
  expect(plans).toContainEqual({
    status: "SKIP",
    address: `${gone}/agent-1`,
    reason: "circuit_open",
  });
  expect(phases[1].result).toMatchObject({ selected: AGENTS / 2, skipped: plans.length });
  mesh.circuits.reset(gone);
  expect((await turnsOf(mesh, SECOND)).filter((turns) => turns === 0)).toHaveLength(plans.length);
});

test("agents behind a circuit that opens while an operation is in flight are also skipped", async () => {
  await using mesh = await start({ topology, workers: 1 });
  mesh.tell("sector-1/cluster-1/agent-1", { do: "block", ms: 300 });
  await until("the turn that blocks", () => mesh.status().workers[0].current !== undefined);
  const running = mesh.scatterGather({ payload: { do: "work", ms: 0 }, at: "now" });
  mesh.circuits.trip("sector-2");
  expect(await running).toMatchObject({ addressed: AGENTS - 10, skipped: 10, ready: AGENTS - 10 });
});

test("a class that no longer has consent is skipped", async () => {
  await using mesh = await start({ topology, operators: { approve: async () => false } });
  const running = cascade(mesh, { priority: 3 });
  await mesh.mode.set("EMERGENCY");
  const { phases, quorum } = await running;
  expect(phases.map(({ result }) => result.skipped)).toEqual([0, AGENTS / 2]);
  const reason = /^CLASS_A_EDGE: cascade on 40 agents .* it was refused$/;
  expect(quorum).toMatchObject({ reason: expect.stringMatching(reason) });
  await mesh.mode.set("FULL");
  expect(await turnsOf(mesh, SECOND)).toEqual(each(0));
});

test("an operation whose TTL has expired reaches no further class", async () => {
  await using mesh = await start({ topology });
  const { phases } = await cascade(mesh, { ttlMs: 50 });
  expect(phases.map(({ result }) => result.skipped)).toEqual([0, AGENTS / 2]);
  expect(await turnsOf(mesh, SECOND)).toEqual(each(0));
});

test("a frozen mesh delays the next class, and its snapshot records that class as pending", async () => {
  const { mesh, running } = await betweenClasses();
  await using _ = mesh;
  await mesh.freeze();
  await using other = await start({ topology, from: mesh.cut() });
  await Promise.all([mesh.mode.set("FULL"), other.mode.set("FULL")]);
  await mesh.thaw();
  expect(await running).toMatchObject({ status: "SUCCESS", ready: AGENTS });
  await until("the other's class", async () => (await turnsOf(other, SECOND)).every(Boolean));
  for (const one of [mesh, other])
    for (const name of [FIRST, SECOND]) expect(await turnsOf(one, name)).toEqual(each(1));
});

test("a graceful stop between two classes defers the next class to the next start", async () => {
  const dataDir = await mkdtemp(join(tmpdir(), "class-turns-"));
  try {
    const { mesh, running } = await betweenClasses({ dataDir });
    await mesh.stop();
    await expect(running).rejects.toMatchObject({ code: "MESH_STOPPED" });
    {
      await using again = await start({ topology, dataDir });
      await until("the second class", async () => (await turnsOf(again, SECOND)).every(Boolean));
      expect(await turnsOf(again, SECOND)).toEqual(each(1));
      await until("the end", () => again.operations.list().length === 0);
    }
    await using third = await start({ topology, dataDir });
    expect(third.journal?.status().restored.operations).toBe(0);
  } finally {
    await rm(dataDir, { recursive: true });
  }
});
