/** Converts the times in traces, which are of the mesh clock, to dates. */
import type { Clock } from "../../base/api/actor/ports.ts";
import type { AgentPath, Hop, OperationTrace, Trace } from "../../base/api/services/trace-api.ts";
import { withDates } from "../../base/platform/dates.ts";

const CLUSTER_TIMES = ["sentMs", "foldedMs", "actedMs"] as const;
const SECTOR_TIMES = [...CLUSTER_TIMES, "takenMs", "plannedMs", "reportedMs", "arrivedMs"] as const;

/** A message's trace, with dates. */
export function datedTrace(clock: Clock, trace: Trace): Trace {
  const dated = (hop: Hop): Hop => withDates(clock, hop, "sentMs");
  return { ...trace, hops: trace.hops.map(dated), effects: trace.effects.map(dated) };
}

/** An operation's trace, with dates. */
export function datedOperationTrace(clock: Clock, trace: OperationTrace): OperationTrace {
  const dated = (path: AgentPath): AgentPath => ({
    ...withDates(clock, path, "plannedMs", "sentMs", "readyMs", "actedMs"),
    sector: withDates(clock, path.sector, ...SECTOR_TIMES),
    cluster: withDates(clock, path.cluster, ...CLUSTER_TIMES),
  });
  return {
    ...withDates(clock, trace, "createdMs", "arrivalMs", "gateMs", "endedMs"),
    paths: trace.paths.map(dated),
  };
}
