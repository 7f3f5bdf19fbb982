import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import {
  type DeadMark,
  ENTRY_DATA,
  ENTRY_SUBJECT,
  EntryKind,
  type EntryMemory,
  HELD,
  readDead,
  turnKeyOf,
} from "../../mailbox/journal-entry.ts";
import { MappedSequences, SequenceMap } from "./sequence-map.ts";
import { SparseSequences } from "./sparse-sequences.ts";

/** An unfinished operation and its progress. */
export interface LiveOperation<Value> {
  readonly opened: Value;
  /** By agent, the last outcome. */
  readonly outcomes: Map<number, number>;
}

/** A durable message that has become a dead letter. */
export interface LiveLetter<Value> {
  readonly message: Value;
  readonly mark: DeadMark;
}

interface Sized {
  readonly size: number;
}

/** One origin's events, which are read one by one, in the order in which they were emitted. */
export interface LiveEvents<Value> extends Sized {
  values(): Iterable<Value>;
}

/**
 * The live entries of a journal: each agent's newest state, unfinished messages and events, dead letters and unfinished
 * operations. `Value` is what is kept for each entry: its ordinal or its contents.
 */
export class LiveMaps<Value, Messages extends Sized, Events extends Sized> {
  /** By agent: its newest state. */
  readonly states: Map<number, Value> = new Map();
  /** By origin and sequence. */
  readonly messages: Map<number, Messages> = new Map();
  /** By origin and sequence. */
  readonly events: Map<number, Events> = new Map();
  /** By origin and sequence. */
  readonly letters: Map<number, Map<number, LiveLetter<Value>>> = new Map();
  readonly operations: Map<number, LiveOperation<Value>> = new Map();
  /** The sends of each open turn: by the turn's origin and sequence, then by the send's index in the turn. */
  readonly sends: Map<number, Map<number, Map<number, Value>>> = new Map();

  /** The number of unfinished messages. */
  get messageCount(): number {
    let count = 0;
    for (const messages of this.messages.values()) count += messages.size;
    return count;
  }

  /** The origins of the unfinished messages and events. */
  get origins(): number[] {
    return [...this.messages.keys(), ...this.events.keys()];
  }

  get isEmpty(): boolean {
    const { states, messages, events, letters, operations } = this;
    return states.size + messages.size + events.size + letters.size + operations.size === 0;
  }
}

/** The contents of the live entries. */
export type LiveContents<Value> = LiveMaps<Value, MappedSequences<Value>, LiveEvents<Value>>;

/** The maps of {@link LiveEntries}, which are the part that can be cloned to another thread. */
export type LiveParts = Pick<
  LiveEntries,
  "states" | "messages" | "events" | "letters" | "operations" | "sends"
>;

/** The ordinals of the live entries, which it follows through a journal. */
export class LiveEntries extends LiveMaps<number, SequenceMap, SparseSequences> {
  /** Called with the ordinal of each entry that {@link apply} ends or replaces. */
  onEnded: ((value: number) => void) | undefined;

  /** The part that can be cloned to another thread. */
  get parts(): LiveParts {
    const { states, messages, events, letters, operations, sends } = this;
    return { states, messages, events, letters, operations, sends };
  }

  /** Rebuilds an instance from parts that were cloned between threads. */
  static of(parts: LiveParts): LiveEntries {
    const messages = new Map(
      Array.from(parts.messages, ([key, map]) => [key, SequenceMap.of(map)]),
    );
    const events = new Map(
      Array.from(parts.events, ([key, table]) => [key, SparseSequences.of(table)]),
    );
    return Object.assign(new LiveEntries(), parts, { messages, events });
  }

