// What happened while a program of fixed agents ran.
import { EntryLog, type Stamp } from "./entry-log.ts";
import type { Message, Program } from "./program.ts";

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

export class History extends EntryLog<Entry> {
  readonly program: Program;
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

  constructor(program: Program) {
    super();
    this.program = program;
  }

  /** Whether the turn's change is in its agent's final state. */
  stands({ agent, change }: Turn): boolean {
    return this.states.get(agent)?.includes(change) === true;
  }
}
