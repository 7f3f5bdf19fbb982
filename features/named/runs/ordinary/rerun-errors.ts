/** The errors of an ordinary action that runs again, on a replaced worker or for a resent call. */
import { thrownMessage } from "../../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import { undecided } from "../../calls/undecided-errors.ts";
import type { Entry } from "../stored/records.ts";

const CHECK = "It has not changed its own agent; check the agents that it has called";
const MAX_CAUSE_LENGTH = 200;

type Named = Pick<Entry, "type" | "name">;

/** MESH_REPLAY_DIFFERS for a rerun that leaves out a call of the first attempt, or gives it other arguments. */
export function otherPathError(action: string, agent: string, { type, name }: Named): MeshError {
  const text =
    `${action} of ${agent} ran again after an interruption, and did not repeat its ${type} ${JSON.stringify(name)} with the same arguments. ` +
    `${CHECK}. Take ids and dates from ctx.random and ctx.now()`;
  return undecided(new MeshError("MESH_REPLAY_DIFFERS", text));
}

/** MESH_CALL_UNCERTAIN for a rerun that fails before it has reached a call of the first attempt. */
export function earlyFailureError(
  action: string,
  agent: string,
  { type, name }: Named,
  cause: unknown,
): MeshError {
  const text =
    `${action} of ${agent} ran again after an interruption, and failed before its ${type} ${JSON.stringify(name)}, which may have taken effect ` +
    `(${thrownMessage(cause, MAX_CAUSE_LENGTH)}). ${CHECK}`;
  return undecided(new MeshError("MESH_CALL_UNCERTAIN", text, { cause }));
}

/** MESH_CALL_UNCERTAIN for an action whose history was not kept whole. */
export function lostHistoryError(action: string, agent: string): MeshError {
  const text =
    `${action} of ${agent} was interrupted after some of its calls, and cannot run again, because there was no room to keep their results. ` +
    `${CHECK}. Pass an idempotencyKey to make such a call continue`;
  return undecided(new MeshError("MESH_CALL_UNCERTAIN", text));
}

/** MESH_CALL_UNCERTAIN for the replay of an action whose compensation was cut off, and whose arguments are gone. */
export function unkeptError(action: string, agent: string): MeshError {
  const text =
    `${action} of ${agent} cannot be replayed: it had no step or key, so its arguments lasted only until a restart or a move. ` +
    "Repair the agents that `runs show` lists, and then cancel the run";
  return undecided(new MeshError("MESH_CALL_UNCERTAIN", text));
}
