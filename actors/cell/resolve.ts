/** Turns refs and addresses into registry rows. */

import { UnknownActorError } from "../../base/api/actor/errors.ts";
import { checkType } from "../../base/api/actor/known-options.ts";
import { refOf, withoutTag } from "../../base/coordination/registry/child-ref.ts";
import { expectedAgent, indexOfAddress } from "../../base/coordination/topology/address.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import {
  fromUserRef,
  isHandle,
  translatesRefs,
} from "../../base/coordination/topology/tree-refs.ts";
import type { ThreadContext } from "../thread/context.ts";
import { rowOfChildPath } from "./child-paths.ts";

/** A target from a user's code, as {@link resolve} takes it. Throws UnknownActorError for a removed agent's ref. */
export function fromUser<Target>(topology: Topology, target: Target): Target {
  if (typeof target !== "number" || !translatesRefs(topology)) return target;
  const row = fromUserRef(topology, target);
  if (row >= 0) return row as Target;
  throw new UnknownActorError(
    target,
    "the ref of an agent that is still in the tree, or of a child",
  );
}

/** Index of a row, a child's ref, a member's handle or an address; UnknownActorError when the mesh has no such agent. */
export function resolve(thread: ThreadContext, target: number | string): number {
  const isAgent =
    typeof target === "number" && target >>> 0 === target && target < thread.fixedRows;
  return isAgent ? target : resolveOther(thread, target);
}

function resolveOther({ view }: ThreadContext, target: number | string): number {
  const { topology } = view;
  if (typeof target === "number") {
    const row = withoutTag(topology, target);
    if (isHandle(target) && row >= 0) return row;
    if (Number.isInteger(row) && row >= 0 && row < topology.rows && takesMessages(topology, row))
      return row;
    throw new UnknownActorError(
      target,
      `a ref of an agent (0 to ${topology.agents - 1}) or of a spawned child`,
    );
  }
  const index = indexOfAddress(topology, checkType("target", target, "string"));
  if (index >= 0 && takesMessages(topology, index)) return index;
  const child = rowOfChildPath(view, target);
  if (child >= 0) return child;
  throw new UnknownActorError(target, expectedAgent(topology, target));
}

/** A user's ref as it is, or the ref of the actor that an address names now. Throws as {@link resolve} does. */
export function resolveRef(thread: ThreadContext, target: number | string): number {
  const { topology, registry } = thread.view;
  const row = resolve(thread, fromUser(topology, target));
  return typeof target === "number" ? target : refOf(topology, registry, row);
}

/** Leads, coordinators and the orchestrator are runtime roles, and take no user messages. */
function takesMessages(topology: Topology, index: number): boolean {
  if (index < topology.agents || index >= topology.spawnBase) return true;
  // A coordinator passes the calls of named agents on.
  return topology.named > 0 && index >= topology.coordinatorBase && index < topology.orchestrator;
}
