// What happened while a program for members ran.
import { EntryLog, type Stamp } from "../fixed-programs/entry-log.ts";
import {
  clusterOf,
  type Init,
  type MemberProgram,
  type Message,
  ownNameOf,
  type Step,
} from "./program.ts";

/** An agent as it sees itself. */
export interface Identity {
  /** The `seq` of the `add` whose arguments it has, which no two members share. A clerk has its name instead. */
  owner: number | string;
  ref: number;
  name: string;
  /** The numeric address, which passes to the next owner. */
  place: string;
}

/** A call of `add` or `remove`. */
export interface Call extends Stamp {
  type: "call";
  verb: "add" | "remove";
  /** The name that `remove` was given, or the full one that `add` gives. */
  name: string;
  host: string;
  init?: Init;
  /** The app has counted a vacant place for it. */
  mustFit?: boolean;
  /** `added`, the result of `remove`, or the error's code. */
  end?: Stamp & { outcome: boolean | string };
}

/** A call of `init` or `restore`. */
export interface Start extends Stamp, Identity {
  type: "start";
  host: string;
  /** The owner of the snapshot; undefined for `init`. */
  restores?: Identity["owner"];
  /** For a sensor: the ref of its site's hub. */
  hub?: number;
}

/** Its `seq` is its `key` and its payload, so each attempt of a turn sends new messages. */
export interface Send extends Stamp {
  type: "send";
  key: string;
  message: Message;
  /** The ref of the agent that it is for. */
  meant: number;
  /** Undefined if the app has sent it. */
  by?: Turn | Start;
  /** Made after the last `await` of a turn. */
  isAtomic?: boolean;
  status?: string;
  accepted?: Stamp;
}

export interface Cascade extends Stamp {
  type: "cascade";
  key: string;
  act: Step[];
  aheadMs?: number;
}

export interface Turn extends Stamp, Identity {
  type: "turn";
  key: string;
  cause: Send | Cascade;
  isAct?: boolean;
  /** The owner of the state that it was given. */
  stateOf: Identity["owner"];
  sender?: number;
  /** `interrupted`: its incarnation had ended. */
  end?: Stamp & { how: "returned" | "threw" | "interrupted" };
}

export interface Watch extends Stamp {
  type: "watch";
  by: Turn | Start;
  watched: number;
  isAlive(): boolean;
  /** Whether the watcher's incarnation was still alive at the next rest. */
  hasLasted?: boolean;
}

/** An agent at a rest, with the turns that have changed its state. `owner` is undefined if it has not answered. */
export interface Present extends Identity {
  turns: Turn[];
}

export interface Rest extends Stamp {
  type: "rest";
  isReached: boolean;
  agents: Present[];
}

export type Entry =
  | Call
  | Start
  | Send
  | Cascade
  | Turn
  | Watch
  | Rest
  | (Stamp & { type: "settled"; call: Call; outcome: boolean | string })
  | (Stamp & { type: "end"; turn: Turn; how: string })
  | (Stamp & { type: "answer"; key: string; turn: Turn })
  | (Stamp & Identity & { type: "terminated"; watched: number })
  /** The message of a periodic timer that `setBy` has started. Only those of another owner are noted. */
  | (Stamp & Identity & { type: "tick"; setBy: Identity["owner"] })
  | (Stamp & { type: "letter"; key: string; reason: string; target: string })
  /** `letters` are the keys of the dead letters that were listed. */
  | (Stamp & { type: "replay"; letters: string[] })
  | (Stamp & { type: "fault"; kind: string; agent: string; host: string });

export class MemberHistory extends EntryLog<Entry> {
  readonly program: MemberProgram;

  constructor(program: MemberProgram) {
    super();
    this.program = program;
  }

  /** The first start of each agent, in order. */
  get firstStarts(): Start[] {
    return [...Map.groupBy(this.all("start"), ({ ref }) => ref).values()].map(([first]) => first);
  }

  /** The first start of the agent with this ref; undefined if it has never started. */
  startOf(ref: number): Start | undefined {
    return this.all("start").find((start) => start.ref === ref);
  }

  /** The first start of the member that followed this one in its place. */
  successorOf(ref: number): Start | undefined {
    const own = this.startOf(ref);
    const isNext = (start) => start.seq > own.seq && start.place === own.place && start.ref !== ref;
    return own && this.all("start").find(isNext);
  }

  /** The calls that can have removed the agent, or its site. */
  removalsOf({ name, owner }: Identity): Call[] {
    const names = [name, ownNameOf(name), clusterOf(name)];
    return this.all("call").filter(
      ({ verb, name, end }) =>
        verb === "remove" && names.includes(name) && end?.outcome !== false && !(end?.seq < owner),
    );
  }

  /** The agent at the rest that has followed `entry`; undefined if it had left. */
  presentAfter({ period }: Stamp, ref: number): Present | undefined {
    return this.all("rest")[period]?.agents.find((agent) => agent.ref === ref);
  }
}
