import { expect, test } from "vitest";
import { STOPPED } from "../../../base/coordination/registry/agent-state.ts";
import { FLAG_UNRESTORED } from "../../../base/coordination/registry/registry.ts";
import { twoThreads } from "../../../test/support/two-threads.ts";
import { ArrivingStates, type ArrivingStatesPorts } from "./arriving-states.ts";
import { EndedAgents, type EndedAgentsPorts } from "./ended-agents.ts";

/** The restore check of a node that has got one sector for each of `count` stored agents, and has started meanwhile. */
async function startedDuringMoves(count: number) {
  const { topology, registry } = (await twoThreads({})).main.view;
  const agents = Array.from({ length: count }, (_, sector) => sector * topology.agentsPerSector);
  const here = new Set(agents.keys());
  const arriving = new ArrivingStates({
    endpoint: { topology, registry, isHere: (sector: number) => here.has(sector) },
    leases: { held: count, isOwedSectors: false, hasSuccessor: true, drain() {} },
    // A frozen mesh counts as settled, also during a move.
    config: { current: { frozen: {} } },
    isSettled: () => true,
    clock: { nowMs: () => 0 },
    log: { error() {} },
    drainMs: 0,
  } as unknown as ArrivingStatesPorts);
  const statesOf = (from: number) => [{ from, to: from + 1, states: [[from, "stored"]] as const }];
  for (const [sector, agent] of agents.entries()) arriving.onPlaced(sector, statesOf(agent), []);
  await arriving.checkAtStart(async () => {
    if ([...here].every((sector) => registry.state[agents[sector]] === STOPPED))
      throw new Error("restored none");
  }, undefined);
  const failToRestore = (sector: number) => {
    registry.state[agents[sector]] = STOPPED;
    registry.flags[agents[sector]] |= FLAG_UNRESTORED;
    arriving.onArrival(sector, statesOf(agents[sector]), []);
  };
  return { arriving, here, failToRestore };
}

test("the restore check stays open until the move of a placed sector has ended", async () => {
  const { arriving, failToRestore } = await startedDuringMoves(1);
  arriving.poll();
  expect(arriving.hasPassed).toBe(false);
  failToRestore(0);
  arriving.poll();
  await expect.poll(() => arriving.hasWithdrawn).toBe(true);
});

test("the restore check is repeated if the sector that has let it pass leaves", async () => {
  const { arriving, here, failToRestore } = await startedDuringMoves(2);
  failToRestore(0);
  arriving.poll();
  await new Promise(setImmediate);
  expect(arriving.hasWithdrawn).toBe(false);
  here.delete(1);
  arriving.poll();
  await expect.poll(() => arriving.hasWithdrawn).toBe(true);
});

test("a state stays excused while its node's check is open again", async () => {
  const { topology, registry } = (await twoThreads({})).main.view;
  let canRestore = true;
  const ended = new EndedAgents({
    endpoint: { topology, registry, rpc: { handlers: {} } },
    leases: { epochOf: () => 1 },
    nodes: () => [],
    canRestore: () => canRestore,
  } as unknown as EndedAgentsPorts);
  ended.hasStarted = true;
  for (const agent of [0, 1]) {
    registry.state[agent] = STOPPED;
    registry.flags[agent] |= FLAG_UNRESTORED;
    ended.report(0);
    canRestore = false;
  }
  expect((await ended.fetch(0, true)).unrestored).toEqual([0]);
});
