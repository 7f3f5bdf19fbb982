import type { NameTable } from "../actors/thread/name-table.ts";
import type { Catalog } from "./catalog.ts";
import type { Directory } from "./directory.ts";
import type { MainRequest } from "./main-requests.ts";
import type { StateCodec } from "./state/state-codec.ts";
import type { StoreAccess } from "./stores/store.ts";
import type { NamedThread } from "./thread.ts";

/** What all components of named agents on one worker share. */
export interface WorkerParts {
  readonly thread: NamedThread;
  readonly codec: StateCodec;
  readonly store: StoreAccess;
  readonly catalog: Catalog;
  readonly table: NameTable;
  readonly directory: Directory;
  /** See `NamedHostOptions.callMain`. */
  readonly callMain: (request: MainRequest) => Promise<unknown>;
}
