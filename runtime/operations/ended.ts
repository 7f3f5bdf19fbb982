import type { MeshError } from "../../actors/errors.ts";
import type { GatherResult, ResumeOptions } from "../api/operation-api.ts";
import type { Gather, GatherEnd } from "./gather.ts";
import type { OutcomeFacts } from "./gather-outcome.ts";
import type { Skip } from "./skips.ts";

/** How an attempt ended: what was gathered, and the tiers on the way. */
export interface Ended {
  readonly gather: Gather;
  readonly end: GatherEnd;
  readonly startedMs: number;
  readonly endedMs: number;
  readonly sectors: { readonly confirmed: number; readonly openedMs: number };
  readonly facts: OutcomeFacts;
  readonly outcome: GatherResult;
  /** Why no agent was sent to, where none could be READY in time. */
  readonly nobody: MeshError | undefined;
  /** What `onProgress` has thrown, the first time. */
  readonly fault: { readonly error: unknown } | undefined;
  /** Tries the rest again; `isLater` when others have had their turn at T before. */
  resume(options: ResumeOptions | undefined, isLater: boolean): Promise<Ended>;
  /** Its unfinished agents with the reason as of now, for when `resume` finds that traffic may go to none of them. */
  unreachable(): readonly Skip[];
  /** Counts these as one operation, which also skipped `others` agents that are in no attempt. */
  score(attempts: readonly Ended[], others: number): void;
}

/**
 * All attempts of one operation, which is over with them and counts as one. Throws why not when none of them has
 * reached anybody, unless others were asked beside them, and what `onProgress` has thrown on the way.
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
