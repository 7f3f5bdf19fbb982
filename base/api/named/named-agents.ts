import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";
import type { BrowsedPage, BrowseQuery } from "./browse.ts";
import type { ClientPort } from "./client-port.ts";
import type { CallOptions, NamedAccess, OneWayOptions } from "./handle.ts";
import type { Match } from "./queries.ts";
import type { Runs } from "./runs.ts";
import type { RunningStep } from "./steps.ts";
import type { AgentTransfer } from "./transfer.ts";

/** What a thread that does not load the kinds' module knows of an action. */
export interface ActionOutline {
  /** The action is a generator, so a call returns a stream. */
  readonly stream: boolean;
  /** The action has an `input` schema. */
  readonly validated: boolean;
  /** The action has `prepare` and `act`. */
  readonly prepares?: true;
  /** The action is a `read` action. */
  readonly reads?: true;
  /** The action has `interrupts`, so calling it cancels the agent's run. */
  readonly interrupts?: true;
  /** This is no action, but one of the kind's `signals`, which callers send in the same way. */
  readonly signal?: true;
}

/** A kind and its actions. */
export interface KindOutline {
  readonly name: string;
  readonly version: number;
  readonly actions: Readonly<Record<string, ActionOutline>>;
  /** If the kind has an `index`: the names of a new agent's index fields, as far as they are known without a key. */
  readonly index?: readonly string[];
  /** The names of the kind's tables, if it has any. */
  readonly tables?: readonly string[];
  /** For how long an unused agent stays active, ms. Absent if it stays without end, and for a remote kind. */
  readonly idleMs?: number;
  /** The kind has an `allow` rule. */
  readonly hasRule?: true;
  /** The kind has an `onUnload` hook. */
  readonly unloads?: true;
  /** The names of the kind's events, if it has any. */
  readonly events?: readonly string[];
  /** The default timeout of calls, ms, if it is longer than usual because actions may wait for a language model. */
  readonly timeoutMs?: number;
  /** The kind's agents are devices that join from outside. They accept any action, so `actions` is empty. */
  readonly remote?: true;
  /** Set for a remote kind whose members are HTTP services. */
  readonly http?: true;
  /** For a remote kind: its `impedanceClass` option. */
  readonly impedanceClass?: ImpedanceClass;
  /** For a remote kind: its `all` option. */
  readonly all?: boolean;
}

/** The agents of one kind. An agent that was loaded from the store is in both counts. */
export interface KindCounts {
  /** In memory on this node; of a remote kind, only those that are online. */
  readonly active: number;
  /** Only for a remote kind: the agents that are listed on this node, and offline. */
  readonly offline?: number;
  /** Agents in the store. A new agent is written there when it is unloaded, or by `flush`. */
  readonly stored: number;
}

/**
 * The calls of one action since this node started. No count ever falls. When a worker is replaced, the calls that it
 * handled since the last reading are not counted.
 */
export interface ActionActivity {
  readonly name: string;
  readonly calls: number;
  /** Calls that threw, timed out while they ran, or whose agent could not be loaded. */
  readonly errors: number;
  /** How many of the errors were refusals. Absent if none was. */
  readonly refusals?: number;
  /** Number of this action's runs that have ended as failed. Absent if none has. */
  readonly failedRuns?: number;
  /** The latest error. Present only while recent errors, not counting refusals, outnumber the other calls by five. */
  readonly failing?: { readonly agent: string; readonly error: string };
  /**
   * Mean and maximum duration of a sample of the calls, including what they await, ms. Absent until a sampled call has
   * ended.
   */
  readonly meanMs?: number;
  readonly maxMs?: number;
  /** The sampled durations as a histogram: `below[i]` is the number of calls that took up to `boundsMs[i]`. */
  readonly durations?: {
    readonly boundsMs: readonly number[];
    readonly below: readonly number[];
    readonly count: number;
    readonly sumMs: number;
  };
}

/** Agents whose calls have failed with MESH_STATE_UNREADABLE, as after a rollback past a migration. */
export interface UnreadableStates {
  /** Their names; at most 100 for each worker. */
  readonly agents: readonly string[];
  /** The error of the first. */
  readonly error: string;
}

/** What the agents of one kind are doing on this node. */
export interface KindActivity {
  readonly name: string;
  /** Calls in the mailboxes of its active agents. */
  readonly backlog: number;
  /** Subscriptions that listen on this node. */
  readonly subscribers: number;
  /** Watches that are open on this node. */
  readonly watches: number;
  /** The actions that have been called. */
  readonly actions: readonly ActionActivity[];
  /** Absent unless this node has failed to load an agent's stored state with the current code. */
  readonly unreadable?: UnreadableStates;
}

