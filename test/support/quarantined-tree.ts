// A mesh snapshot with a quarantined agent, and a changed tree to start it under.
import { expect } from "vitest";
import { agentModule, createMesh, until } from "./mesh.ts";
import { temporaryDirectory } from "./named.ts";

const agent = agentModule("moving");
const meter = { count: 2, class: "CLASS_D_GPU" };
/** A tree in which one crash quarantines an agent. */
export const first = {
  line: { clusters: 2, agents: { meter, siren: 1 }, intensity: { maxRestarts: 0 } },
};
/** The lobby takes the rows of the first line, and each meter is a gauge in another place. */
export const changed = {
  lobby: { agents: { door: 3 } },
  line: { clusters: 2, agents: { siren: 1, gauge: meter } },
};
/** What leads from `first` to `changed`. */
export const treeChanges = { renamed: { meter: "gauge" } };

/** Starts a mesh in a new data directory. */
export const start = (tree, options) =>
  createMesh({ agent, tree, dataDir: temporaryDirectory(), workers: 1, log: "silent", ...options });

/** The snapshot of a mesh in which `line-1/meter-1` is quarantined. */
export async function quarantinedCut(tree = first) {
  await using mesh = await start(tree);
  await mesh.kill("line-1/meter-1");
  await until("the quarantine", () => mesh.status().agents.quarantined === 1);
  return (await mesh.liveCut()).cut;
}

/** By address: why each agent is down. */
export async function downAgents(mesh) {
  const agents = await mesh.listAgents({ limit: 100 });
  const down = agents.filter(({ downReason }) => downReason !== undefined);
  return Object.fromEntries(down.map(({ agentId, downReason }) => [agentId, downReason]));
}

/** Checks that only `line-1/gauge-1` is down, that an operation skips it, and that `heal` starts it. */
export async function expectQuarantinedGauge(mesh) {
  await expect.poll(() => downAgents(mesh)).toEqual({ "line-1/gauge-1": "quarantined" });
  for (const [select, ready] of [
    ["CLASS_D_GPU", 3],
    ["counting", 8],
  ]) {
    const result = await mesh.scatterGather({ payload: {}, at: "now" }, { select });
    expect(result).toMatchObject({ ready, skippedBy: { quarantined: 1 } });
  }
  await mesh.heal("line-1/gauge-1");
  await expect.poll(() => downAgents(mesh)).toEqual({});
}
