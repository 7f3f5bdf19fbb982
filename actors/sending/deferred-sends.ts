import { FRAME_BYTES } from "../../mailbox/frame.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { TurnSends } from "../cell/turn-sends.ts";
import { MAX_WAITING, MAX_WAITING_BYTES, type WaitingSend } from "./send-backlog.ts";

/** What is deferred for one mailbox: messages, and the bytes of their frames. */
export interface DeferredLoad {
  messages: number;
  bytes: number;
}

/**
 * The tells of open turns that are not plain enough for `staged-effects.ts`, and those turns' asks to the same targets, which must
 * not overtake them. They are in this heap alone: no mailbox, lane, count or journal knows of them.
 */
export class DeferredSends {
  readonly #turns = new Map<TurnSends, { sends: WaitingSend[]; targets: Set<number> }>();
  readonly #loads = new Map<number, DeferredLoad>();
  #length = 0;
  #bytes = 0;

  get length(): number {
    return this.#length;
  }

  /** The agents whose turns have deferred sends, oldest first. */
  get senders(): AgentCell[] {
    return Array.from(this.#turns.values(), ({ sends }) => sends[0].sender as AgentCell);
  }

  /** True when one more message with a payload of `bytes` would be too many. */
  isFull(bytes: number): boolean {
    return this.#length >= MAX_WAITING || this.#bytes + bytes > MAX_WAITING_BYTES;
  }

  /** True when `turn` has a deferred send to `target`. */
  holdsBack(turn: TurnSends, target: number): boolean {
    return this.#turns.get(turn)?.targets.has(target) === true;
  }

  /** What all turns have deferred for `target`; undefined when nothing. */
  loadOf(target: number): Readonly<DeferredLoad> | undefined {
    return this.#length === 0 ? undefined : this.#loads.get(target);
  }

  add(turn: TurnSends, send: WaitingSend): void {
    const deferred = this.#turns.get(turn) ?? { sends: [], targets: new Set() };
    this.#turns.set(turn, deferred);
    deferred.sends.push(send);
    deferred.targets.add(send.header.target);
    this.#count(send, 1);
  }

  /** Removes the sends of `turn` and returns them in order. */
  take(turn: TurnSends): readonly WaitingSend[] {
    const sends = this.#turns.get(turn)?.sends ?? [];
    this.#turns.delete(turn);
    for (const send of sends) this.#count(send, -1);
    return sends;
  }

  #count({ header: { target }, length, barred }: WaitingSend, sign: number): void {
    this.#length += sign;
    this.#bytes += sign * length;
    if (barred !== undefined) return;
    const load = this.#loads.get(target) ?? { messages: 0, bytes: 0 };
    load.messages += sign;
    load.bytes += sign * (FRAME_BYTES + length);
    if (load.messages === 0) this.#loads.delete(target);
    else this.#loads.set(target, load);
  }
}
