import type { EmittedEvent } from "../../api/mesh/mesh-api.ts";
import { copyWords } from "../../mailbox/copy.ts";
import { NO_HOLD } from "../../mailbox/hold.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { ThreadContext } from "../thread/context.ts";
import { keepEvent, postEvent } from "./agent-events.ts";
import type { Posts } from "./posts.ts";

/** Limit on one batch's staged effects, in words: 4 MiB. Further ones take the general path. */
const MAX_WORDS = 2 ** 20;

/*
 * A record, in words:   ┌ next ┬ target ┬ length ┬ hold ┬ payload … ┐
 * `next` is the offset of the next record in its list, or 0. `length` is that of the payload, in bytes. For `hold`, see
 * `mailbox/hold.ts`. An agent has one list of tells and one of events.
 */
const NEXT = 0;
const TARGET = 1;
const LENGTH = 2;
const HOLD = 3;
const PAYLOAD = 4;
/** The offset of the first record. 0 stands for none. */
const START = 1;

const TELLS = 0;
const EVENTS = 1;

/** What {@link StagedEffects} needs from the outbox. */
export interface StagedEffectsPorts {
  /** Whether a tell with `length` encoded bytes is accepted now, and cannot be refused later. */
  accepts(sender: AgentCell, target: number, length: number): boolean;
  /** Sends a tell that was accepted. Its `length` encoded bytes are at word `at` of `from`. */
  tell(
    sender: AgentCell,
    target: number,
    from: Int32Array,
    at: number,
    length: number,
    hold: number,
  ): void;
  readonly posts: Posts;
}

/**
 * The plain tells and the events of a batch's acts. Each is encoded at the call and sent when its turn ends, so that the next
 * agent acts sooner. Until then no commit knows of it, so an act that a worker's death repeats has sent nothing.
 */
export class StagedEffects {
  /** True from the first act of a batch until {@link close}. */
  isOpen = false;
  /** The agent whose act is running, and may stage its effects; and their hold. */
  #acting: AgentCell | undefined = undefined;
  #hold: number = NO_HOLD;
  readonly #thread: ThreadContext;
  readonly #ports: StagedEffectsPorts;
  /** By agent and list: the offset of its first record. Both arrays are allocated by the first batch. */
  #first = new Int32Array(0);
  #words = new Int32Array(0);
  #bytes = new Uint8Array(0);
  /** By list: the offset of the running act's last record. */
  readonly #last = new Int32Array(2);
  /** The offset of the free space. */
  #end = START;

  constructor(thread: ThreadContext, ports: StagedEffectsPorts) {
    this.#thread = thread;
    this.#ports = ports;
  }

  /** Call before an act, with the hold of its effects. */
  beginAct(cell: AgentCell, hold: number): void {
    if (this.#words.length === 0) this.#allocate();
    this.isOpen = true;
    this.#acting = cell;
    this.#hold = hold;
  }

  #allocate(): void {
    this.#first = new Int32Array(2 * this.#thread.view.topology.rows);
    this.#words = new Int32Array(MAX_WORDS);
    this.#bytes = new Uint8Array(this.#words.buffer);
  }

  /** Call when the act has returned or thrown. */
  endAct(): void {
    this.#acting = undefined;
  }

  /** Stages a tell without options; false if it has to take the general path. Throws what encoding the message throws. */
  stage(cell: AgentCell, target: number, message: unknown): boolean {
    if (cell !== this.#acting) return false;
    const length = this.#thread.codec.encode(message, "message");
    return this.#ports.accepts(cell, target, length) && this.#append(cell, TELLS, target, length);
  }

  /** Like {@link stage}, for an event. */
  stageEvent(cell: AgentCell, event: EmittedEvent): boolean {
    if (cell !== this.#acting) return false;
    const { codec, plan } = this.#thread;
    const length = codec.encode(event, "event");
    return length <= plan.maxPayloadBytes && this.#append(cell, EVENTS, 0, length);
  }

  /** Adds a record of what the codec has just encoded; false if there is no space. */
  #append({ self }: AgentCell, list: number, target: number, length: number): boolean {
    const payloadWords = (length + 3) >> 2;
    const at = this.#end;
    const end = at + PAYLOAD + payloadWords;
    if (end > MAX_WORDS) return false;
    const words = this.#words;
    words[at + NEXT] = 0;
    words[at + TARGET] = target;
    words[at + LENGTH] = length;
    words[at + HOLD] = this.#hold;
    copyWords(this.#thread.codec.words, 0, words, at + PAYLOAD, payloadWords);
    if (this.#first[2 * self + list] === 0) this.#first[2 * self + list] = at;
    else words[this.#last[list] + NEXT] = at;
    this.#last[list] = at;
    this.#end = end;
    return true;
  }

  /** Removes an agent's list, and returns the offset of its first record. */
  #take({ self }: AgentCell, list: number): number {
    const at = this.#first[2 * self + list];
    this.#first[2 * self + list] = 0;
    return at;
  }

  /** Decodes the `length` bytes at word `at` of the records. */
  decode(at: number, length: number): unknown {
    return this.#thread.codec.decode(this.#words, this.#bytes, at, length);
  }

  /**
   * Hands an agent's effects to the general path, in order: before any that is not staged, and when its turn does not end with
   * the batch. Its tells are sent, and its turn keeps its events.
   */
  flush(cell: AgentCell): void {
    if (!this.isOpen) return;
    if (cell === this.#acting) this.#acting = undefined;
    this.sendTells(cell);
    const words = this.#words;
    for (let at = this.#take(cell, EVENTS); at !== 0; at = words[at + NEXT]) {
      const event = this.decode(at + PAYLOAD, words[at + LENGTH]) as EmittedEvent;
      keepEvent(this.#thread, cell, event, words[at + HOLD]);
    }
  }

  /** Sends an agent's staged tells, in order. */
  sendTells(cell: AgentCell): void {
    if (!this.isOpen) return;
    const words = this.#words;
    let at = this.#take(cell, TELLS);
    if (at === 0) return;
    for (; at !== 0; at = words[at + NEXT])
      this.#ports.tell(
        cell,
        words[at + TARGET],
        words,
        at + PAYLOAD,
        words[at + LENGTH],
        words[at + HOLD],
      );
    this.#thread.ports.failpoint?.("staged-tells-sent");
  }

  /** Sends the staged events of a turn that has just ended. */
  sendEvents(cell: AgentCell): void {
    if (!this.isOpen) return;
    const { posts } = this.#ports;
    const words = this.#words;
    for (let at = this.#take(cell, EVENTS); at !== 0; at = words[at + NEXT]) {
      const length = words[at + LENGTH];
      const hold = words[at + HOLD];
      if (!posts.encodedEvent(cell.self, words, at + PAYLOAD, length, hold))
        postEvent(this.#thread, posts, cell, this.decode(at + PAYLOAD, length), hold);
    }
  }

  /** Forgets the staged events of a turn that does not commit. */
  dropEvents(cell: AgentCell): void {
    if (this.isOpen) this.#take(cell, EVENTS);
  }

  /** Call when every agent of the batch has been flushed. */
  close(): void {
    this.isOpen = false;
    this.#end = START;
  }
}
