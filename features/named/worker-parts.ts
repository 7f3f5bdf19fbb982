import type { WorkerArguments } from "./arguments/worker-arguments.ts";
import type { Directory } from "./directory.ts";
import type { DirectoryParts } from "./directory-parts.ts";
import type { MainRequest } from "./main-requests.ts";
import type { AgentProgress } from "./reads/progress.ts";
import type { StoreAccess } from "./stores/store.ts";
import type { RowSnapshots } from "./tables/row-snapshots.ts";

/** What the components of named agents on one worker may need. Each picks the members that it uses. */
export interface WorkerParts
  extends Pick<DirectoryParts, "thread" | "codec" | "catalog" | "table"> {
  readonly store: StoreAccess;
  readonly directory: Directory;
  readonly snapshots: RowSnapshots;
  /** Tells an agent's watches that its `ctx.local` may have changed. */
  readonly onLocal: (agent: string) => void;
  readonly largeArguments: WorkerArguments;
  readonly progress: AgentProgress;
  /** See `NamedHostOptions.callMain`. */
  readonly callMain: (request: MainRequest) => Promise<unknown>;
}
