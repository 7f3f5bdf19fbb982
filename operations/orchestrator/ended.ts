import type { MeshError } from "../../base/api/actor/errors.ts";
import type { MeshEvents } from "../../base/api/mesh/mesh-events.ts";
import type { GatherResult, ResumeOptions } from "../../base/api/mesh/operation-api.ts";
import type { OperationKind } from "../../base/coordination/kpis/operation-record.ts";
import type { Gather, GatherEnd } from "./gather.ts";
import type { OutcomeFacts } from "./gather-outcome.ts";
import type { Skip } from "./skips.ts";

/** A finished attempt: what was gathered, and how far it got on each tier. */
export interface Ended {
  readonly gather: Gather;
  readonly end: GatherEnd;
  readonly endedMs: number;
  readonly sectors: { readonly confirmed: number; readonly openedMs: number };
  readonly facts: OutcomeFacts;
  readonly outcome: GatherResult;
  /** Why the attempt was sent to no agent, if so. */
  readonly nobody: MeshError | undefined;
  /** It was sent only to agents that had missed its operation. */
  readonly isCatchUp?: true;
  /** The first error that `onProgress` threw. */
  readonly fault: { readonly error: unknown } | undefined;
  /** Retries the unfinished agents. `isLater`: an earlier phase has already used T. */
  resume(options: ResumeOptions | undefined, isLater: boolean): Promise<Ended>;
  /** Its unfinished agents with their current skip reasons, for when `resume` finds none of them routable. */
  unreachable(): readonly Skip[];
  /** Records these attempts in the KPIs as one operation, which also skipped `others` agents that are in no attempt. */
  score(attempts: readonly Ended[], others: number): void;
}

/**
 * Finishes an operation, and scores all its attempts as one. Throws if no attempt reached any agent, unless
 * `areOthersAsked`. Rethrows an error from `onProgress`.
 */
export function conclude<E extends readonly Ended[]>(
  attempts: E,
  areOthersAsked = false,
  othersSkipped = 0,
): E {
  const [first] = attempts;
  const isNobody = attempts.every(({ nobody }) => nobody !== undefined);
  if (isNobody && !areOthersAsked && first !== undefined) throw first.nobody;
  if (!isNobody) first.score(attempts, othersSkipped);
  for (const { fault } of attempts) if (fault !== undefined) throw fault.error;
  return attempts;
}

/** Whether all agents of a phase were removed. It has then no quorum to miss. */
export function hasOnlyRemoved({ skippedBy, selected }: Ended["outcome"]): boolean {
  return skippedBy.removed === selected;
}

/** The event for an operation of which any attempt missed its quorum; undefined when all reached it. */
export function missedQuorumOf(
  kind: OperationKind,
  attempts: readonly Ended[],
): MeshEvents["quorumMissed"] | undefined {
  const outcomes = attempts.map(({ outcome }) => outcome);
  const [reason] = outcomes
    .filter((each) => !hasOnlyRemoved(each))
    .flatMap(({ quorum }) => (quorum.achieved ? [] : [quorum.reason]));
  if (reason === undefined) return undefined;
  return {
    kind,
    operationIds: outcomes.map(({ operationId }) => operationId),
    addressed: outcomes.reduce((sum, { addressed }) => sum + addressed, 0),
    ready: outcomes.reduce((sum, { ready }) => sum + ready, 0),
    reason,
  };
}
