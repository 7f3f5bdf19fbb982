import type { StateCodec } from "../../state/state-codec.ts";
import type { Transaction } from "../../transaction.ts";
import { digestOf } from "../stored/records.ts";

/** Returns a function that tells whether the transaction is still as it is now. */
export function watchToolChanges(transaction: Transaction, codec: StateCodec): () => boolean {
  const changes = (): unknown[] => {
    const { activation, isDestroying, newSchedule, sends, events, rowWriteCount } = transaction;
    try {
      const state = digestOf(codec.view(codec.encode(activation.state, "state")));
      return [state, isDestroying, newSchedule, sends?.length, events?.eventBytes, rowWriteCount];
    } catch {
      // The state cannot be encoded, which is allowed until the commit. NaN equals nothing, so the tool counts as
      // having changed it.
      return [Number.NaN];
    }
  };
  const before = changes();
  return () => changes().every((change, i) => change === before[i]);
}
