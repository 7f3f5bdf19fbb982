import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { nameOf } from "../transport/node-message.ts";
import type { CallRepeats } from "./call-repeats.ts";
import type { Held } from "./held-message.ts";
import type { HeldMessages } from "./held-messages.ts";
import type { RemoteReplies } from "./remote-replies.ts";
import type { SectorMap } from "./sector-map.ts";

/** The collaborators of {@link DeliveryReports}. */
export interface DeliveryReportsParts {
  readonly thread: ThreadContext;
  readonly held: HeldMessages;
  readonly map: SectorMap;
  readonly repeats: CallRepeats;
  readonly answers: RemoteReplies;
  /** Sends a message to its sector's present host. */
  readonly route: (held: Held) => void;
}

/** Handles what becomes of the messages that were sent to another node: it finishes, answers or returns them, or is gone. */
export class DeliveryReports {
  readonly #thread: ThreadContext;
  readonly #held: HeldMessages;
  readonly #map: SectorMap;
  readonly #repeats: CallRepeats;
  readonly #answers: RemoteReplies;
  readonly #route: (held: Held) => void;

  constructor({ thread, held, map, repeats, answers, route }: DeliveryReportsParts) {
    this.#thread = thread;
    this.#held = held;
    this.#map = map;
    this.#repeats = repeats;
    this.#answers = answers;
    this.#route = route;
  }

  /** Handles DONE from another node. `runs` holds the first and last id of each range. */
  done(node: string, runs: readonly number[]): void {
    const end = ({ id, slot }: Held): void => this.#held.end(id, slot);
    for (let run = 0; run < runs.length; run += 2) {
      const last = Math.min(runs[run + 1], this.#held.inCustody.next - 1);
      for (let id = runs[run]; id <= last; id++) this.#held.withHeld(node, id, end);
    }
  }

  /**
   * Handles messages that another node has returned undelivered (BACK). They are rerouted after a delay, by which time
   * their sector's new host may be known.
   */
  onReturned(node: string, ids: readonly number[]): void {
    const { wheel, nowMs } = this.#thread;
    for (const id of ids)
      this.#held.withHeld(node, id, (held) => {
        held.isSentCall = false;
        held.isReturned = true;
      });
    const retry = (): void => {
      for (const id of ids)
        this.#held.withHeld(node, id, (held) => held.isReturned && this.#route(held));
    };
    wheel.schedule(nowMs + 50, { onTimer: retry }, 0);
  }

  /** Handles ANSWER from another node. */
  onAnswer(node: string, id: number, trinary: number, flags: number, bytes: Uint8Array): void {
    // A spilled call may have to wait, and the link reuses its buffers.
    const value = this.#held.isSpilled(id) ? new Uint8Array(bytes) : bytes;
    this.#held.withHeld(node, id, ({ slot }) => {
      this.#answers.take(slot, trinary, flags, value);
      this.#held.end(id, slot);
    });
  }

  /** Reroutes the messages held for a node that is gone, except calls that could run twice. */
  onNodeGone(node: string): void {
    for (const id of this.#held.ids()) this.#held.withHeld(node, id, this.#onLost);
  }

  readonly #onLost = (held: Held): void => {
    const node = held.node as string;
    if (held.isSentCall && !this.#repeats.admit(held)) {
      this.#answers.lose(held.slot, nameOf(node));
      this.#held.end(held.id, held.slot);
      return;
    }
    held.isSentCall = false;
    held.node = undefined;
    // The sector had already moved, and the message was waiting for the lost node's report.
    if (this.#map.hostOf(held.sector).node !== node) this.#route(held);
  };
}
