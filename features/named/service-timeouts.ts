/** Explains the timeout of a call to a service that is down. */
import type { ThreadContext } from "../../actors/thread/context.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Transit } from "../../base/api/actor/result.ts";
import type { Call } from "../../base/api/named/call.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import { ABSENT } from "../../base/coordination/registry/presence.ts";
import { ConnectionTable } from "./remote/connection-table.ts";

/**
 * The MESH_TIMEOUT for a call that has just timed out. Undefined unless it is for a service of this node that is down.
 * `isRepeat`: an earlier copy of the call may have been sent.
 */
export function downServiceTimeout(
  { view, plan, ports }: Pick<ThreadContext, "view" | "plan" | "ports">,
  [name, action]: Call,
  { waitedMs }: Transit,
  isRepeat = false,
): MeshError | undefined {
  const { names, registry, topology } = view;
  const kind = kindOfName(name);
  if (names?.outline.find((each) => each.name === kind)?.http !== true) return undefined;
  const row = names.rowOf(name);
  if (row < 0 || registry.presence[row] !== ABSENT) return undefined;
  const { offlineSinceMs } = new ConnectionTable(names.memory, topology, plan.threads);
  const isUnsent = !isRepeat && offlineSinceMs[row] <= ports.clock.nowMs() - waitedMs;
  const waited = `${Math.round(waitedMs)} ms (timeoutMs)`;
  const text = isUnsent
    ? `${name} was down for all of ${waited}, so ${action} was never sent`
    : `${name} is down, and did not answer ${action} within ${waited}; it may still have run`;
  return new MeshError("MESH_TIMEOUT", text);
}
