// An operator on one node inspects and heals agents that run on another.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect } from "vitest";
import type { Conflict as RecordedConflict } from "../../base/api/services/conflict-log.ts";
import type { AgentImpedance } from "../../base/coordination/index.ts";
import type { CircuitStatus, HealResult, Inspection, MeshStatus, Why } from "../../index.ts";
import { until } from "../support/mesh.ts";
import { count, NodeProcess } from "../support/mesh-node.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

const classes = { CLASS_C_PERSISTENT: 1, CLASS_F_HUMAN: 1 };
const topology = { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5, classes };

let server: NatsServer;
let a: NodeProcess;
let b: NodeProcess;
/** One sector on each node. */
const sectors: Record<string, string> = {};

const agentOf = (node: string, n = 1): string => `${sectors[node]}/cluster-1/agent-${n}`;

beforeAll(async () => {
  server = await NatsServer.start();
  [a, b] = ["a", "b"].map((name) => {
    // The lease is long enough that a paused node is not declared dead.
    const nodes = { join: server.url, name, expected: 2, leaseMs: 60_000 };
    return new NodeProcess(name, server.url, {
      nodes,
      workers: 1,
      topology,
      breakers: { clusterFailures: 1 },
    });
  });
  await Promise.all([a.ready, b.ready]);
  for (let sector = 1; sector <= 4; sector++)
    sectors[await a.do<string>("hostOf", `sector-${sector}`)] = `sector-${sector}`;
});

afterAll(async () => {
  await Promise.all([a?.kill(), b?.kill()]);
  await server?.stop();
});

/** Makes an agent stop itself, and waits until its node has noticed. */
async function stop(node: NodeProcess, address: string): Promise<void> {
  await node.do("ask", address, { stop: true });
  await until("it has stopped", async () => {
    return (await node.do<HealResult>("heal", address, { dryRun: true })).found === 1;
  });
}

describe("on another node", () => {
  test("agents have the class that their node gives them", async () => {
    const classesAt = async (node: NodeProcess): Promise<string[]> => {
      const all = await node.do<AgentImpedance[]>("agents");
      return all.map(({ agentClass }) => agentClass);
    };
    const seen = await classesAt(a);
    expect(new Set(seen)).toEqual(new Set(Object.keys(classes)));
    expect(await classesAt(b)).toEqual(seen);
  });

  test("inspect shows what an agent has handled, and the role holders on that node", async () => {
    for (let i = 0; i < 3; i++) await count(b, agentOf("b"));
    const seen = await a.do<Inspection>("inspect", agentOf("b"));
    expect(seen).toMatchObject({ worker: "b/worker-1", handled: 3 });
    expect(seen.coordinator).toMatchObject({ heldBy: "b/worker-1", home: "b/worker-1" });
    expect(seen.lead?.heldBy).toContain(sectors.b);
    await expect(a.do("roles", sectors.b)).rejects.toThrow(/MESH_OTHER_NODE.*run by node b/);
  });

  test("why shows what an agent is processing", async () => {
    const busy = agentOf("b", 2);
    await b.do("tell", busy, { late: busy, lateMs: 60_000, add: 0 });
    const why = await until("it is at it", async () => {
      const told = await a.do<Why>("why", busy);
      return told.current?.suspended && told;
    });
    expect(why).toMatchObject({ worker: "b/worker-1", current: { suspended: true } });
  });

  test("the runbook finds no problem in a healthy sector", async () => {
    const walked = JSON.stringify(await a.do("command", "incident", { target: sectors.b }));
    expect(walked).toContain("b/worker-1 coordinates it");
    expect(walked).not.toMatch(/attention|critical/);
  });

  test("a thawed part is no longer reported as frozen", async () => {
    const scope = `${sectors.b}/cluster-2`;
    await a.do("freeze", scope);
    await until("it is known here", async () => (await a.do<MeshStatus>("status")).frozen?.length);
    expect(await a.do("command", "thaw", { scope })).toMatchObject({ still: [] });
  });

  test("heal restarts an agent, and resets its cluster's breaker", async () => {
    await stop(b, agentOf("b", 3));
    await a.do("trip", `${sectors.b}/cluster-1`);
    expect(await a.do("heal", sectors.b.toUpperCase())).toMatchObject({
      restarted: 1,
      circuits: [`${sectors.b}/cluster-1`],
      healthy: true,
    });
    // Node a learns that the breaker has closed from b's next report.
    const answer = await until("it answers", () => count(a, agentOf("b", 3)).catch(() => false));
    expect(answer.total).toBe(0);
    expect(await a.do("heal", "b/worker-1")).toMatchObject({ target: "b/worker-1", found: 0 });
  });
});

