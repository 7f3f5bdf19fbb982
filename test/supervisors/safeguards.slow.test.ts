// Safeguards with default options on real threads: they spare healthy agents, and still find failing ones.
import { expect, test } from "vitest";
import { startMesh, until } from "../support/mesh.ts";

const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 30 };
const CLUSTER = "sector-1/cluster-1";
const PATIENT = { timeoutMs: 60_000 };
const failures = (mesh, name) => mesh.failures.classes().find((each) => each.class === name).count;

async function failTwice(mesh, agents) {
  const before = failures(mesh, "AGENT_CRASH");
  for (let round = 0; round < 2; round++)
    await Promise.allSettled(agents.map((agent) => mesh.ask(agent, { do: "fail" }, PATIENT)));
  await until("the incidents", () => failures(mesh, "AGENT_CRASH") > before + agents.length);
}

test("asks that time out behind a busy worker are not their agents' failures", async () => {
  await using mesh = await startMesh("busy", { topology, workers: 1 });
  const all = mesh.select("all");
  await Promise.all(all.map((agent) => mesh.ask(agent, {}, PATIENT)));
  const answers = await Promise.all(
    all.map((agent) => mesh.ask(agent, { do: "compute", ms: 40 }, { timeoutMs: 400 })),
  );
  expect(answers.filter(({ state }) => state === 0).length).toBeGreaterThan(15);
  expect(mesh.circuits.state(CLUSTER).failures).toBeLessThanOrEqual(1);
  expect(mesh.circuits.list()).toEqual([]);
});

test("agents that really are silent open their breaker, and status and the mode say so", async () => {
  await using mesh = await startMesh("busy", { topology, workers: 1 });
  const all = mesh.select("all");
  await Promise.all(all.map((agent) => mesh.ask(agent, {}, PATIENT)));
  await Promise.all(
    all.map((agent) => mesh.ask(agent, { do: "wait", ms: 60_000 }, { timeoutMs: 2_000 })),
  );
  await until("the mode", () => mesh.status().mode === "DEGRADED_LIGHT");
  expect(mesh.status()).toMatchObject({ openCircuits: { cluster: 1 }, isolatedAgents: 30 });
  expect(mesh.mode.status().description).toMatch(/behind open circuit breakers/);
  await mesh.stop({ deadlineMs: 0 });
});

test("a default breaker opens when half of the agents in use fail, and not before", async () => {
  await using mesh = await startMesh("busy", { topology, workers: 1 });
  const all = mesh.select("all");
  await Promise.all(all.map((agent) => mesh.ask(agent, {}, PATIENT)));
  await failTwice(mesh, all.slice(0, 14));
  expect(mesh.circuits.list()).toEqual([]);
  await failTwice(mesh, [all[14]]);
  await until("the breaker", () => mesh.circuits.state(CLUSTER).state === "OPEN");
});

test("a threshold that the user has set opens a breaker by itself", async () => {
  await using mesh = await startMesh("busy", {
    topology,
    workers: 1,
    breakers: { clusterFailures: 5 },
  });
  const all = mesh.select("all");
  await failTwice(mesh, all.slice(0, 3));
  await until("the breaker", () => mesh.circuits.state(CLUSTER).state === "OPEN");
});
