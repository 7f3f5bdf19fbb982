import type { Where } from "./queries.ts";

/** Options of `mesh.named.export` and `mesh.named.destroy`. */
export interface SelectionOptions {
  /** Only the agents of a kind whose index fields match, as in `find`. */
  readonly where?: Where | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** How many agents, and rows of their tables, were exported or imported. */
export interface TransferCounts {
  readonly agents: number;
  readonly rows: number;
}

/** How far an export has come. */
export interface ExportProgress extends TransferCounts {
  /** Number of exported agents that have open or failed runs. Those runs are not exported. */
  readonly withRuns: number;
  /** The damaged agents that were left out, if any. Without `onProgress`, each is a process warning. */
  readonly damaged?: readonly string[];
}

/** Options of `mesh.named.export`. */
export interface ExportOptions extends SelectionOptions {
  /** Called after each page of agents, including the last. */
  readonly onProgress?: ((progress: ExportProgress) => void) | undefined;
}

/** Options of `mesh.named.destroy`. */
export interface DestroyOptions extends SelectionOptions {
  /** Only counts the agents. */
  readonly dryRun?: boolean | undefined;
  /** Called after each page of agents, with their number so far. */
  readonly onProgress?: ((agents: number) => void) | undefined;
  /** Called when undelivered calls or quarantined data of the selection have been erased, with their number so far. */
  readonly onErased?: ((items: number) => void) | undefined;
}

/**
 * What an import reads: the path or URL of a file, a stream of its text, or any other iterable of whole lines. An item
 * may also be an object instead of a line of JSON. Its values, such as dates and maps, then need no special encoding.
 */
export type ImportSource =
  string | URL | Iterable<string | object> | AsyncIterable<string | Uint8Array | object>;

/** Options of `mesh.named.import`. */
export interface ImportOptions {
  /**
   * Replaces the state, table rows and schedule of agents that already exist, unless an agent has changed since the
   * `revision` in its line.
   */
  readonly replace?: boolean | undefined;
  /** With `replace`: also replaces agents that have changed since the `revision` in their line. */
  readonly force?: boolean | undefined;
  /** Imports the agents as this kind. They must all be of one kind. */
  readonly as?: string | undefined;
  /** Only checks the source. */
  readonly dryRun?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Called after each page of agents, with their number so far in this phase. */
  readonly onProgress?:
    | ((progress: { readonly phase: "checking" | "writing"; readonly agents: number }) => void)
    | undefined;
}

/** The result of an import. */
export interface ImportResult extends TransferCounts {
  /** Number of imported agents that already existed and were replaced. */
  readonly replaced: number;
}

/**
 * Copies named agents out of a mesh and into it, and erases them. `selection` is `kind` or `kind:key`. Unlike in the
 * console, `*` is an ordinary key.
 */
export interface AgentTransfer {
  /**
   * Exports the selected agents, by default all, as lines of JSON that end in a newline. Each agent is exported as of
   * one commit, no earlier than the start of the iteration. Rejects with MESH_UNKNOWN_KIND, MESH_NOT_FOUND,
   * MESH_STATE_UNREADABLE, MESH_STOPPED or the store's error, and with MESH_AGENT_DAMAGED if `kind:key` is damaged.
   */
  export(selection?: string, options?: ExportOptions): AsyncIterable<string>;
  /**
   * Checks the whole source, and then commits each agent. Rejects with MESH_IMPORT, which names the line, and says how
   * many agents were written. A stop or an abort while it writes is such an error too, with the reason as its `cause`.
   * During the check they reject with MESH_STOPPED or the signal's reason, and nothing was written.
   */
  import(source: ImportSource, options?: ImportOptions): Promise<ImportResult>;
  /**
   * Deletes the selected agents and their dead letters, also of a kind that is no longer exported, and resolves to their
   * number. If some cannot be deleted, or tested against `where`, it deletes the others, and rejects with a
   * `DestroyError` that names them. Also rejects with MESH_UNKNOWN_KIND or MESH_NOT_FOUND.
   */
  destroy(selection: string, options?: DestroyOptions): Promise<number>;
  /**
   * Rewrites this node's journal and SQLite file, so that no deleted or overwritten data remains in them. Calls
   * continue meanwhile. Rejects with MESH_STORE_FULL or MESH_JOURNAL_DISK if the disk is full.
   */
  compact(): Promise<void>;
}