  /** Applies the entry at `word`; `keep` returns its ordinal, and is called if the entry becomes live. */
  apply({ words, doubles }: EntryMemory, word: number, keep: () => number): void {
    const subject = words[word + ENTRY_SUBJECT];
    const data = (word + ENTRY_DATA) >>> 1;
    switch (Frame.kind(words, word)) {
      case EntryKind.ACCEPT:
        this.#accept(Frame.operation(doubles, word), Frame.sequence(doubles, word), keep());
        return;
      case EntryKind.EVENT:
        this.#event(Frame.operation(doubles, word), Frame.sequence(doubles, word), keep());
        return;
      case EntryKind.STATE:
        this.#end(this.states.get(subject));
        this.states.set(subject, keep());
        return;
      case EntryKind.ENDED:
        this.#end(this.states.get(subject));
        this.states.delete(subject);
        return;
      case EntryKind.DONE:
        for (let i = 0; i < subject; i++)
          this.#done(doubles[data + i * 2], doubles[data + i * 2 + 1]);
        return;
      case EntryKind.DEAD:
        this.#dead(readDead({ words, doubles }, word));
        return;
      case EntryKind.OUTCOMES:
        for (let i = 0; i < subject; i++) {
          const item = word + ENTRY_DATA + i * 4;
          this.#outcome(doubles[item >>> 1], words[item + 2], words[item + 3]);
        }
        return;
      case EntryKind.SENT:
        this.#sent(doubles[data], doubles[data + 1], subject, keep());
        return;
      case EntryKind.OPENED: {
        const existing = this.operations.get(doubles[data]);
        this.#end(existing?.opened);
        this.operations.set(doubles[data], {
          opened: keep(),
          outcomes: existing?.outcomes ?? new Map(),
        });
        return;
      }
      case EntryKind.CLOSED:
        this.#end(this.operations.get(doubles[data])?.opened);
        this.operations.delete(doubles[data]);
        for (const turn of this.sends.get(-doubles[data])?.keys() ?? [])
          this.#dropSendRecords(-doubles[data], turn);
    }
  }

  /** The ordinal stored for the entry at `word`; undefined if the entry is not live. */
  kept({ words, doubles }: EntryMemory, word: number): number | undefined {
    switch (Frame.kind(words, word)) {
      case EntryKind.ACCEPT:
        return (
          this.messages.get(Frame.operation(doubles, word))?.get(Frame.sequence(doubles, word)) ??
          this.letterOf(doubles, word)?.message
        );
      case EntryKind.EVENT:
        return this.events.get(Frame.operation(doubles, word))?.get(Frame.sequence(doubles, word));
      case EntryKind.STATE:
        return this.states.get(words[word + ENTRY_SUBJECT]);
      case EntryKind.OPENED:
        return this.operations.get(doubles[(word + ENTRY_DATA) >>> 1])?.opened;
      case EntryKind.SENT: {
        const data = (word + ENTRY_DATA) >>> 1;
        const turns = this.sends.get(doubles[data]);
        return turns?.get(doubles[data + 1])?.get(words[word + ENTRY_SUBJECT]);
      }
      default:
        return undefined;
    }
  }

  /** The dead letter that the ACCEPT entry at `word` has become, if any. */
  letterOf(doubles: Float64Array, word: number): LiveLetter<number> | undefined {
    return this.letters.get(Frame.operation(doubles, word))?.get(Frame.sequence(doubles, word));
  }

  /** The entries' contents. A backlog may be long, so `readMessage` is called at each access of a message or event. */
  map<Value>(
    read: (ordinal: number) => Value,
    readMessage: (ordinal: number) => Value,
  ): LiveContents<Value> {
    const contents: LiveContents<Value> = new LiveMaps();
    for (const [agent, ordinal] of this.states) contents.states.set(agent, read(ordinal));
    for (const [origin, messages] of this.messages)
      contents.messages.set(origin, new MappedSequences(messages, readMessage));
    for (const [origin, events] of this.events)
      contents.events.set(origin, {
        size: events.size,
        values: () => events.values().map(readMessage),
      });
    const readLetter = ({ message, mark }: LiveLetter<number>) => ({
      message: read(message),
      mark,
    });
    for (const [origin, letters] of this.letters)
      contents.letters.set(origin, mapValues(letters, readLetter));
    for (const [operation, { opened, outcomes }] of this.operations)
      contents.operations.set(operation, { opened: read(opened), outcomes: new Map(outcomes) });
    const readSends = (sent: Map<number, number>) => mapValues(sent, read);
    for (const [origin, turns] of this.sends)
      contents.sends.set(origin, mapValues(turns, readSends));
    return contents;
  }

