import type { MeshEvents } from "../../../api/mesh/mesh-api.ts";
import type { OperationKind } from "../../../coordination/kpis/operation-record.ts";
import type { Ended } from "./ended.ts";

/** The event for an operation of which any attempt missed its quorum; undefined when all reached it. */
export function missedQuorumOf(
  kind: OperationKind,
  attempts: readonly Ended[],
): MeshEvents["quorumMissed"] | undefined {
  const outcomes = attempts.map(({ outcome }) => outcome);
  const [reason] = outcomes.flatMap(({ quorum }) => (quorum.achieved ? [] : [quorum.reason]));
  if (reason === undefined) return undefined;
  return {
    kind,
    operationIds: outcomes.map(({ operationId }) => operationId),
    addressed: outcomes.reduce((sum, { addressed }) => sum + addressed, 0),
    ready: outcomes.reduce((sum, { ready }) => sum + ready, 0),
    reason,
  };
}
