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

/** The maps of {@link LiveEntries}, which are the part that can be cloned to another thread. */
export type LiveParts<Value> = Pick<
  LiveEntries<Value>,
  "states" | "messages" | "events" | "letters" | "operations" | "sends"
>;

/**
 * The live entries of a journal: each agent's newest state, unfinished messages and events, dead letters and unfinished
 * operations. `Value` is what is kept for each entry: its ordinal or its contents.
 */
export class LiveEntries<Value> {
  /** By agent: its newest state. */
  readonly states: Map<number, Value> = new Map();
  /** By origin and sequence. */
  readonly messages: Map<number, SequenceMap<Value>> = new Map();
  /** By origin and sequence. */
  readonly events: Map<number, Map<number, Value>> = new Map();
  /** By origin and sequence. */
  readonly letters: Map<number, Map<number, LiveLetter<Value>>> = new Map();
  readonly operations: Map<number, LiveOperation<Value>> = new Map();
  /** The sends of each open turn: by the turn's origin and sequence, then by the send's index in the turn. */
  readonly sends: Map<number, Map<number, Map<number, Value>>> = new Map();
  /** Called with the value of each entry that {@link apply} ends or replaces. */
  onEnded: ((value: Value) => void) | undefined;

  /** The part that can be cloned to another thread. */
  get parts(): LiveParts<Value> {
    const { states, messages, events, letters, operations, sends } = this;
    return { states, messages, events, letters, operations, sends };
  }

  /** Rebuilds an instance from parts that were cloned between threads. */
  static of<Value>(parts: LiveParts<Value>): LiveEntries<Value> {
    const messages = new Map(
      Array.from(parts.messages, ([key, map]) => [key, SequenceMap.of(map)]),
    );
    return Object.assign(new LiveEntries<Value>(), parts, { messages });
  }

  /** Applies the entry at `word`; `keep` returns the value to store for it. */
  apply({ words, doubles }: EntryMemory, word: number, keep: () => Value): void {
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

  /** The value stored for the entry at `word`; undefined if the entry is not live. */
  kept({ words, doubles }: EntryMemory, word: number): Value | undefined {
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
  letterOf(doubles: Float64Array, word: number): LiveLetter<Value> | undefined {
    return this.letters.get(Frame.operation(doubles, word))?.get(Frame.sequence(doubles, word));
  }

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

  /** A copy with each entry's value transformed. A backlog may be long, so `changeMessage` is called at each access. */
  map<Other>(
    change: (value: Value) => Other,
    changeMessage: (value: Value) => Other,
  ): LiveEntries<Other> {
    const other = new LiveEntries<Other>();
    for (const [agent, value] of this.states) other.states.set(agent, change(value));
    for (const [origin, messages] of this.messages)
      other.messages.set(origin, new MappedSequences(messages, changeMessage));
    for (const [origin, events] of this.events)
      for (const [sequence, value] of events) other.#event(origin, sequence, change(value));
    for (const letters of this.letters.values())
      for (const { message, mark } of letters.values()) other.#keepLetter(change(message), mark);
    for (const [operation, { opened, outcomes }] of this.operations)
      other.operations.set(operation, { opened: change(opened), outcomes: new Map(outcomes) });
    for (const [origin, turns] of this.sends)
      for (const [sequence, sent] of turns)
        for (const [place, value] of sent) other.#sent(origin, sequence, place, change(value));
    return other;
  }

  #end(value: Value | undefined): void {
    if (value !== undefined) this.onEnded?.(value);
  }

  #accept(origin: number, sequence: number, value: Value): void {
    this.#dropLetter(origin, sequence);
    const messages = this.messages.get(origin);
    if (messages === undefined)
      this.messages.set(origin, new SequenceMap<Value>().set(sequence, value));
    else this.#end(messages.swap(sequence, value));
  }

  #event(origin: number, sequence: number, value: Value): void {
    const events = this.events.get(origin) ?? new Map<number, Value>();
    this.#end(events.get(sequence));
    this.events.set(origin, events.set(sequence, value));
  }

  #outcome(operation: number, agent: number, outcome: number): void {
    this.operations.get(operation)?.outcomes.set(agent, outcome);
    this.#dropSendRecords(...turnKeyOf({ operation, agent, acts: false }));
    // The agent's act may have begun in the same cycle, in which case its sends precede this entry.
    if (outcome !== HELD) this.#dropSendRecords(...turnKeyOf({ operation, agent, acts: true }));
  }

  #sent(origin: number, sequence: number, place: number, value: Value): void {
    const turns = this.sends.get(origin) ?? new Map<number, Map<number, Value>>();
    const sent = turns.get(sequence) ?? new Map<number, Value>();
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

  #keepLetter(message: Value, mark: DeadMark): void {
    const letters = this.letters.get(mark.origin) ?? new Map<number, LiveLetter<Value>>();
    this.letters.set(mark.origin, letters.set(mark.sequence, { message, mark }));
  }

  #dropLetter(origin: number, sequence: number): void {
    const letters = this.letters.size === 0 ? undefined : this.letters.get(origin);
    this.#end(letters?.get(sequence)?.message);
    if (letters?.delete(sequence) === true && letters.size === 0) this.letters.delete(origin);
  }

  #takeMessage(origin: number, sequence: number): Value | undefined {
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
    this.#end(events?.get(sequence));
    if (events?.delete(sequence) === true && events.size === 0) this.events.delete(origin);
  }
}
