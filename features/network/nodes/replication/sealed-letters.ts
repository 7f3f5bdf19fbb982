import type { ConfirmReplay } from "../../../../actors/sending/write-ahead.ts";
import type { CutDeadLetter, CutMessage } from "../../../../base/api/mesh/cut.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { OrphanedJournal } from "../../../../storage/journal/orphaned-journal.ts";
import type { NodeParts } from "../node-parts.ts";

/** Polling interval of a replay that waits for the journal's copy, ms. */
const POLL_MS = 20;

/** The dead letters of a sealed log, and this node's replays of them that the log lacks. */
interface Sealed {
  readonly letters: readonly CutDeadLetter[];
  readonly replays: readonly CutMessage[];
}

/**
 * Keeps each dead letter on one node. The successor of a node that was cut off takes the letters in the sealed copy of
 * its journal. This node then deletes them, and discards the replays that had not reached the copy.
 */
export class SealedLetters {
  readonly #ports: NodeParts<"config" | "endpoint" | "tail" | "later">;
  /** The sealed logs of this journal that a successor node may still take. */
  readonly #byLog = new Map<string, Sealed>();
  /** The number of logs that successors have taken. */
  #moves = 0;
  #isClosed = false;

  constructor(ports: NodeParts<"config" | "endpoint" | "tail" | "later">) {
    this.#ports = ports;
  }

  /** Call when this node's `log` was sealed with the contents of `orphan`. */
  onSealed(log: string, orphan: OrphanedJournal): void {
    const { letters } = orphan;
    const later = letters.length > 0 ? orphan.openSince(this.#ports.tail.files) : [];
    this.#byLog.set(log, { letters, replays: later.filter(({ isReplay }) => isReplay) });
    this.dropMoved();
  }

  /** Deletes the letters and replays of the logs that a successor node has taken. */
  dropMoved(): void {
    const { config, endpoint } = this.#ports;
    const { movedLetters: moved, journals, number } = config.current;
    for (const [log, { letters, replays }] of this.#byLog) {
      if (moved?.includes(log)) {
        this.#moves++;
        endpoint.dropLetters(letters);
        endpoint.discard(replays);
      } else if (number === 0 || journals?.[log] !== undefined) continue;
      this.#byLog.delete(log);
    }
  }

  /** Call as a replay begins. A replay that is unconfirmed when the node stops stays in the journal. */
  beginReplay(): ConfirmReplay {
    const { endpoint, later } = this.#ports;
    this.dropMoved();
    const moves = this.#moves;
    return async ({ origin, sequence }, then) => {
      while (moves === this.#moves && !(endpoint.isCopied() && this.#byLog.size === 0)) {
        if (this.#isClosed) return;
        await pauseOn(later, POLL_MS);
        this.dropMoved();
      }
      const { durable } = endpoint.gateway;
      const name = [origin, sequence] as const;
      then(moves === this.#moves && !durable?.isDisowned(name) && !durable?.isKnown(name));
    };
  }

  close(): void {
    this.#isClosed = true;
  }
}