describe("what one node observes about another's agents", () => {
  test("opens their breaker on their node, and one reset closes it mesh-wide", async () => {
    const machines = await a.do<AgentImpedance[]>("agents", { class: "CLASS_C_PERSISTENT" });
    const { clusterId } = machines.findLast(({ sectorId }) => sectorId === sectors.b) ?? {};
    const silent = `${clusterId}/agent-5`;
    await count(b, silent);
    await b.do("tell", silent, { late: silent, lateMs: 60_000, add: 0 });
    const openAt = async (node: NodeProcess): Promise<string[]> =>
      (await node.do<CircuitStatus[]>("circuits")).map(({ target }) => target);
    await until("it is open at its node", async () => {
      // More than twice the predicted time for its class.
      const ask = () => a.do("ask", silent, {}, { timeoutMs: 1_500 }).catch(() => {});
      await Promise.all([ask(), ask()]);
      return (await b.do<HealResult>("heal", clusterId, { dryRun: true })).found > 0;
    });
    await until("it is known at the other", async () => (await openAt(a)).length > 0);
    await a.do("resetCircuit", clusterId);
    await until("it is closed at both", async () => (await openAt(a)).length === 0);
    expect(await openAt(b)).toEqual([]);
  });

  test("a value from the other node is traced to its origin", async () => {
    await b.do("tell", agentOf("b"), { doubtAt: agentOf("a") });
    const { resolution } = (await until("its strategy has run", async () =>
      (await a.do<RecordedConflict[]>("conflicts")).find(({ resolution }) => resolution),
    )) as RecordedConflict;
    expect(resolution?.steps[0].found).toMatch(/received: outside, 2 messages away/);
  });

  test("a backup lists the nodes whose conflict logs it does not include", async () => {
    const to = mkdtempSync(join(tmpdir(), "mesh-operated-"));
    expect(await a.do("command", "backup", { to })).toMatchObject({ logsElsewhere: ["b"] });
    rmSync(to, { recursive: true });
  });
});

describe("heal auto", () => {
  test("reports and repairs problems on all nodes", async () => {
    await Promise.all([stop(a, agentOf("a", 4)), stop(b, agentOf("b", 4))]);
    const { plan } = await a.do<HealResult>("heal", "auto", { dryRun: true });
    expect(plan.map(({ subject }) => subject)).toEqual([agentOf("a", 4), agentOf("b", 4)]);
    expect(await a.do("heal", "auto")).toMatchObject({ restarted: 2, healthy: true, failed: [] });
  });

  test("is not healthy while a node is unresponsive, which inspect and why also report", async () => {
    b.signal("SIGSTOP");
    const [healed, seen, why] = await Promise.all([
      a.do<HealResult>("heal", "auto"),
      a.do<Inspection>("inspect", agentOf("b")),
      a.do<Why>("why", agentOf("b")),
    ]);
    expect(healed).toMatchObject({ healthy: false, failed: [{ subject: "node b" }] });
    expect(seen.state).toEqual({ unavailable: "node b does not answer" });
    expect(why).toMatchObject({ worker: "node b", workerAnswers: false });
  });
});
