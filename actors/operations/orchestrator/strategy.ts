import type { LiveOperation } from "../../../api/services/live-api.ts";
import { OperationFlag } from "../../../mailbox/operation-frame.ts";
import type { GatherPlan } from "./gather.ts";

/** The name of the strategy by which an operation is distributed. */
export function strategyOf({ flags, facts }: GatherPlan): LiveOperation["strategy"] {
  if ((flags & OperationFlag.WAVE) !== 0) return "wave";
  return facts.strategy === "broadcast" ? "broadcast" : "scatter-gather";
}
