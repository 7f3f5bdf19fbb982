import type { LetterOwners } from "../../../actors/inspection/dead-letters.ts";
import type { KindOutline } from "../../../base/api/named/named-agents.ts";
import type { Where } from "../../../base/api/named/queries.ts";
import type { RunRecord } from "../runs/stored/records.ts";
import type { ScheduleEntry } from "../schedules/schedule-table.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { AgentStore } from "../stores/store.ts";

/** An agent's line of an import, after it has been read. */
export interface ImportedAgent {
  /** The number of its line, from 1. */
  readonly line: number;
  readonly name: string;
  readonly version: number;
  /** The revision that it was exported at. */
  readonly revision: number | undefined;
  /** The agent's state, encoded by a `StateCodec`. */
  readonly state: Uint8Array;
  /** The fields of `state()` that an action has deleted; undefined if the line does not say. */
  readonly deleted?: readonly string[] | undefined;
  /** The agent's scheduled calls, sorted by due time. */
  readonly calls: readonly ScheduleEntry[];
  /** The highest id that its schedule has given out. */
  readonly lastId: number;
}

/**
 * What an import does with an agent that already exists: "create" refuses it, "replace" overwrites it if it is
 * unchanged since the export, and "force" always overwrites it. "restore" overwrites it if it has only what a new agent
 * has, and works only in a running mesh.
 */
export type ImportMode = "create" | "replace" | "force" | "restore";

/** Why a line cannot be imported. */
export interface LineProblem {
  readonly line: number;
  readonly problem: string;
}

/** The first agent that cannot be imported; empty if all can. */
export type StatesCheck = LineProblem | { readonly line?: undefined };

/** A transfer's access to the agents, either of a running mesh or of the data directory of a stopped mesh. */
export interface TransferPorts {
  readonly store: AgentStore;
  readonly codec: StateCodec;
  /** Where temporary files go; undefined for the system's directory. */
  readonly directory: string | undefined;
  /** Only in a running mesh: aborts with MESH_STOPPED when the mesh begins to stop. */
  readonly stopping?: AbortSignal;
  kinds(): Promise<readonly KindOutline[]>;
  /** Resolves when the store has every commit so far. */
  settle(): Promise<void>;
  /** `onUnindexed` gets the name of each agent of the kind whose fields cannot be computed. */
  find(
    kind: string,
    where: Where,
    onUnindexed?: (name: string) => void,
  ): AsyncIterable<{ readonly key: string }>;
  /** Passes the agents' states to their kinds' `migrate` and `index`, and compares their fields with `state()`. */
  check(agents: readonly ImportedAgent[]): Promise<StatesCheck>;
  /**
   * Commits an agent with these pages of row writes, and resolves to whether the agent already existed. Rejects with
   * MESH_IMPORT if `mode` forbids replacing it.
   */
  write(agent: ImportedAgent, pages: Iterable<Uint8Array>, mode: ImportMode): Promise<boolean>;
  /** Resolves to whether the agent existed and was destroyed. One that no longer matches `where` is kept. */
  destroy(name: string, where?: object): Promise<boolean>;
  /** Deletes the dead letters of calls to these agents, with their large arguments, and their other copies. Resolves to their number. Only `destroy` needs it. */
  deleteLetters?(owners: LetterOwners): Promise<number>;
  /** Erases the copies that `restart` has made of agents that matched `where`, and resolves to their number. */
  eraseCopies?(kind: string, where: object): Promise<number>;
  /** Whether a kind is one of devices or services. Absent for a stopped data directory. */
  isRemote?(kind: string): boolean;
  /** Only in a running mesh: whether a run may end before a call that waits for it times out. */
  mayEndSoon?(run: RunRecord): boolean;
  /** Rewrites the journal without the entries that are no longer needed. */
  compactJournal(): Promise<void>;
}
