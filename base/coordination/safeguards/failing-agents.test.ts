import { expect, test } from "vitest";
import { ACTIVE } from "../registry/agent-state.ts";
import { createTopology } from "../topology/topology.ts";
import { BreakerTree } from "./breaker-tree.ts";
import { FailingAgents } from "./failing-agents.ts";

const topology = createTopology({ sectors: 40, clustersPerSector: 2, agentsPerCluster: 30 });

function mesh(settings = {}) {
  const handled = new Uint32Array(topology.agents);
  const state = new Uint8Array(topology.agents).fill(ACTIVE);
  const agents = new FailingAgents({ handled, state }, topology.agents);
  const tree = new BreakerTree(topology, { onChange() {}, probe() {}, agents }, settings);
  return {
    tree,
    open: () => tree.list().map(({ level }) => level),
    use(from, to, nowMs) {
      for (let agent = from; agent < to; agent++) handled[agent]++;
      agents.sample(nowMs);
    },
    fail(from, to, nowMs) {
      for (let agent = from; agent < to; agent++) {
        handled[agent]++;
        agents.failed(agent, nowMs);
        tree.fail(agent, nowMs, "crash");
      }
    },
  };
}

test("an agent that has handled a message since its failure is not failing", () => {
  const { use, fail, open } = mesh();
  for (let agent = 0; agent < 30; agent++) {
    fail(agent, agent + 1, agent);
    use(agent, agent + 1, agent);
  }
  expect(open()).toEqual([]);
});

test("agents that were not used within the window do not count, but a few cannot open a breaker", () => {
  const { use, fail, open } = mesh();
  use(0, 30, 0);
  fail(0, 7, 61_000);
  expect(open()).toEqual([]);
  fail(7, 8, 61_000);
  expect(open()).toEqual(["cluster"]);
});

test.each([
  { settings: {}, opensAt: 20 },
  { settings: { globalSectors: 10 }, opensAt: 11 },
])("with $settings the mesh opens when $opensAt of 40 sectors in use are open", (given) => {
  const { use, tree, open } = mesh(given.settings);
  use(0, topology.agents, 0);
  for (let index = 0; index < given.opensAt; index++) {
    expect(open()).not.toContain("global");
    tree.trip({ level: "sector", index }, 1, "crash");
  }
  expect(open()).toContain("global");
});
