import type { AgentCell } from "../../actors/cell/cell.ts";
import { ReportedConflict } from "../../actors/cell/commit.ts";
import type { ConflictDetail } from "../../base/api/actor/result.ts";
import { ConflictError } from "../../base/api/named/conflict-error.ts";
import { FrameKind } from "../../mailbox/frame.ts";
import { Count } from "../../mailbox/layout.ts";
import type { NamedThread } from "./thread.ts";

/** Counts and logs `error` if it is a conflict. `message` is what a release from the quarantine sends to the agent. */
export function reportConflict(
  { conflicts, counters }: NamedThread,
  turn: Pick<AgentCell, "self" | "slot">,
  name: string,
  message: unknown,
  error: unknown,
): void {
  const detail = ConflictError.detailOf(error);
  if (detail === undefined) return;
  counters.counts[Count.CONFLICTS]++;
  conflicts.noteCall(turn.self, turn.slot, detail, { name, message });
}

/** CONFLICT as the answer to an operation, if `error` is a conflict. Any other sender gets the error itself. */
export function operationConflict(
  { view }: NamedThread,
  cell: AgentCell,
  error: unknown,
): ReportedConflict | undefined {
  if (view.custody.kindOf(cell.slot) !== FrameKind.OPERATION) return undefined;
  if (ConflictError.detailOf(error) === undefined) return undefined;
  return new ReportedConflict((error as ConflictError).data as ConflictDetail);
}
