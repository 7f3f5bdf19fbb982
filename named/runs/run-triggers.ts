/** Decides, at each operation of an action, how much of the action has to outlast an interruption. */
import { isName } from "../../actors/thread/addresses.ts";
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

/** What has to be kept of an action once it has asked for `operation`. */
export function keepingFor(
  thread: NamedThread,
  { header, cell, kind, action }: Transaction,
  { type, changesAgents, isLongWait }: Operation,
): Keeping {
  if (type === "step" || type === "tool" || type === "receive" || isLongWait) return "run";
  // A one-way or scheduled call has no caller that could repeat it, and its arguments are stored anyway.
  if (isOneWay(thread, cell)) return "run";
  const { idempotencyKey, isOrdinaryCall, address } = fieldsOf(header);
  if (keyOf(header) === undefined) {
    // Only an action with a history can be cancelled, and an action that awaits this one may have to do that.
    const isAwaitedSleep =
      type === "sleep" && isName(thread.view, address) && !kind.reads?.has(action);
    return type === "call" || changesAgents || isAwaitedSleep ? "history" : "nothing";
  }
  return idempotencyKey === undefined || isOrdinaryCall ? "history" : "run";
}
