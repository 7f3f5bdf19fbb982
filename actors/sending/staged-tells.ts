import { copyWords } from "../../mailbox/copy.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { ThreadContext } from "../thread/context.ts";

/** Limit on one batch's staged tells, in words: 4 MiB. Further ones take the general path. */
const MAX_WORDS = 2 ** 20;

/*
 * A record, in words:   ┌ next ┬ target ┬ length ┬ payload … ┐
 * `next` is the offset of its sender's next record, or 0. `length` is that of the payload, in bytes.
 */
const NEXT = 0;
const TARGET = 1;
const LENGTH = 2;
const PAYLOAD = 3;
/** The offset of the first record. 0 stands for none. */
const START = 1;

/** What {@link StagedTells} needs from the outbox. */
export interface StagedTellsPorts {
  /** Whether a tell with `length` encoded bytes is accepted now, and cannot be refused later. */
  accepts(sender: AgentCell, target: number, length: number): boolean;
  /** Sends a tell that was accepted. */
  send(sender: AgentCell, target: number, message: unknown): void;
}

/**
 * The plain tells that a batch's acts send. Each is encoded at the call and sent when its turn ends, so that the next agent
 * acts sooner. Until then no commit knows of it, so an act that a worker's death repeats has sent nothing.
 */
export class StagedTells {
  /** True from the first act of a batch until {@link close}. */
  isOpen = false;
  /** The agent whose act is running, and may stage its tells. */
  #acting: AgentCell | undefined = undefined;
  readonly #thread: ThreadContext;
  readonly #ports: StagedTellsPorts;
  /** By agent: the offset of its first record. Both arrays are allocated by the first batch. */
  #first = new Int32Array(0);
  #words = new Int32Array(0);
  #bytes = new Uint8Array(0);
  /** The offsets of the running act's last record, and of the free space. */
  #last = 0;
  #end = START;

  constructor(thread: ThreadContext, ports: StagedTellsPorts) {
    this.#thread = thread;
    this.#ports = ports;
  }

  /** Call before an act. */
  beginAct(cell: AgentCell): void {
    if (this.#words.length === 0) this.#allocate();
    this.isOpen = true;
    this.#acting = cell;
    this.#last = 0;
  }

  #allocate(): void {
    this.#first = new Int32Array(this.#thread.view.topology.rows);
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
    const { codec } = this.#thread;
    const length = codec.encode(message, "message");
    const payloadWords = (length + 3) >> 2;
    const at = this.#end;
    const end = at + PAYLOAD + payloadWords;
    if (end > MAX_WORDS || !this.#ports.accepts(cell, target, length)) return false;
    const words = this.#words;
    words[at + NEXT] = 0;
    words[at + TARGET] = target;
    words[at + LENGTH] = length;
    copyWords(codec.words, 0, words, at + PAYLOAD, payloadWords);
    if (this.#last === 0) this.#first[cell.self] = at;
    else words[this.#last + NEXT] = at;
    this.#last = at;
    this.#end = end;
    return true;
  }

  /** Sends an agent's staged tells, in order: when its turn or incarnation ends, and before any send that is not staged. */
  flush(cell: AgentCell): void {
    if (!this.isOpen) return;
    if (cell === this.#acting) this.#acting = undefined;
    const { codec, ports } = this.#thread;
    const words = this.#words;
    let at = this.#first[cell.self];
    if (at === 0) return;
    this.#first[cell.self] = 0;
    for (; at !== 0; at = words[at + NEXT]) {
      const message = codec.decode(words, this.#bytes, at + PAYLOAD, words[at + LENGTH]);
      this.#ports.send(cell, words[at + TARGET], message);
    }
    ports.failpoint?.("staged-tells-sent");
  }

  /** Call when every agent of the batch has been flushed. */
  close(): void {
    this.isOpen = false;
    this.#end = START;
  }
}
