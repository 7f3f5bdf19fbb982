/** A worker's end of the main thread's `SlotQueue`. */
import { untilAborted } from "../../until-aborted.ts";
import type { RequestOutcome } from "./adaptive-limit.ts";
import type { SlotRequest } from "./slot-queue.ts";

/** Permission for one request to the endpoint. It must be released. */
export interface Slot {
  /** Reports the time from sending to the first token, ms. `isThrottled`: the request also had to wait for budget. */
  onFirstToken(timeMs: number, isThrottled: boolean): void;
  release(outcome: RequestOutcome): void;
}

/** Waits for a slot; higher ranks go first. Rejects with the signal's reason. */
export type TakeSlot = (rank: number, signal: AbortSignal) => Promise<Slot>;

/** Counts for all clients on this thread, because several may share a queue. */
let attempts = 0;

/** Connects a thread to the queue, and frees the slots that the thread had before a crash. */
export function slotClient(
  thread: number,
  call: (request: SlotRequest) => Promise<unknown>,
): TakeSlot {
  // A report fails only where there is no queue: on the main thread, and in a mesh that has stopped.
  const report = (request: SlotRequest): void => void call(request).catch(() => {});
  report({ slot: "reset", thread });

  return async function takeSlot(rank, signal) {
    signal.throwIfAborted();
    const id = `${thread} ${attempts++}`;
    const release = (outcome: RequestOutcome): void => report({ slot: "release", id, outcome });
    try {
      // A reload opens another client on this thread, whose reset withdraws the waiting requests.
      while (!(await untilAborted(call({ slot: "take", id, thread, rank }), [signal])))
        signal.throwIfAborted();
    } catch (error) {
      release({ type: "other" });
      throw error;
    }
    return {
      onFirstToken: (timeMs, isThrottled) =>
        report({ slot: "first-token", id, timeMs, isThrottled }),
      release,
    };
  };
}
