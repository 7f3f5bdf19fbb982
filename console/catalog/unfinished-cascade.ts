/** The last cascade of any console that has left agents out, for `cascade --resume`. */
import { MeshError } from "../../api/actor/errors.ts";
import type { Mesh } from "../../api/mesh/mesh-api.ts";
import type { CascadeResult, GatherResult, ResumeOptions } from "../../api/mesh/operation-api.ts";
import {
  type OperationDocument,
  type OperationHead,
  OperationTally,
} from "../reports/operation-report.ts";
import { codeOf } from "../terminal/exit.ts";

type Result = GatherResult | CascadeResult;

interface Unfinished {
  readonly head: OperationHead;
  readonly result: Result;
  /** An agent that it has left out, and that a later cascade has reached. A resume would undo that cascade. */
  readonly overtaken?: string | undefined;
}

/** Agents that a result names. */
const NAMED = 3;

const unfinishedOf = new WeakMap<Mesh, Unfinished>();

/** Keeps a result if it has left agents out, and returns what its document says about that. */
export function keepIfUnfinished(
  mesh: Mesh,
  head: OperationHead,
  result: Result,
): Pick<OperationDocument, "unfinished"> {
  const count = result.selected - result.ready - result.conflict;
  if (count === 0) {
    noteOvertaken(mesh, result);
    return {};
  }
  unfinishedOf.set(mesh, { head, result });
  return { unfinished: { count, examples: leftOutOf(result).slice(0, NAMED) } };
}

function noteOvertaken(mesh: Mesh, later: Result): void {
  const last = unfinishedOf.get(mesh);
  if (last === undefined || last.overtaken !== undefined) return;
  const leftOut = new Set(leftOutOf(last.result));
  const reached = [...later.outcomes()].map(({ name, address }) => name ?? address);
  unfinishedOf.set(mesh, { ...last, overtaken: reached.find((agent) => leftOut.has(agent)) });
}

/** The agents that a resume would ask. Throws MESH_NOTHING_LEFT if there is nothing to resume. */
export function agentsToResume(mesh: Mesh): string[] {
  return leftOutOf(lastOf(mesh).result);
}

/** Retries those agents, under the id of the cascade. Rejects with MESH_NOTHING_LEFT if none can be reached. */
export async function resumeCascade(
  mesh: Mesh,
  options: ResumeOptions,
): Promise<OperationDocument> {
  const last = lastOf(mesh);
  const head = { ...last.head, isResumed: true as const };
  // At once, so that two consoles cannot both resume it.
  unfinishedOf.delete(mesh);
  const result = await last.result.resume(options).catch((error: Error) => {
    // After a cancellation, the earlier result no longer says which agents have acted.
    if (options.signal?.aborted !== true && !unfinishedOf.has(mesh)) unfinishedOf.set(mesh, last);
    if (codeOf(error) !== "MESH_NOTHING_LEFT") throw error;
    throw new MeshError(
      "MESH_NOTHING_LEFT",
      `${error.message}; see \`health\`, and resume again once they are back`,
    );
  });
  const tally = new OperationTally(head);
  tally.add(result);
  return { ...tally.document(), ...keepIfUnfinished(mesh, head, result) };
}

function lastOf(mesh: Mesh): Unfinished {
  const last = unfinishedOf.get(mesh);
  if (last?.overtaken !== undefined)
    throw new MeshError(
      "MESH_NOTHING_LEFT",
      `resume: a later cascade has reached ${last.overtaken}, and the earlier one could undo it; start a new cascade for the agents that still need one`,
    );
  if (last !== undefined) return last;
  throw new MeshError(
    "MESH_NOTHING_LEFT",
    "resume: no cascade of a console has agents left since this process started; a program resumes its own with result.resume()",
  );
}

function leftOutOf(result: Result): string[] {
  return [...result.outcomes()].flatMap(({ state, name, address }) =>
    state === 0 ? (name ?? address) : [],
  );
}
