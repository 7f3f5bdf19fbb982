// A program for fixed agents: trees of messages, each of which says what its receiver does, and the faults among them.

/** The roles whose agents interpret messages. `test/agents/program-agents.ts` has their code. */
export const STORED_ROLES = ["stored", "durable", "parent", "storedCashier"];
export const PLAIN_ROLES = ["plain", "plainCashier"];
export const POLLER_ROLES = ["storedPoller", "plainPoller"];
/** A plain agent outside the cast, which stops itself while others watch it. */
export const MORTAL_ROLE = "mortal";
/** The target of a message for the child that its step spawns. */
export const CHILD = "child";
/** The faults that may undo turns which no answer or event has shown. */
export const LOSSES = ["crash", "kill", "pause", "partition"];

export type Step =
  | { do: "change" | "emit" | "stash" | "stop" }
  | { do: "sleep"; ms: number }
  | { do: "watch"; agent: string }
  /** An ask is always awaited. */
  | { do: "send"; message: Message; awaitsReceipt?: boolean }
  /** Spawns a child, watches it and tells it `message`. The receiver of `notice` watches the child too. */
  | { do: "spawn"; message: Message; notice?: Message };

export interface Message {
  id: number;
  to: string;
  via: "tell" | "ask" | "timer";
  priority: number;
  durable?: boolean;
  /** The `ttlMs` of a tell, the `timeoutMs` of an ask, or the delay of a timer. */
  limitMs?: number;
  /** A stored state or the journal records it as sent, so it is durable or marked. */
  isKept: boolean;
  /** The steps of a turn that then stashes the message. The other steps follow when it has been unstashed. */
  beforeStash?: Step[];
  /** The steps of a turn that then returns `later`. The other steps are its continuation. */
  beforeLater?: Step[];
  /** The steps up to and including the last `await`. */
  early: Step[];
  /** The steps after the last `await`. */
  last: Step[];
  ends: "return" | "throw" | "refuse";
}

/** What the app does next. A fault comes after `afterEntries` further entries of the history. */
export type Action =
  | { do: "send"; message: Message }
  | { do: "pass"; ms: number }
  | { do: "fault"; kind: string; agent: string; afterEntries: number }
  | { do: "rest" };

export interface Program {
  seed: number;
  clusters: number;
  workers: number;
  checkpointMs: number;
  hasSlowDisk: boolean;
  hasSmallMailboxes: boolean;
  hasNodes: boolean;
  /** Besides its plain listener, the app has some that fail, hang and come late. */
  hasTroubledListeners: boolean;
  /** The agents that get messages, and those that run a loop of tells. */
  cast: string[];
  pollers: string[];
  actions: Action[];
  messages: Map<number, Message>;
}

export const roleOf = (agent: string): string => agent.split("/")[1];
export const isStored = (agent: string): boolean => STORED_ROLES.includes(roleOf(agent));
export const changes = (steps: Step[]): boolean => steps.some((step) => step.do === "change");
