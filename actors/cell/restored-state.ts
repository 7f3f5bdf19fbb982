import type { Behavior } from "../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../base/api/actor/context.ts";
import { MeshError } from "../../base/api/actor/errors.ts";

/**
 * The state that a behavior makes of a snapshot. Throws what `restore` throws, and MESH_INVALID_BEHAVIOR if it returns
 * nothing, because the next snapshot would replace what is stored.
 */
export function restoredState(behavior: Behavior, snapshot: unknown, ctx: ActorContext): unknown {
  const state = behavior.restore?.(snapshot, ctx);
  // A `snapshot` without a parameter finds its data outside the state, where `restore` has put it.
  const needsState = snapshot !== undefined && snapshot !== null && behavior.snapshot?.length !== 0;
  if (state !== undefined || !needsState) return state;
  throw new MeshError("MESH_INVALID_BEHAVIOR", "restore() returned undefined. Return the state");
}
