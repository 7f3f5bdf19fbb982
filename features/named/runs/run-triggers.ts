/** Decides, at each operation of an action, how much of the action has to outlast an interruption. */
import { isName } from "../../../actors/thread/addresses.ts";
import { fieldsOf } from "../calls/call-header.ts";
import { isOneWay } from "../stores/store-outages.ts";
import type { NamedThread } from "../thread.ts";
import type { Transaction } from "../transaction.ts";
import type { Operation } from "./operation.ts";
import { keyOf } from "./stored/kept-runs.ts";

/**
 * - `run`: its arguments and its history, so that it continues without its caller.
 * - `history`: only its history, in case its own call is delivered again. The action stays an ordinary one.
 * - `nothing`: it can simply begin again.
 */
export type Keeping = "run" | "history" | "nothing";

/** What has to be kept of an action once it has asked for `operation`. `isKept` is true if it already has a history. */
export function keepingFor(
  thread: NamedThread,
  transaction: Transaction,
  operation: Operation,
  isKept: boolean,
): Keeping {
  const { type, isLongWait } = operation;
  if (type === "step" || type === "tool" || type === "receive") return "run";
  // A one-way or scheduled call has no caller that could repeat it, and its arguments are stored anyway.
  if (isOneWay(thread, transaction.cell)) return "run";
  const { idempotencyKey, isOrdinaryCall } = fieldsOf(transaction.header);
  if (idempotencyKey !== undefined && !isOrdinaryCall) return "run";
  // A direct call that only sleeps has nothing to finish, and its caller's timeout frees its agent.
  if (!isKept && !needsHistory(thread, transaction, operation)) return "nothing";
  return isLongWait ? "run" : "history";
}

function needsHistory(
  { view }: NamedThread,
  { header, kind, action }: Transaction,
  { type, changesAgents }: Operation,
): boolean {
  if (keyOf(header) !== undefined || type === "call" || changesAgents) return true;
  // Only an action with a history can be cancelled, and an action that awaits this one may have to do that.
  return type === "sleep" && isName(view, fieldsOf(header).address) && !kind.reads?.has(action);
}
