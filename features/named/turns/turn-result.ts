import type { Commit, Postponed } from "../../../actors/cell/commit.ts";
import type { DeferredEnd, TurnEnd } from "../../../actors/cell/turn-end.ts";
import type { RefusalError } from "../../../base/api/actor/refusal.ts";
import type { Result } from "../../../base/api/actor/result.ts";
import type { Call } from "../../../base/api/named/call.ts";
import type { Transaction } from "../transaction.ts";

/** What a turn says to its sender: a result, a refusal, or nothing. */
export type TurnAnswer = Result | RefusalError | undefined;

/** How a turn ends: with an answer alone, with changes, with its message put back, or later. */
export type TurnResult = TurnAnswer | Commit | Postponed | TurnEnd | DeferredEnd;

/** Ways to end the turn of a call. */
export interface TurnSteps {
  /** Runs the call's action, and commits or rolls back. */
  runAction(transaction: Transaction, call: Call): TurnResult;
  /**
   * Like `runAction`, for a call that may have run before, and may have killed its worker. `message` is `call`, or the
   * wake message of a scheduled call.
   */
  runAgain(transaction: Transaction, call: Call, message: Call): TurnResult;
  /** Runs `step` in place of the action. */
  runStep(transaction: Transaction, call: Call, step: () => unknown): TurnResult;
  /** Gives the caller an error. */
  reject(transaction: Transaction, call: Call, error: unknown): TurnResult;
  /**
   * Like `reject`, for an action that this node's code lacks. The call waits instead if another node has the action.
   */
  rejectUnknown(transaction: Transaction, action: unknown, message: Call, error: Error): TurnResult;
}
