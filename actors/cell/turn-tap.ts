import type { Later } from "../../base/api/actor/later.ts";
import type { Receipt } from "../../base/api/actor/receipt.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import type { TappedSend } from "../../base/api/services/tap-api.ts";

/** What the turns of a tapped cell report. No method throws, so that a tap cannot fail a turn. */
export interface TurnTap<Cell> {
  /** Call before the handler. */
  begin(cell: Cell, message: unknown): void;
  /** Call before a message is sent. */
  beforeSend(cell: Cell): void;
  /** Records a send, if it is part of the open turn. `to` is the receiver's row, or an event's name. */
  noteSend(
    cell: Cell,
    kind: TappedSend["kind"],
    to: number | string | undefined,
    message: unknown,
    receipt?: Receipt,
  ): void;
  /** Call before the turn's events and remaining tells are dropped. */
  noteDrop(): void;
  /** Of these four, the first call counts: a throw is followed by the disposal of its message. */
  noteAnswer(answer: Answer | Error): void;
  noteError(error: unknown): void;
  noteStash(): void;
  noteLater(later: Later): void;
  /** Call when the turn has ended. */
  end(): void;
}
