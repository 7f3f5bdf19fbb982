/*
 * A thread's recently sent messages, each with its cause
 *
 *   entry (48 bytes), at the message's sequence modulo TRACED
 *
 *   word 0          2        4         6         8        9        10       11
 *        ├ SEQUENCE ┼ CAUSE ─┼ LAMPORT ┼ CREATED ┼ SOURCE ┼ TARGET ┼ CAUSED BY ┼ CAUSED ON
 *          f64        f64      f64       f64       i32      i32      i32         i32
 *
 * A thread numbers its sends without gaps, so lookup needs no search. An entry is valid while its sequence equals the
 * one requested. Only the sending thread writes it. CAUSE is the sequence of the message whose turn sent this one,
 * CAUSED BY that message's sender, and CAUSED ON the thread that numbered it. For a message from another node, CAUSE
 * and CAUSED BY are its id on that node, and CAUSED ON is the node as a negative number.
 *
 * A call of a named agent is sent to a coordinator, so its entry does not say which agent got it. The receiving thread
 * notes that in a second ring after the entries: SEQUENCE (f64), SOURCE and the hash of the agent's name.
 */

/** Messages kept per thread; a power of two. */
export const TRACED = 16_384;
const ENTRY_WORDS = 12;
const SEQUENCE_F64 = 0;
const CAUSE_F64 = 1;
const LAMPORT_F64 = 2;
const CREATED_F64 = 3;
const SOURCE = 8;
const TARGET = 9;
const CAUSED_BY = 10;
const CAUSED_ON = 11;

const CALLS_AT = TRACED * ENTRY_WORDS;
const CALL_WORDS = 4;
const CALL_SOURCE = 2;
const CALL_HASH = 3;

/** An entry that nothing reads, for the messages of a rehearsal. */
const SPARE_AT = CALLS_AT + TRACED * CALL_WORDS;

/** Bytes of one thread's trace. */
export const TRACE_BYTES: number = (SPARE_AT + ENTRY_WORDS) * 4;

/** A message as recorded by its sender's thread. */
export interface TracedMessage {
  /** The sending thread. Together with `sequence` it identifies the message. */
  readonly thread: number;
  readonly sequence: number;
  readonly source: number;
  readonly target: number;
  readonly lamport: number;
  readonly createdMs: number;
  /** The message whose turn sent it; undefined when it was sent outside of a turn, or from outside the mesh. */
  readonly cause:
    | { readonly thread: number; readonly sequence: number; readonly source: number }
    | undefined;
}

/** Reads the traces of all threads and writes this thread's. */
export class MessageTrace {
  readonly #words: readonly Int32Array[];
  readonly #doubles: readonly Float64Array[];
  readonly #ownWords: Int32Array;
  readonly #ownDoubles: Float64Array;
  /** Where {@link note} writes: the first entry's word, and a mask for the entry's number. */
  #notesAt = SPARE_AT;
  #mask = 0;
  #calls = 0;

  constructor(memory: readonly SharedArrayBuffer[], thread: number) {
    this.#words = memory.map((buffer) => new Int32Array(buffer));
    this.#doubles = memory.map((buffer) => new Float64Array(buffer));
    this.#ownWords = this.#words[thread];
    this.#ownDoubles = this.#doubles[thread];
    this.#noteInRing();
  }

