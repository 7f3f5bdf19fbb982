import type { KnownTree } from "../dashboard/tree-names.ts";

/** The size of a mesh, for completing addresses and worker names. */
export interface Size {
  readonly sectors: number;
  readonly clustersPerSector: number;
  readonly agentsPerCluster: number;
  readonly workers: number;
  /** Absent if it has no tree. It has the members as of the last {@link MeshConnection.updateMembers}. */
  readonly tree?: KnownTree | undefined;
  /** The names of its kinds; absent if it has none. */
  readonly kinds?: readonly string[];
  /** Those of the kinds whose agents are devices or services; absent if it has none. */
  readonly remoteKinds?: readonly string[];
  /** The names of its services, as `kind:key`; absent if it has none. */
  readonly services?: readonly string[];
}

/** The input and output of a command, in the process of its user. Await each call before the next. */
export interface CommandStreams {
  write(text: string): Promise<void>;
  /** The next chunk; undefined at the end. */
  read(): Promise<Uint8Array | undefined>;
}

/** The final result of a command that has returned before its work has ended. */
export interface LaterResult {
  /** Names the work for the user. */
  readonly title: string;
  readonly data: Promise<unknown>;
}

/** A connection to a mesh. */
export interface MeshConnection {
  readonly size: Size;
  /** Process id of the mesh. */
  readonly pid: number;
  /** Aborts, with an error as its reason, when the mesh cannot be reached any more. */
  readonly gone: AbortSignal;
  /**
   * Runs a command and returns its data as plain JSON. `onProgress` receives progress messages. Commands confirmed
   * together share an `order` and are undone together. With `onLater`, a command may return before a long wait.
   */
  call(
    command: string,
    args: Record<string, unknown>,
    signal?: AbortSignal,
    onProgress?: (progress: string) => void,
    order?: string,
    streams?: CommandStreams,
    onLater?: (later: LaterResult) => void,
  ): Promise<unknown>;
  /** Runs a command now and every `everyMs`, until it fails or the returned function is called. */
  watch(
    command: string,
    args: Record<string, unknown>,
    everyMs: number,
    onData: (data: unknown) => void,
    onFailure: (error: unknown) => void,
  ): () => void;
  /** Brings the members in `size.tree` up to date, and resolves with whether any has changed. Only changes are sent. */
  updateMembers(): Promise<boolean>;
  close(): void;
}
