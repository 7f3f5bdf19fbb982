/** The states from before a reload, which main keeps by row for workers that are replaced during the rollback. */

import type { SavedState } from "../../actors/thread/control-requests.ts";
import type { MeshPlan } from "../../actors/thread/memory.ts";
import { VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import { createRegistry } from "../../base/coordination/registry/registry.ts";
import { createTopology, isNamedRow } from "../../base/coordination/topology/topology.ts";

/** Returns a test of whether a row still has the agent that it has now. */
export function presentOwners({ topology: size, memory }: MeshPlan): (row: number) => boolean {
  const topology = createTopology(size);
  const { state } = createRegistry(memory.registry, topology.rows);
  const members = topology.tree?.members;
  members?.attach(memory.members);
  const stamps =
    members && Int32Array.from({ length: topology.agents }, (_, row) => members.stampOf(row));
  return (row) =>
    isNamedRow(topology, row) ||
    (state[row] !== VACANT_SLOT && members?.stampOf(row) === stamps?.[row]);
}

/** The states of one thread's agents. A state is dropped when its agent has left its row. */
export class OwnedStates {
  readonly #states: SavedState[];
  readonly #isSameOwner: (row: number) => boolean;

  constructor(states: readonly SavedState[], isSameOwner: (row: number) => boolean) {
    this.#states = [...states];
    this.#isSameOwner = isSameOwner;
  }

  /** Always the same array, by which the pool recognizes the states that a worker has started with. */
  get current(): readonly SavedState[] {
    let kept = 0;
    for (const state of this.#states) if (this.#isSameOwner(state[0])) this.#states[kept++] = state;
    this.#states.length = kept;
    return this.#states;
  }
}

/** By thread: the states that its next worker starts with. */
export class RollbackStates {
  readonly #byThread = new Map<number, OwnedStates>();

  get(thread: number): readonly SavedState[] | undefined {
    return this.#byThread.get(thread)?.current;
  }

  set(thread: number, states: OwnedStates): void {
    this.#byThread.set(thread, states);
  }

  delete(thread: number): void {
    this.#byThread.delete(thread);
  }
}
