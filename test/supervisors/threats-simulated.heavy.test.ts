// The six threat kinds in the simulator, in virtual time: detected and handled within the design limits.
import { expect, test } from "vitest";
import { PEOPLE } from "../../base/coordination/topology/impedance-class.ts";
import type { Topology, TopologyOptions } from "../../base/coordination/topology/topology.ts";
import type { Mesh, Threat } from "../../index.ts";
import { loadTraceMix } from "../../testing/demo/traces.ts";
import { QUESTION } from "../../testing/simulator/remote-agent.ts";
import { shapeOf } from "../../testing/simulator/shape.ts";
import { type MeshInUse, simulate } from "../../testing/simulator/simulation.ts";
import { PLAYBOOKS } from "../proofs/operator-trials.ts";
import { attackTiming, MAX_LOCK_MS } from "../proofs/timing-trials.ts";
import { printedSeed, randomOf } from "../support/mesh.ts";
import { ADA, stepAct } from "../support/operator-playbooks.ts";
import { profile } from "../support/simulated.ts";

const seed = printedSeed();
const traces = await loadTraceMix();

/** Runs a test on a quiet mesh of the given size; no invariant may be broken at the end. */
async function quiet(
  agents: number,
  use: (mesh: MeshInUse) => Promise<void>,
  topology: TopologyOptions = shapeOf(agents).topology,
): Promise<void> {
  const lasting = { seed, forMs: 86_400_000, faults: profile("none"), traces };
  const options = { ...shapeOf(agents), ...lasting, topology };
  const { violation } = await simulate({ ...options, use });
  expect(violation).toBeUndefined();
}

/** Advances virtual time until the condition holds; returns the elapsed time, or throws. */
async function until({ pause }: MeshInUse, isSo: () => boolean, withinMs: number): Promise<number> {
  for (let passedMs = 0; passedMs <= withinMs; passedMs += 10) {
    if (isSo()) return passedMs;
    await pause(10);
  }
  throw new Error(`not within ${withinMs} ms`);
}

/** Whether an agent answers questions promptly: people do not, nor do bookkeeping agents. */
function isQuick(topology: Topology, agent: number): boolean {
  return topology.classOf[agent] !== PEOPLE && agent % 10 !== 9;
}

function only(threats: readonly Threat[], kind: Threat["kind"]): readonly Threat[] {
  return threats.filter((threat) => threat.kind === kind);
}

test("a compromised operator: twelve playbooks at their own pace, each frozen within a second", async () => {
  await quiet(12, async (mesh) => {
    const { mainServices, pause } = mesh;
    const { guards, freezer, dispatcher } = mainServices;
    const { threats, modes } = guards;
    const { topology } = dispatcher.view;
    const seen = {
      topology,
      mode: modes,
      status: () => mainServices.status(),
      sectors: () => mainServices.reader.sectors(),
      clusters: (sector: string) => mainServices.reader.clusters(sector),
      circuits: guards.circuits,
      select: () => [],
    } as unknown as Mesh;
    // The playbooks name more places than exist here: each is detected before it reaches them.
    for (const [nth, { rule, steps }] of PLAYBOOKS.entries()) {
      // Each on a separate day: the baseline is known, and the previous playbook is over.
      await pause(60_000 * 11);
      const hour = Math.floor((dispatcher.ports.clock.nowMs() % 86_400_000) / 3_600_000);
      const origins = [ADA.origin, "http 10.0.0.8"];
      const asleep = [(hour + 6) % 24, ((hour + 7) % 24) + 1] as const;
      threats.enrol("ada", { origins, ...(rule === "hours" && { hours: asleep }) });
      for (const step of steps(randomOf(seed + nth))) {
        await pause(step.afterMs);
        try {
          if (step.sign !== undefined) threats.sign({ who: step.who, sign: step.sign });
          else threats.act(stepAct(seen, step));
        } catch (error) {
          expect(error).toMatchObject({ code: "MESH_SUSPENDED" });
        }
        if (threats.status().held) break;
      }
      await until(mesh, () => mainServices.state === "frozen", 1000);
      const [threat] = threats.list();
      expect(threat).toMatchObject({ kind: "orchestrator_compromise", rule });
      await until(mesh, () => threats.show(threat.id)?.answeredMs !== undefined, 1000);
      threats.lift(threat.id, { by: "grace" });
      await freezer.thaw();
    }
    expect(threats.status().found.orchestrator_compromise).toBe(12);
  });
}, 60_000);

