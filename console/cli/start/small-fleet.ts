/** Settings of V8 for a process that only watches a few services, usually on the machine that also runs them. */
import { setFlagsFromString } from "node:v8";
import type { MeshOptions } from "../../../base/api/mesh/mesh-options.ts";
import { shrinkHeap } from "../../../base/platform/heap.ts";

/** With more services, one call to all of them outgrows a small young generation. */
const MAX_SERVICES = 500;

/** Whether a mesh has a few services or one machine's containers, and no other agents or nodes. */
export function isSmallFleet({ agent, kinds, nodes, remoteKinds = {} }: MeshOptions): boolean {
  const groups = Object.values(remoteKinds).map((kind) =>
    kind?.docker ? {} : kind?.http?.members,
  );
  if ((agent ?? kinds ?? nodes) !== undefined || groups.includes(undefined)) return false;
  return groups.flatMap((members) => Object.keys(members ?? {})).length <= MAX_SERVICES;
}

/**
 * Makes the whole process prefer little memory to speed. Call it once the threads have started, because a changed flag
 * keeps new threads from using Node's precompiled code.
 */
export async function preferLittleMemory(): Promise<void> {
  // Sockets survive a minor collection, so probes would grow the young generation to its limit, over 100 MiB.
  setFlagsFromString("--semi-space-growth-factor=1");
  // Optimizing undici's HTTP parser takes 30 MiB, which the allocator then keeps.
  setFlagsFromString("--no-wasm-dynamic-tiering");
  setFlagsFromString("--no-wasm-tier-up");
  await shrinkHeap();
}
