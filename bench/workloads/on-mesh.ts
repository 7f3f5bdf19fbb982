import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { ActorRef, Mesh, MeshOptions } from "../../index.ts";
import { startMesh } from "../harness/mesh.ts";
import { nowMs } from "../harness/threads.ts";
import type { Message, Progress } from "./mesh-agent.ts";
import { pacedRun } from "./paced.ts";
import { GROUP, type Prepared, sumBelow, type Workload } from "./workload.ts";

/** Agents note when they finish, so a slow poll costs no accuracy and disturbs them little. */
const POLL_MS = 25;
const TIMEOUT_MS = 120_000;

/** How a workload reaches the agents of `mesh-agent.ts` from outside. */
export interface Driver {
  tell(agent: ActorRef, message: Message): void;
  /** Resolves to the value of the agent's answer. */
  ask(agent: ActorRef, message: Message): Promise<unknown>;
}

/** Starts a mesh for a workload, with default options except for `options`. `agent` is a module in this directory. */
export async function onMesh(
  workload: Workload,
  options: Partial<MeshOptions>,
  agent = "mesh-agent",
): Promise<Prepared & { readonly mesh: Mesh }> {
  const [sectors, clustersPerSector, agentsPerCluster] = shapeOf(workload);
  const mesh = await startMesh(`workloads/${agent}`, {
    topology: { sectors, clustersPerSector, agentsPerCluster, classes: { CLASS_A_EDGE: 1 } },
    ...options,
  });
  return {
    mesh,
    run: runOf(workload, mesh),
    async stop() {
      assert.equal(mesh.status().lost, 0);
      await mesh.stop();
    },
  };
}

function runOf(workload: Workload, mesh: Mesh): Prepared["run"] {
  const agents = mesh.select("all");
  const driver: Driver = {
    tell: (agent, message) => mesh.tell(agent, message),
    ask: (agent, message) => ask(mesh, agent, message),
  };
  switch (workload.kind) {
    case "paced":
      return pacedRun(workload.pauseMs, (n) => ask(mesh, agents[0], { type: "echo", n }));
    case "delegations":
      return () => runDelegations(mesh, workload.tasks);
    case "cascade":
      return () => runCascades(mesh, workload.rounds);
    default:
      return () => runOnAgents(workload, driver, agents);
  }
}

/** Sectors, clusters per sector and agents per cluster. Two sectors are on two threads. */
function shapeOf(workload: Workload): [number, number, number] {
  const spread = (agents: number, sectors: number): [number, number, number] => {
    const perSector = agents / sectors;
    const perCluster = [50, 30, 10].find((size) => perSector % size === 0) ?? perSector;
    return [sectors, perSector / perCluster, perCluster];
  };
  switch (workload.kind) {
    case "ring":
      return spread(workload.actors, workload.threads);
    case "asks":
    case "delegations":
      return spread(Math.max(2, workload.actors), 2);
    case "heartbeats":
      return [workload.leads / 10, 10, GROUP + 1];
    case "cascade":
      return [workload.sectors, 10, GROUP];
    default:
      return [2, 1, 1];
  }
}

async function ask(mesh: Mesh, agent: ActorRef, message: Message): Promise<unknown> {
  const answer = await mesh.ask(agent, message, { timeoutMs: TIMEOUT_MS });
  assert.ok(answer.state === 1);
  return answer.value;
}

async function runDelegations(mesh: Mesh, tasks: number): Promise<number> {
  const startMs = nowMs();
  for (let n = 0; n < tasks; n++) {
    const { answer } = await mesh.delegate({ type: "echo", n });
    assert.ok(answer.state === 1);
    assert.equal(answer.value, n + 1);
  }
  return nowMs() - startMs;
}

async function runCascades(mesh: Mesh, rounds: number): Promise<number> {
  const startMs = nowMs();
  for (let round = 0; round < rounds; round++) {
    const payload = { type: "nothing" };
    const result = await mesh.cascade({ payload, at: "now" }, { strategy: "wave" });
    assert.equal(result.ready, mesh.topology.agents);
  }
  return nowMs() - startMs;
}

/** Runs a workload of tells and asks once, checks its result and returns its time, ms. */
export async function runOnAgents(
  workload: Workload,
  driver: Driver,
  agents: readonly ActorRef[],
): Promise<number> {
  const link = (some: readonly ActorRef[], peersOf: (index: number) => readonly ActorRef[]) =>
    Promise.all(
      some.map((agent, i) => driver.ask(agent, { type: "link", peers: peersOf(i), seed: i + 1 })),
    );
  const progressOf = (agent: ActorRef) =>
    driver.ask(agent, { type: "progress" }) as Promise<Progress>;
  const total = async (some: readonly ActorRef[], field: "count" | "sum"): Promise<number> =>
    (await Promise.all(some.map(progressOf))).reduce((sum, each) => sum + each[field], 0);
  /** Sends `message` to the starters, and returns the time until the last finisher is done. */
  const time = async (
    starters: readonly ActorRef[],
    message: Message,
    finishers = starters,
  ): Promise<number> => {
    const startMs = nowMs();
    for (const agent of starters) driver.tell(agent, message);
    let endMs = 0;
    for (const agent of finishers) {
      while ((await progressOf(agent)).doneMs === 0) await sleep(POLL_MS);
      endMs = Math.max(endMs, (await progressOf(agent)).doneMs);
    }
    return endMs - startMs;
  };
  const [first, second] = agents;

  switch (workload.kind) {
    case "ring": {
      const { hops, actors } = workload;
      await link(agents, (i) => [agents[(i + 1) % actors]]);
      const ms = await time([first], { type: "hop", n: hops }, [agents[hops % actors]]);
      assert.equal(await total(agents, "count"), hops + 1);
      return ms;
    }
    case "counter": {
      await link(agents, () => [second]);
      const ms = await time([first], { type: "produce", n: workload.messages }, [second]);
      assert.equal(await total([second], "sum"), sumBelow(workload.messages));
      return ms;
    }
    case "heartbeats": {
      const size = GROUP + 1;
      const leads = agents.filter((_, i) => i % size === 0);
      await link(leads, (i) => agents.slice(i * size + 1, (i + 1) * size));
      const ms = await time(leads, { type: "lead", n: workload.rounds });
      assert.equal(await total(leads, "count"), workload.leads * GROUP * workload.rounds);
      return ms;
    }
    case "asks": {
      const startMs = nowMs();
      await Promise.all(
        agents.slice(0, workload.actors).map(async (agent) => {
          for (let n = 0; n < workload.each; n++)
            assert.equal(await driver.ask(agent, { type: "echo", n }), n + 1);
        }),
      );
      return nowMs() - startMs;
    }
    default:
      throw new Error(`${workload.kind} needs a mesh`);
  }
}