test("rogue agents: one is detected within a second, three and their cluster within two", async () => {
  await quiet(600, async (mesh) => {
    const { mainServices, inject, pause } = mesh;
    const { guards, ingress, dispatcher } = mainServices;
    const { topology } = dispatcher.view;
    // Three of a cluster of five.
    const all = Array.from({ length: topology.agents }, (_, agent) => agent);
    const clusters = all.map((agent) => Math.floor(agent / topology.agentsPerCluster));
    const quick = (cluster: number): number[] =>
      all.filter((agent) => clusters[agent] === cluster && isQuick(topology, agent));
    const [first, second, third] = quick(
      clusters.find((cluster) => quick(cluster).length > 3) ?? 0,
    );
    // The earliest T for a quorum of 10% could skip any of the three.
    const operation = { payload: QUESTION, requiresCapabilities: ["elsewhere"], at: "in 500ms" };
    const ask = (): Promise<unknown> =>
      ingress.scatterGather(operation, { oneTruth: true, quorum: 0.1 });
    const found = (kind: Threat["kind"], count: number, withinMs: number): Promise<number> =>
      until(mesh, () => only(guards.threats.list(), kind).length >= count, withinMs);
    inject({ kind: "corrupt", agents: [first] });
    await ask();
    await found("rogue_agent", 1, 1000);
    inject({ kind: "corrupt", agents: [second, third] });
    await ask();
    await found("cluster_compromise", 1, 2000);
    const cluster = only(guards.threats.list(), "cluster_compromise")[0];
    expect(guards.circuits.state(cluster.subject).state).toBe("OPEN");
    // It stays that way, whatever its agents answer to a probe.
    await pause(200_000);
    expect(guards.circuits.state(cluster.subject).state).toBe("OPEN");
    guards.threats.lift(cluster.id, { by: "grace" });
    expect(guards.circuits.state(cluster.subject).state).toBe("CLOSED");
  });
}, 60_000);

test("a sector with three compromised clusters is cut off within 5 s, and gets another coordinator", async () => {
  const places = { sectors: 4, clustersPerSector: 5, agentsPerCluster: 10, spawnCapacity: 0 };
  const cutOff = async (mesh: MeshInUse): Promise<void> => {
    const { mainServices, inject } = mesh;
    const { guards, ingress, dispatcher, adminActions } = mainServices;
    const { roles } = adminActions;
    const { topology } = dispatcher.view;
    const sector = 2;
    const first = sector * topology.agentsPerSector;
    // All of them: in each cluster some are too slow to answer in time.
    const agents = Array.from({ length: topology.agentsPerSector }, (_, agent) => first + agent);
    const operation = { payload: QUESTION, requiresCapabilities: ["elsewhere"] };
    const before = roles.coordinator("sector-3").term;
    inject({ kind: "corrupt", agents });
    await ingress.scatterGather(operation, { oneTruth: true, quorum: 0.1 });
    const found = (): Threat | undefined => only(guards.threats.list(), "sector_compromise")[0];
    await until(mesh, () => found()?.answeredMs !== undefined, 5000);
    expect(only(guards.threats.list(), "cluster_compromise").length).toBeGreaterThanOrEqual(3);
    expect(found()?.subject).toBe("sector-3");
    expect(guards.circuits.state("sector-3").state).toBe("OPEN");
    await until(mesh, () => roles.coordinator("sector-3").term > before, 5000);
    for (const { id } of guards.threats.list()) guards.threats.lift(id, { by: "grace" });
    expect(guards.circuits.state("sector-3").state).toBe("CLOSED");
  };
  await quiet(200, cutOff, places);
}, 60_000);

test("a flood is reported within a second, and so is its end", async () => {
  await quiet(60, async (mesh) => {
    const { mainServices, inject, pause } = mesh;
    const { threats } = mainServices.guards;
    await pause(5000);
    inject({ kind: "flood", agent: 7, messages: 6000 });
    await until(mesh, () => only(threats.list(), "denial_of_service").length === 1, 1100);
    await until(mesh, () => threats.list()[0].state === "over", 60_000);
  });
}, 60_000);

test("a tenth of the agents lie about timing: locked within 10 s of their reports, and honest ones stay READY by T", async () => {
  const { lockedMs, during, liars } = await attackTiming(seed, 0.1);
  expect(liars).toBeGreaterThan(0.06);
  expect(lockedMs).toBeGreaterThan(0);
  expect(lockedMs).toBeLessThanOrEqual(MAX_LOCK_MS);
  // Compared with the same operations without lies; `npm run prove` covers the other ways to lie.
  const honest = await attackTiming(seed, 1);
  expect(honest.lockedMs).toBeUndefined();
  expect(honest.during - during).toBeLessThanOrEqual(0.01);
}, 60_000);
