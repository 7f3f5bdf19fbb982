import { takesCalls } from "../../../actors/sending/call-targets.ts";
import { coordinatorOfName } from "../../../actors/thread/addresses.ts";
import type { ThreadView } from "../../../actors/thread/memory.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Transit } from "../../../base/api/actor/result.ts";
import { agentOf, type Call } from "../../../base/api/named/call.ts";
import { sectorOf } from "../../../base/coordination/topology/topology.ts";

/**
 * The MESH_TIMEOUT for a call that has just timed out. Undefined unless its agent, or one that it awaits, is waiting
 * for a row on this node.
 */
export function rowTimeout(
  view: ThreadView,
  call: Call,
  { waitedMs }: Transit,
): MeshError | undefined {
  const { names, registry, topology, placement, waits } = view;
  if (names === undefined) return undefined;
  const isFull = (target: number): boolean =>
    takesCalls(topology, target) &&
    placement[target] !== 0 &&
    registry.queueDepth[target] > 0 &&
    !names.isAdmitting(sectorOf(topology, target));
  const name = agentOf(call);
  const row = names.rowOf(name);
  const targets = row < 0 ? [coordinatorOfName(topology, name)] : [...waits.awaitedBy(row)];
  if (!targets.some(isFull)) return undefined;
  const who = row < 0 ? "it" : "an agent that it awaits";
  return new MeshError(
    "MESH_TIMEOUT",
    `${name} did not answer ${call[1]} within ${Math.round(waitedMs)} ms (timeoutMs); it may still have run. No active agent could be unloaded to make room for ${who}: raise maxActive, or check the store with health`,
  );
}
