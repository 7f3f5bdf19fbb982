import type { Receipt } from "../../../base/api/actor/receipt.ts";
import type { Transaction } from "../transaction.ts";

const DROPPED = { status: "dropped" } as Receipt;

/** Shows a tap the error of an action, and the changes and messages that its rollback discards. Call before that rollback. */
export function tapFailure({ cell, sends = [] }: Transaction, error: unknown): void {
  const tap = cell.extras?.tap;
  if (tap === undefined) return;
  for (const { target, message } of sends) tap.noteSend(cell, "tell", target, message, DROPPED);
  tap.noteDrop();
  tap.noteError(error);
}