/** What `ranking` lists. */
export interface RankingQuery {
  /** `calls` lists this node's active agents, and `size` all agents. */
  readonly by: "calls" | "size";
  /** Default: all kinds. */
  readonly kind?: string | undefined;
  /** Maximum agents listed, up to 1,000. Default 20. */
  readonly limit?: number | undefined;
}

/** An agent of a ranking. */
export interface RankedAgent {
  readonly name: string;
  /** The agent's calls and errors since it was loaded. Both are absent unless it is active on this node. */
  readonly calls?: number;
  readonly errors?: number;
  /** The size of the agent's stored state, schedule and table rows. Only in a ranking by size. */
  readonly bytes?: number;
}

/** What the store has of a named agent. */
export interface StoredFacts {
  /** The `version` of the kind that wrote the stored state. */
  readonly version: number;
  /** Grows with every change. */
  readonly revision: number;
  readonly stateBytes: number;
  /** When its earliest scheduled call is due, ms since the epoch; absent if it has none. */
  readonly dueMs?: number;
}

/** What a named agent has besides its state. Each list has at most 10 items, and is absent if empty. */
export interface AgentDetails {
  readonly fields?: Match["fields"];
  /** For each table: the rows with the highest keys, as text. */
  readonly tables?: readonly {
    readonly name: string;
    readonly rows: readonly (readonly [key: string, value: string])[];
    readonly hasMore: boolean;
  }[];
  /** The earliest scheduled calls, with their arguments printed. `dueMs` is in ms since the epoch. */
  readonly schedule?: readonly {
    readonly id: number;
    readonly action: string;
    readonly dueMs: number;
    readonly args: string;
  }[];
  readonly steps?: readonly RunningStep[];
  /** The agent's `ctx.progress`, as text. */
  readonly progress?: string;
}

/** The part of an inspection that only named agents have. */
export interface NamedInspection extends AgentDetails {
  readonly kind: string;
  readonly key: string;
  /** False if the agent is only in the store. It then has no counters or measurements, and counts as offline. */
  readonly active: boolean;
  /** Present if the state was read from the store. */
  readonly stored?: StoredFacts;
}

/** One page of a kind's stored agents. */
export interface StoredQuery {
  /** The last name of the previous page. */
  readonly after?: string | undefined;
  /** Maximum names on the page. Default 100. */
  readonly limit?: number | undefined;
}

/** The named agents of a mesh, for tools that do not know the kinds' types. A name is `kind:key`. */
export interface NamedAgents extends NamedAccess, AgentTransfer {
  readonly kinds: readonly KindOutline[];
  /** For servers that call on behalf of clients, such as `attachMesh`. */
  readonly port: ClientPort;
  /** For operators: the workflows that have not ended, or have failed. */
  readonly runs: Runs;
  /** Calls an action as a handle does. Also rejects with MESH_UNKNOWN_KIND and MESH_UNKNOWN_ACTION. */
  call(
    name: string,
    action: string,
    args?: readonly unknown[],
    options?: CallOptions | OneWayOptions,
  ): Promise<unknown>;
  /**
   * The agent's current row in the registry, which can be used as an `ActorRef`; −1 if it is not active on this node.
   */
  rowOf(name: string): number;
  /** The name of the agent in a row; undefined if there is none. */
  nameOf(row: number): string | undefined;
  /** Names of a kind's stored agents, in the store's order. */
  stored(kind: string, query?: StoredQuery): Promise<readonly string[]>;
  /** Counts the agents by kind, including stored kinds that the module no longer exports. */
  counts(): Promise<Record<string, KindCounts>>;
  /**
   * The enrolled devices that are offline and not in memory, on any node: they have been away for longer than their
   * kind's `idleMs`, or have not joined since the start. Rejects with MESH_STORE or MESH_SECTOR_SILENT.
   */
  absentDevices(): Promise<readonly string[]>;
  /**
   * Up to 100 agents in which a call or query has met damage since the start, and that still have it. The command `check`
   * finds all damage. Rejects with MESH_STORE.
   */
  damaged(): Promise<readonly string[]>;
  /**
   * The activity of each kind, in the order of `kinds`. Never rejects: a worker that does not answer counts with its
   * previous figures.
   */
  activity(): Promise<KindActivity[]>;
  /**
   * The busiest or the largest agents. Sizes take a scan of the store, whose result is reused for 30 s. Rejects with
   * InvalidOptionError, MESH_UNKNOWN_KIND or the store's error.
   */
  ranking(query: RankingQuery): Promise<RankedAgent[]>;
  /**
   * One level of an agent's committed state, or a page of a table, printed. Rejects with MESH_NOT_FOUND,
   * MESH_UNKNOWN_KIND, MESH_SECTOR_SILENT or InvalidOptionError.
   */
  browse(name: string, query?: BrowseQuery): Promise<BrowsedPage>;
  /** Writes this node's active agents to the store. Durability does not need it: the journal has their changes. */
  flush(): Promise<void>;
}
