/** The last cascade of any console that has left agents out, for `cascade --resume`. */
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type {
  AgentOutcome,
  CascadeResult,
  GatherResult,
  ResumeOptions,
} from "../../base/api/mesh/operation-api.ts";
import type { LatestOperation } from "../../base/api/services/live-api.ts";
import {
  type OperationDocument,
  type OperationHead,
  OperationTally,
} from "../reports/operation-report.ts";
import { codeOf } from "../terminal/exit.ts";
import { delayOf } from "./distant-operation.ts";

type Result = GatherResult | CascadeResult;

/** A cascade of a console that has ended. */
export interface EndedCascade {
  readonly head: OperationHead;
  readonly result: Result;
  /** `live.endedCount` at its call. */
  readonly countAtCall: number;
  /** For a resume: the ids of the attempts before it. */
  readonly earlierIds?: readonly string[];
}

interface Unfinished extends EndedCascade {
  /** `live.endedCount` at the end of its last attempt. A later operation may have the same id. */
  readonly countAtEnd: number;
}

/** Agents that a result names. */
const NAMED = 3;

const unfinishedOf = new WeakMap<Mesh, Unfinished>();

/** Keeps a result if it has left agents out, and returns what its document says about that. */
export function keepIfUnfinished(
  mesh: Mesh,
  cascade: EndedCascade,
): Pick<OperationDocument, "unfinished"> {
  const { result } = cascade;
  const count = result.selected - result.ready - result.conflict;
  if (count === 0) return {};
  const unfinished = { ...cascade, countAtEnd: mesh.live.endedCount };
  unfinishedOf.set(mesh, unfinished);
  const examples = leftOutOf(result).slice(0, NAMED).map(nameOf);
  const isOvertaken = overtakingOf(mesh, unfinished) !== undefined;
  return { unfinished: { count, examples, ...(isOvertaken && { isOvertaken }) } };
}

/** The agents that a resume would ask. Throws MESH_NOTHING_LEFT if there is nothing to resume. */
export function agentsToResume(mesh: Mesh, at: ResumeOptions["at"]): string[] {
  return leftOutOf(lastOf(mesh, at).result).map(nameOf);
}

/** The id under which a resume would run. */
export function idToResume(mesh: Mesh): string | undefined {
  return unfinishedOf.get(mesh)?.result.operationId;
}

/** Retries those agents, under the id of the cascade. Rejects with MESH_NOTHING_LEFT if none can be reached. */
export async function resumeCascade(
  mesh: Mesh,
  options: ResumeOptions,
): Promise<OperationDocument> {
  const last = lastOf(mesh, options.at);
  const head = { ...last.head, isResumed: true as const };
  // At once, so that two consoles cannot both resume it.
  unfinishedOf.delete(mesh);
  const result = await last.result.resume(options).catch((error: Error) => {
    // After a cancellation, the earlier result no longer says which agents have acted.
    const isCancelled = options.signal?.aborted === true || codeOf(error) === "MESH_CANCELLED";
    if (!isCancelled && !unfinishedOf.has(mesh))
      unfinishedOf.set(mesh, { ...last, countAtEnd: mesh.live.endedCount });
    if (codeOf(error) !== "MESH_NOTHING_LEFT") throw error;
    throw new MeshError(
      "MESH_NOTHING_LEFT",
      `${error.message}; see \`health\`, and resume again once they are back`,
    );
  });
  const tally = new OperationTally(head);
  tally.add(result);
  const resumed = { ...last, head, result, earlierIds: [...idsOf(last)] };
  return { ...tally.document(), ...keepIfUnfinished(mesh, resumed) };
}

function lastOf(mesh: Mesh, at: ResumeOptions["at"]): Unfinished {
  const last = unfinishedOf.get(mesh);
  if (last === undefined)
    throw new MeshError(
      "MESH_NOTHING_LEFT",
      "resume: no cascade of a console has agents left since this process started; a program resumes its own with result.resume()",
    );
  const later = overtakingOf(mesh, last, delayOf(at));
  if (later === undefined) return last;
  const { agent, id, kind = "operation", endedCount } = later;
  const reaches = endedCount === undefined ? "is about to reach" : "has reached";
  throw new MeshError(
    "MESH_NOTHING_LEFT",
    `resume: a later ${kind} ${reaches} ${agent}, and the earlier cascade could undo it (${id}); start a new cascade for the agents that still need one`,
  );
}

/** An operation that comes between the cascade and a resume in `delayMs`, at an agent that was left out. */
function overtakingOf(
  mesh: Mesh,
  cascade: Unfinished,
  delayMs = 0,
): (LatestOperation & { readonly agent: string }) | undefined {
  const leftOut = leftOutOf(cascade.result);
  const ownIds = idsOf(cascade);
  const refs = leftOut.map(({ address }) => mesh.ref(address));
  for (const [index, latest] of mesh.live.latestOperationsOf(refs, delayMs).entries()) {
    if (latest === undefined) continue;
    const { id, endedCount = Number.POSITIVE_INFINITY } = latest;
    if (endedCount > (ownIds.has(id) ? cascade.countAtEnd : cascade.countAtCall))
      return { ...latest, agent: nameOf(leftOut[index]) };
  }
  return undefined;
}

/** Each phase of a priority-first cascade may have its own id. */
function idsOf({ result, earlierIds = [] }: EndedCascade): Set<string> {
  const phases = "phases" in result ? result.phases.map((phase) => phase.result) : [];
  return new Set([...earlierIds, ...[result, ...phases].map(({ operationId }) => operationId)]);
}

function leftOutOf(result: Result): AgentOutcome[] {
  return [...result.outcomes()].filter(({ state }) => state === 0);
}

function nameOf({ name, address }: AgentOutcome): string {
  return name ?? address;
}
