// An operator at one node looks into, and heals, what another one runs.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { NatsServer } from "../bench/nats-server.ts";
import type { AgentImpedance } from "../coordination/index.ts";
import type { HealResult, Inspection, MeshStatus, Why } from "../index.ts";
import { until } from "./mesh.ts";
import { count, NodeProcess } from "./mesh-node.ts";

const classes = { CLASS_C_PERSISTENT: 1, CLASS_F_HUMAN: 1 };
const topology = { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5, classes };

let server: NatsServer;
let a: NodeProcess;
let b: NodeProcess;
/** A sector of each. */
const sectors: Record<string, string> = {};

const agentOf = (node: string, n = 1): string => `${sectors[node]}/cluster-1/agent-${n}`;

beforeAll(async () => {
  server = await NatsServer.start();
  [a, b] = ["a", "b"].map((name) => {
    // So long a lease that a node which stands still is not given up.
    const nodes = { join: server.url, name, expected: 2, leaseMs: 60_000 };
    return new NodeProcess(name, server.url, { nodes, workers: 1, topology });
  });
  await Promise.all([a.ready, b.ready]);
  for (let sector = 1; sector <= 4; sector++)
    sectors[await a.do<string>("hostOf", `sector-${sector}`)] = `sector-${sector}`;
});

afterAll(async () => {
  await Promise.all([a?.kill(), b?.kill()]);
  await server?.stop();
});

/** Has an agent end itself, and waits until its own node knows. */
async function stop(node: NodeProcess, address: string): Promise<void> {
  await node.do("ask", address, { stop: true });
  await until("it has stopped", async () => {
    return (await node.do<HealResult>("heal", address, { dryRun: true })).found === 1;
  });
}

describe("at another node", () => {
  test("agents are of the class that they have there", async () => {
    const classesAt = async (node: NodeProcess): Promise<string[]> => {
      const all = await node.do<AgentImpedance[]>("agents");
      return all.map(({ agentClass }) => agentClass);
    };
    const seen = await classesAt(a);
    expect(new Set(seen)).toEqual(new Set(Object.keys(classes)));
    expect(await classesAt(b)).toEqual(seen);
  });

  test("inspect tells what an agent has handled, and who holds the roles there", async () => {
    for (let i = 0; i < 3; i++) await count(b, agentOf("b"));
    const seen = await a.do<Inspection>("inspect", agentOf("b"));
    expect(seen).toMatchObject({ worker: "b/worker-1", handled: 3 });
    expect(seen.coordinator).toMatchObject({ heldBy: "b/worker-1", home: "b/worker-1" });
    expect(seen.lead?.heldBy).toContain(sectors.b);
    await expect(a.do("roles", sectors.b)).rejects.toThrow(/MESH_OTHER_NODE.*run by node b/);
  });

  test("why tells what an agent is at", async () => {
    const busy = agentOf("b", 2);
    await b.do("tell", busy, { late: busy, lateMs: 60_000, add: 0 });
    const why = await until("it is at it", async () => {
      const told = await a.do<Why>("why", busy);
      return told.current && told;
    });
    expect(why).toMatchObject({ worker: "b/worker-1", current: { suspended: true } });
  });

  test("the runbook finds nothing wrong with a sector that is well", async () => {
    const walked = JSON.stringify(await a.do("command", "incident", { target: sectors.b }));
    expect(walked).toContain("b/worker-1 coordinates it");
    expect(walked).not.toMatch(/attention|critical/);
  });

  test("a part that is thawed is not said to be frozen still", async () => {
    const scope = `${sectors.b}/cluster-2`;
    await a.do("freeze", scope);
    await until("it is known here", async () => (await a.do<MeshStatus>("status")).frozen?.length);
    expect(await a.do("command", "thaw", { scope })).toMatchObject({ still: [] });
  });

  test("heal restarts an agent, and resets its cluster's circuit", async () => {
    await stop(b, agentOf("b", 3));
    await a.do("trip", `${sectors.b}/cluster-1`);
    expect(await a.do("heal", sectors.b.toUpperCase())).toMatchObject({
      restarted: 1,
      circuits: [`${sectors.b}/cluster-1`],
      healthy: true,
    });
    expect((await count(a, agentOf("b", 3))).total).toBe(0);
    expect(await a.do("heal", "b/worker-1")).toMatchObject({ target: "b/worker-1", found: 0 });
  });
});

describe("heal auto", () => {
  test("says what is wrong at all nodes, and puts it right", async () => {
    await Promise.all([stop(a, agentOf("a", 4)), stop(b, agentOf("b", 4))]);
    const { plan } = await a.do<HealResult>("heal", "auto", { dryRun: true });
    expect(plan.map(({ subject }) => subject)).toEqual([agentOf("a", 4), agentOf("b", 4)]);
    expect(await a.do("heal", "auto")).toMatchObject({ restarted: 2, healthy: true, failed: [] });
  });

  test("is not healthy while a node does not answer, of which inspect and why say so", async () => {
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
