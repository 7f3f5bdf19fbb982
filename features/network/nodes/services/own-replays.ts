/** Replays this node's dead letters, on a mesh of several nodes. */

import type { DeadLetterStore } from "../../../../actors/inspection/dead-letters.ts";
import { SerialTasks, withDeadline } from "../../../../base/platform/promises.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import { uncertainCall } from "../../../named/calls/uncertain-call.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";

/** How long a replay waits for the shared store to confirm this node's journal, ms. */
const CONFIRM_MS = 2000;
/** How long the caller of a replay waits for its result. The replay itself continues, ms. */
export const REPLAY_MS = 60_000;

/**
 * Returns a function that replays a letter by its id. Letters are resent in the order of its calls. It resolves with
 * false if the shared store lacks the letter, and rejects with MESH_CALL_UNCERTAIN if the replay stays unconfirmed.
 */
export function ownReplays(
  letters: Pick<DeadLetterStore, "replayIf">,
  endpoint: Pick<NodeEndpoint, "flushed" | "confirm" | "beginReplay">,
  later: Scheduler,
): (id: number) => Promise<boolean> {
  const resends = new SerialTasks();
  const late = (): Error => uncertainCall("the shared store has not confirmed the replay");

  /** Until the journal's copy has the letter, a node that takes over may still handle the same message. */
  async function isJournalCopied(): Promise<boolean> {
    await endpoint.flushed();
    return endpoint.confirm(Promise.resolve(true), CONFIRM_MS).catch(() => false);
  }

  return async (id) => {
    // The waits of a batch overlap. Each polls on its own timer, so they end in any order.
    const copying = isJournalCopied();
    const resent = resends.run(async () => {
      // In an object, so that the next letter is resent without waiting for this one's result.
      return { result: (await copying) && letters.replayIf(id, endpoint.beginReplay()) };
    });
    // Also `copying`, whose failure would be unhandled until this letter's turn.
    const [{ result }] = await Promise.all([resent, copying]);
    return result !== false && withDeadline(result, REPLAY_MS, late, later);
  };
}