  #noteInRing(): void {
    this.#notesAt = 0;
    this.#mask = TRACED - 1;
  }

  /** See `actors/rehearsal/rehearsal.ts`. Returns the function that undoes the scene. */
  beginRehearsal(): () => void {
    this.#notesAt = SPARE_AT;
    this.#mask = 0;
    return () => this.#noteInRing();
  }

  /** Records a message that this thread sends; a `cause` of 0 means none. Allocates nothing. */
  note(
    sequence: number,
    source: number,
    target: number,
    lamport: number,
    createdMs: number,
    cause: number,
    causedBy: number,
    causedOn: number,
  ): void {
    const word = this.#notesAt + (sequence & this.#mask) * ENTRY_WORDS;
    const double = word >>> 1;
    const words = this.#ownWords;
    const doubles = this.#ownDoubles;
    doubles[double + SEQUENCE_F64] = sequence;
    doubles[double + CAUSE_F64] = cause;
    doubles[double + LAMPORT_F64] = lamport;
    doubles[double + CREATED_F64] = createdMs;
    words[word + SOURCE] = source | 0;
    words[word + TARGET] = target | 0;
    words[word + CAUSED_BY] = causedBy;
    words[word + CAUSED_ON] = causedOn;
  }

  /** Records that this thread gave a call to the named agent whose name has this hash. Allocates nothing. */
  noteCall(source: number, sequence: number, hash: number): void {
    this.#calls = entryOf(this.#calls + 1);
    const word = CALLS_AT + this.#calls * CALL_WORDS;
    this.#ownDoubles[word >>> 1] = sequence;
    this.#ownWords[word + CALL_SOURCE] = source;
    this.#ownWords[word + CALL_HASH] = hash;
  }

  /** The recorded calls of named agents on all threads. */
  *calls(): Generator<{ source: number; sequence: number; hash: number }> {
    for (const [thread, words] of this.#words.entries())
      for (let at = CALLS_AT; at < SPARE_AT; at += CALL_WORDS) {
        const sequence = this.#doubles[thread][at >>> 1];
        if (sequence > 0)
          yield { source: words[at + CALL_SOURCE], sequence, hash: words[at + CALL_HASH] };
      }
  }

  /** Looks up a message by thread and sequence; undefined if it was overwritten or never sent. */
  find(thread: number, sequence: number): TracedMessage | undefined {
    const words = this.#words[thread];
    const doubles = this.#doubles[thread];
    if (words === undefined || !(sequence > 0)) return undefined;
    const word = entryOf(sequence) * ENTRY_WORDS;
    const double = word >>> 1;
    if (doubles[double + SEQUENCE_F64] !== sequence) return undefined;
    const cause = doubles[double + CAUSE_F64];
    const found: TracedMessage = {
      thread,
      sequence,
      source: words[word + SOURCE],
      target: words[word + TARGET],
      lamport: doubles[double + LAMPORT_F64],
      createdMs: doubles[double + CREATED_F64],
      cause:
        cause === 0
          ? undefined
          : { thread: words[word + CAUSED_ON], sequence: cause, source: words[word + CAUSED_BY] },
    };
    // It may have been overwritten while it was read.
    return doubles[double + SEQUENCE_F64] === sequence ? found : undefined;
  }

  /** The latest recorded message sent to `target`, by creation time and then by Lamport clock. */
  lastTo(target: number): TracedMessage | undefined {
    let last: TracedMessage | undefined;
    for (const message of this.#where(TARGET, target)) {
      if (message.target !== target) continue;
      const later = message.createdMs - (last?.createdMs ?? Number.NEGATIVE_INFINITY);
      if (later > 0 || (later === 0 && message.lamport > (last?.lamport ?? 0))) last = message;
    }
    return last;
  }

  /** Looks up a message from another node by its id on that node; undefined if it was overwritten. */
  arrived(place: number, sequence: number, source: number): TracedMessage | undefined {
    for (const message of this.#where(CAUSED_ON, place))
      if (message.cause?.sequence === sequence && message.source === source) return message;
    return undefined;
  }

  /** Up to `most` messages that a message's turn sent, earliest first. */
  effectsOf(thread: number, sequence: number, most: number): TracedMessage[] {
    const effects: TracedMessage[] = [];
    for (const message of this.#where(CAUSED_ON, thread))
      if (message.cause?.thread === thread && message.cause.sequence === sequence)
        effects.push(message);
    return effects.sort((a, b) => a.lamport - b.lamport).slice(0, most);
  }

  /** All messages whose entry has `value` at offset `word`. */
  *#where(word: number, value: number): Generator<TracedMessage> {
    for (const [thread, words] of this.#words.entries()) {
      const doubles = this.#doubles[thread];
      for (let at = 0; at < CALLS_AT; at += ENTRY_WORDS) {
        if (words[at + word] !== value) continue;
        const message = this.find(thread, doubles[(at >>> 1) + SEQUENCE_F64]);
        if (message !== undefined) yield message;
      }
    }
  }
}

/** `sequence` modulo TRACED. `&` takes the low 32 bits of any integer exactly, and is much faster than `%`. */
function entryOf(sequence: number): number {
  return sequence & (TRACED - 1);
}
