/**
 * The *token floor* is a serial that no token had exceeded when a place last changed its owner. It is all that is stored of those
 * changes, so a start ends the tokens up to it for every place that can change its owner.
 */
import type { Topology } from "../../coordination/topology/topology.ts";
import { isLiveRow } from "../../coordination/topology/tree.ts";
import { readIfPresent, replaceFile } from "../../platform/files/atomic-write.ts";
import { keyPaths } from "../keys/key-files.ts";
import type { TrustMemory } from "../lanes/trust-plan.ts";

/** Returns when the floor is on disk. Throws if it cannot be written. */
export function storeTokenFloor(dataDir: string, serial: number): void {
  replaceFile(keyPaths(dataDir).tokenFloor, Buffer.from(`${serial}\n`));
}

/** Applies the stored floor at a start. `nowMs` is the date. A damaged file ends all earlier tokens of those places. */
export function restoreTokenFloor(
  dataDir: string,
  { tree, agents }: Topology,
  memory: TrustMemory,
  nowMs: number,
): void {
  const startMs = Math.floor(nowMs);
  const text = readIfPresent(keyPaths(dataDir).tokenFloor);
  if (text !== undefined) {
    memory.lastTokenSerial = /^\d{1,15}\n$/.test(text) ? Number(text) : startMs;
    for (let row = 0; row < agents; row++)
      if (tree === undefined || isLiveRow(tree, row)) memory.endTokens(row);
  }
  // The tokens of earlier processes are older than this.
  memory.lastTokenSerial = Math.max(memory.lastTokenSerial, startMs);
}
