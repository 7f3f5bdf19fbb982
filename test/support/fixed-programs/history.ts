// What happened while a program ran, in order. It is kept outside the mesh, so no crash loses any of it.
import type { Message, Program } from "./program.ts";

/** `seq` is an entry's place in the history. A period lasts from one rest of the mesh to the next. */
interface Stamp {
  seq: number;
  atMs: number;
  period: number;
}

/**
 * A `key` identifies a message as its program means it. A redelivered turn sends the same keys again, except where
 * the manual lets it repeat a send: there each attempt has new keys.
 */
export interface Send extends Stamp {
  type: "send";
  key: string;
  message: Message;
  /** An agent, a child, or the app of one process. */
  from: string;
  /** Undefined if the app has sent it. */
  turn?: Turn;
  /** Made by a turn after its last `await`, so it must take effect together with that turn. */
  isAtomic?: boolean;
  status?: string;
  /** When the app's receipt said `accepted`. */
  acceptedMs?: number;
}

/** One call of `receive`, or the continuation of a `later`. */
export interface Turn extends Stamp {
  type: "turn";
  key: string;
  message: Message;
  /** If a durable tell was sent repeatedly, its latest send. */
  send: Send;
  agent: string;
  /** The process that ran it. */
  host: string;
  /** Differs for each state that `init` or `restore` has returned. */
  life: number;
  part: "whole" | "before stash" | "before later" | "continuation";
  originId?: string;
  change?: Change;
  end?: End;
}

export interface End extends Stamp {
  type: "end";
  turn: Turn;
  /** `interrupted`: its incarnation had ended. */
  how: "returned" | "threw" | "interrupted";
}

/** A stored state is a list of the `seq` of its changes. */
export interface Change extends Stamp {
  type: "change";
  turn: Turn;
}

/** An event or an answer that has reached the app, and the changes that it shows. */
export interface Output extends Stamp {
  type: "event" | "answer";
  turn: Turn;
  shows: number[];
}

export interface Watch extends Stamp {
  type: "watch";
  turn: Turn;
  watched: string;
  /** Whether the watcher's incarnation was still alive at the next rest. */
  hasLasted?: boolean;
}

/** A call of one of the troubled listeners. It has no `end` if its process has died first. */
export interface ListenerCall extends Stamp {
  type: "call";
  listener: "webhook" | "late";
  agent: string;
  turn: Turn;
  host: string;
  redelivered?: true;
  end?: CallEnd;
}

export interface CallEnd extends Stamp {
  type: "call-end";
  call: ListenerCall;
  outcome: "succeeded" | "failed" | "refused";
}

export type Entry =
  | ListenerCall
  | CallEnd
  | Send
  | Turn
  | End
  | Change
  | Output
  | Watch
  | (Stamp & { type: "emit"; turn: Turn })
  | (Stamp & { type: "terminated"; agent: string; watched: string })
  | (Stamp & { type: "letter"; key: string; reason: string })
  | (Stamp & { type: "fault"; kind: string; agent: string; host: string })
  /** At a rest: the loops of a poller, or the children that a parent's start hooks have left running. */
  | (Stamp & { type: "loops" | "children"; agent: string; count: number })
  | (Stamp & { type: "rest"; isReached: boolean });

export class History {
  readonly program: Program;
  readonly entries: Entry[] = [];
  /** By stored agent: its changes when the program has ended. */
  readonly states = new Map<string, Change[]>();
  /** The turns whose change before an `await` is in a final state. */
  readonly begun: Turn[] = [];
  /** The keys of the dead letters that are listed when the program has ended. */
  readonly storedLetters = new Set<string>();
  /** The same for events, by their turns. */
  readonly eventLetters = new Set<number>();
  /** The app waits for the mesh to come to rest. */
  isResting = false;
  /** The time of the latest entry, or the end of a sleep if that is later. */
  busyUntilMs = 0;
  period = 0;
  nowMs = (): number => 0;
  onEntry = (): void => {};
  readonly #byType = new Map<string, Entry[]>();
  readonly #byKey = new Map<string, Entry[]>();

  constructor(program: Program) {
    this.program = program;
  }

  note<Type extends Entry["type"]>(type: Type, fields: object): Entry & { type: Type } {
    const stamp = { seq: this.entries.length, atMs: this.nowMs(), period: this.period };
    const entry = { type, ...stamp, ...fields };
    this.entries.push(entry);
    append(this.#byType, type, entry);
    if (entry.key !== undefined) append(this.#byKey, `${type} ${entry.key}`, entry);
    this.busyUntilMs = Math.max(this.busyUntilMs, entry.atMs);
    this.onEntry();
    return entry;
  }

  /** The entries of one type; with `key`, only those of that message. */
  all<Type extends Entry["type"]>(type: Type, key?: string): (Entry & { type: Type })[] {
    return (key === undefined ? this.#byType.get(type) : this.#byKey.get(`${type} ${key}`)) ?? [];
  }

  /** Whether the turn's change is in its agent's final state. */
  stands({ agent, change }: Turn): boolean {
    return this.states.get(agent)?.includes(change) === true;
  }

  /** The faults in the period of `entry`; with `kinds`, only those. */
  faultsAround({ period }: Entry, kinds?: readonly string[]): Entry[] {
    return this.all("fault").filter(
      (fault) => fault.period === period && (kinds?.includes(fault.kind) ?? true),
    );
  }
}

function append<Key, Value>(lists: Map<Key, Value[]>, key: Key, value: Value): void {
  if (!lists.has(key)) lists.set(key, []);
  lists.get(key).push(value);
}
