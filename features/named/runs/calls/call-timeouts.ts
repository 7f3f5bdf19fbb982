/** The errors for an action's awaited call that has timed out. Each means that the call has no effect. */
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { ChildRef } from "../stored/records.ts";

/** MESH_TIMEOUT for a call that was cancelled at the `timeoutMs` that the program chose. */
export function notFinishedError(
  { agent, action }: ChildRef,
  timeoutMs: number | undefined,
): MeshError {
  const limit = timeoutMs === undefined ? "in time" : `within ${timeoutMs} ms (timeoutMs)`;
  const text = `${agent} did not finish ${action} ${limit}, and was cancelled`;
  return new MeshError("MESH_TIMEOUT", text);
}

/** MESH_TIMEOUT for a call that was withdrawn after the default timeout, `beginMs`. `reason` says why, if that is known. */
export function notBegunError(
  { agent, action }: ChildRef,
  beginMs: number,
  reason = `${agent} is busy, is itself waiting for its caller, or finds no room (see maxActive)`,
): MeshError {
  const text = `${agent} did not begin ${action} within ${beginMs} ms, so the call was withdrawn; ${reason}`;
  return new MeshError("MESH_TIMEOUT", text);
}
