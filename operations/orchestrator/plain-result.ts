/** The result of an operation as data, for another node or process. */

import type { GatherResult, ResumeOptions } from "../../base/api/mesh/operation-api.ts";
import type { OperationResult } from "./operation-entry.ts";

/** A result without its methods. */
export type PlainResult = Record<string, unknown> & {
  readonly operationId: string;
  /** Absent in the result of `mesh.all`, which is plain data. */
  readonly plan?: readonly unknown[];
  readonly outcomes: readonly unknown[];
  readonly phases?: readonly { readonly result: PlainResult }[];
};

/** Without `hasAgents`, its `plan` and `outcomes` are empty. */
export function toPlain(result: OperationResult, hasAgents = true): PlainResult {
  if (!("resume" in result)) return { ...(result as PlainResult) };
  const { resume: _, people: __, ...members } = result as OperationResult & { people?: unknown };
  return {
    ...members,
    plan: hasAgents ? [...result.plan()] : [],
    outcomes: hasAgents ? [...result.outcomes()] : [],
    ...("phases" in result && {
      phases: result.phases.map((phase) => ({
        ...phase,
        result: toPlain(phase.result, hasAgents),
      })),
    }),
  } as PlainResult;
}

/** The inverse of {@link toPlain}. `phase` is the index of the result among the phases of a cascade; null for the whole. */
export function fromPlain(
  plain: PlainResult,
  phase: number | null,
  resume: (phase: number | null, options?: ResumeOptions) => Promise<GatherResult>,
): OperationResult {
  const { plan, outcomes, phases } = plain;
  if (plan === undefined) return plain as unknown as OperationResult;
  return {
    ...plain,
    plan: () => plan.values(),
    outcomes: () => outcomes.values(),
    resume: (options?: ResumeOptions) => resume(phase, options),
    ...(phases && {
      phases: phases.map((each, i) => ({ ...each, result: fromPlain(each.result, i, resume) })),
    }),
  } as unknown as OperationResult;
}