  #end(value: number | undefined): void {
    if (value !== undefined) this.onEnded?.(value);
  }

  #accept(origin: number, sequence: number, value: number): void {
    this.#dropLetter(origin, sequence);
    this.#end(getOrCreate(this.messages, origin, newSequenceMap).set(sequence, value));
  }

  #event(origin: number, sequence: number, value: number): void {
    this.#end(getOrCreate(this.events, origin, newSparseSequences).set(sequence, value));
  }

  #outcome(operation: number, agent: number, outcome: number): void {
    this.operations.get(operation)?.outcomes.set(agent, outcome);
    this.#dropSendRecords(...turnKeyOf({ operation, agent, acts: false }));
    // The agent's act may have begun in the same cycle, in which case its sends precede this entry.
    if (outcome !== HELD) this.#dropSendRecords(...turnKeyOf({ operation, agent, acts: true }));
  }

  #sent(origin: number, sequence: number, place: number, value: number): void {
    const turns = this.sends.get(origin) ?? new Map<number, Map<number, number>>();
    const sent = turns.get(sequence) ?? new Map<number, number>();
    this.#end(sent.get(place));
    this.sends.set(origin, turns.set(sequence, sent.set(place, value)));
  }

  /** Drops the send records of a turn that has ended. */
  #dropSendRecords(origin: number, sequence: number): void {
    const turns = this.sends.size === 0 ? undefined : this.sends.get(origin);
    if (turns === undefined) return;
    for (const value of turns.get(sequence)?.values() ?? []) this.#end(value);
    if (turns.delete(sequence) && turns.size === 0) this.sends.delete(origin);
  }

  #dead(mark: DeadMark): void {
    const message = this.#takeMessage(mark.origin, mark.sequence);
    // Replayed before this entry was written, or its segment is gone.
    if (message === undefined) return;
    this.#done(mark.origin, mark.sequence);
    this.#keepLetter(message, mark);
  }

  #keepLetter(message: number, mark: DeadMark): void {
    const letters = this.letters.get(mark.origin) ?? new Map<number, LiveLetter<number>>();
    this.letters.set(mark.origin, letters.set(mark.sequence, { message, mark }));
  }

  #dropLetter(origin: number, sequence: number): void {
    const letters = this.letters.size === 0 ? undefined : this.letters.get(origin);
    this.#end(letters?.get(sequence)?.message);
    if (letters?.delete(sequence) === true && letters.size === 0) this.letters.delete(origin);
  }

  #takeMessage(origin: number, sequence: number): number | undefined {
    const messages = this.messages.get(origin);
    const message = messages?.take(sequence);
    if (messages?.size === 0) this.messages.delete(origin);
    return message;
  }

  #done(origin: number, sequence: number): void {
    this.#dropLetter(origin, sequence);
    this.#dropSendRecords(origin, sequence);
    this.#end(this.#takeMessage(origin, sequence));
    const events = this.events.get(origin);
    this.#end(events?.take(sequence));
    if (events?.size === 0) this.events.delete(origin);
  }
}

function newSparseSequences(): SparseSequences {
  return new SparseSequences();
}

function newSequenceMap(): SequenceMap {
  return new SequenceMap();
}

function mapValues<From, To>(map: Map<number, From>, change: (value: From) => To): Map<number, To> {
  return new Map(Array.from(map, ([key, value]) => [key, change(value)]));
}
