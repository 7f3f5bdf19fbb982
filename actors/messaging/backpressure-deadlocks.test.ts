import { assert, describe, test } from "vitest";
import { createRegistry } from "../../coordination/registry.ts";
import { createTopology } from "../../coordination/topology.ts";
import { emptyHeader } from "../../mailbox/header.ts";
import type { ThreadContext } from "../../thread/context.ts";
import { createMemory, planLanes } from "../../thread/memory.ts";
import type { AgentCell } from "../cell.ts";
import type { Hooks } from "../hooks.ts";
import { BackpressureDeadlocks } from "./backpressure-deadlocks.ts";

/** Cells of the first agents of a new mesh, and the tracker of their blocked turns. */
function agentsOf(count: number): { cells: readonly AgentCell[]; held: BackpressureDeadlocks } {
  const topology = createTopology({ sectors: 1, clustersPerSector: 1, agentsPerCluster: count });
  const memory = createMemory(topology, 2, planLanes(2, 1024), 65_536, "arrival");
  const registry = createRegistry(memory.registry, topology.rows);
  const ended: AgentCell[] = [];
  const turns = { onSendsDone: (cell: AgentCell) => ended.push(cell) };
  const held = new BackpressureDeadlocks(
    { view: { registry } } as ThreadContext,
    { turns } as unknown as Hooks,
  );
  const cells = Array.from({ length: count }, (_, self) => ({ self, sendsWaiting: 1 }));
  return { cells: cells as unknown as readonly AgentCell[], held };
}

/** Whether `cell` waiting for `target` closes a cycle. */
function waits(held: BackpressureDeadlocks, cell: AgentCell, target: number): boolean {
  held.note({ cell, header: { ...emptyHeader(), target } });
  return held.isRing(cell.self, target);
}

describe("agents that wait for each other's mailbox capacity", () => {
  test("form a cycle of any length when the last one waits for the first", () => {
    const { cells, held } = agentsOf(5);
    const rings = cells.map((cell) => waits(held, cell, (cell.self + 1) % 5));
    assert.deepEqual(rings, [false, false, false, false, true]);
    held.release(cells[4], 0);
    assert.isFalse(waits(held, cells[3], 4));
  });

  test("block an agent outside the cycle that waits for one of them, and its messages", () => {
    const { cells, held } = agentsOf(4);
    assert.isFalse(waits(held, cells[1], 2));
    assert.isFalse(waits(held, cells[0], 1));
    assert.isTrue(waits(held, cells[2], 1));
    assert.isTrue(waits(held, cells[0], 1));
    assert.isTrue(held.isRing(1, 1));
    assert.isFalse(held.isRing(3, 3));
  });

  test("form no cycle when one of them is not known here to be waiting", () => {
    const { cells, held } = agentsOf(3);
    for (const cell of cells.slice(0, 2)) assert.isFalse(waits(held, cell, 2));
  });
});
