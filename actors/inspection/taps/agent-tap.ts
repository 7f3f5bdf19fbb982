/** Records the turns of one tapped agent. Only its cell has a tap, and only the general path of a turn calls it. */

import type { Later } from "../../../base/api/actor/later.ts";
import type { Receipt } from "../../../base/api/actor/receipt.ts";
import type { Answer } from "../../../base/api/actor/result.ts";
import type { TapEntry, TappedSend, TurnEnd } from "../../../base/api/services/tap-api.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import type { AgentCell } from "../../cell/cell.ts";
import type { TurnTap } from "../../cell/turn-tap.ts";
import { isName, recipientOf } from "../../thread/addresses.ts";
import type { ThreadContext } from "../../thread/context.ts";
import { shownMessage } from "../printed.ts";
import type { TapReader } from "./tap-reader.ts";
import { endOfError, TurnRecord } from "./turn-record.ts";

/** A tap outlasts the incarnations of its agent. */
export class AgentTap implements TurnTap<AgentCell> {
  /** By the id of each console's tap. */
  readonly readers: Map<string, TapReader> = new Map();
  readonly #thread: ThreadContext;
  /** The open turn, unless it is skipped, and the readers that get it. */
  #turn: TurnRecord | undefined = undefined;
  #audience: TapReader[] = [];

  constructor(thread: ThreadContext) {
    this.#thread = thread;
  }

  /** Forgets the readers whose consoles have gone without a word. */
  expire(): void {
    for (const [id, reader] of this.readers)
      if (reader.expiresMs < this.#thread.nowMs) this.readers.delete(id);
  }

  begin(cell: AgentCell, message: unknown): void {
    this.expire();
    if (this.readers.size === 0) cell.more.tap = undefined;
    this.#audience = [...this.readers.values()].filter((reader) => reader.admit());
    this.#turn = undefined;
    if (this.#audience.length === 0) return;
    this.#guarded(() => {
      this.#turn = new TurnRecord(cell, message);
      for (const reader of this.#audience) reader.charge(this.#turn.cost);
    });
  }

  beforeSend(cell: AgentCell): void {
    if (cell.slot !== 0) this.#turn?.beforeSend();
  }

  noteSend(
    cell: AgentCell,
    kind: TappedSend["kind"],
    to: number | string | undefined,
    message: unknown,
    receipt?: Receipt,
  ): void {
    const turn = this.#turn;
    if (turn === undefined || cell.slot === 0) return;
    const { view } = this.#thread;
    this.#guarded(() => {
      const name = typeof to === "number" ? recipientOf(view, to, message) : to;
      const isCall = typeof to === "number" && isName(view, name);
      const isDropped = receipt?.status === "rejected" || receipt?.status === "dropped";
      const send = { kind, ...defined({ to: name }), ...(isDropped && { isDropped }) };
      turn.addSend(send, shownMessage(message, isCall));
    });
  }

  noteDrop(): void {
    this.#guarded(() => this.#turn?.noteDrop());
  }

  noteAnswer(answer: Answer | Error): void {
    this.#guarded(() => this.#noteEnd(this.#turn?.endOf(answer)));
  }

  noteError(error: unknown): void {
    this.#guarded(() => this.#noteEnd(endOfError(error)));
  }

  noteStash(): void {
    this.#noteEnd({ outcome: "stashed" });
  }

  /** The answer becomes an entry of its own. */
  noteLater({ promise }: Later): void {
    const [turn, audience] = [this.#turn, this.#audience];
    if (turn === undefined) return;
    this.#noteEnd({ outcome: "later" });
    const { timeMs, from, message } = turn.head;
    void promise
      .then((answer) => turn.endOf(answer ?? undefined))
      .catch(endOfError)
      .then((end) => publish(audience, { type: "answer", timeMs, from, message, end }));
  }

  #noteEnd(end: TurnEnd | undefined): void {
    if (this.#turn !== undefined) this.#turn.end ??= end;
  }

  end(): void {
    const turn = this.#turn;
    if (turn !== undefined) this.#guarded(() => publish(this.#audience, turn.finish()));
    this.#turn = undefined;
  }

  /** A proxy or an `inspect` method of the user's can throw. The turn then counts as skipped. */
  #guarded(work: () => void): void {
    try {
      work();
    } catch {
      for (const reader of this.#audience.splice(0)) reader.skip();
      this.#turn = undefined;
    }
  }
}

function publish(audience: readonly TapReader[], entry: TapEntry): void {
  for (const reader of audience) reader.add(entry);
}
