/** An index from capability to rows, so that finding agents with a rare capability does not scan every row. */

import type { Topology } from "../topology/topology.ts";
import { hasCapability, MAX_CAPABILITIES } from "./capability.ts";
import { type Registry, rowsInUse } from "./registry.ts";

/** An index over the capability columns. Includes agents and spawned children, but not leads or coordinators. */
export class CapableAgents {
  readonly #registry: Registry;
  readonly #topology: Topology;
  readonly #rows: (Int32Array | undefined)[] = new Array(MAX_CAPABILITIES).fill(undefined);
  #checksum = 0;

  constructor(registry: Registry, topology: Topology) {
    this.#registry = registry;
    this.#topology = topology;
  }

  /**
   * Clears the index and returns true if any capabilities have changed. Costs one pass over two columns. Changes
   * between calls are not seen, so call it as often as the index must be current.
   */
  refresh(): boolean {
    const checksum = this.#sum();
    if (checksum === this.#checksum) return false;
    this.#checksum = checksum;
    this.#rows.fill(undefined);
    return true;
  }

  /** The rows with this capability bit, ascending; none for −1. Treat the array as read-only. */
  having(bit: number): Int32Array {
    if (bit < 0) return new Int32Array(0);
    this.#rows[bit] ??= this.#find(bit);
    return this.#rows[bit];
  }

  #find(bit: number): Int32Array {
    const { agents, spawnBase } = this.#topology;
    const rows = rowsInUse(this.#registry);
    const found: number[] = [];
    for (let row = 0; row < rows; row++) {
      if (row === agents) row = spawnBase;
      if (row < rows && hasCapability(this.#registry, row, bit)) found.push(row);
    }
    return Int32Array.from(found);
  }

  /** FNV-1a of the capability words, so it changes when a capability moves between agents too. */
  #sum(): number {
    const { capabilitiesLow, capabilitiesHigh } = this.#registry;
    const rows = rowsInUse(this.#registry);
    let sum = 0x811c9dc5;
    for (let row = 0; row < rows; row++) {
      sum = Math.imul(sum ^ capabilitiesLow[row], 0x01000193);
      sum = Math.imul(sum ^ capabilitiesHigh[row], 0x01000193);
    }
    return sum;
  }
}
