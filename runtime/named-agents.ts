/** Main's side of named agents. Loaded only by a mesh with `kinds`. */
import { join } from "node:path";
import { NamedClient, type NamedMain } from "../named/client.ts";
import { MemoryStore } from "../named/memory-store.ts";
import type { AgentStore } from "../named/store.ts";
import { serveStore } from "../named/store-rpc.ts";
import { SqliteStore } from "../named/stores/sqlite-store.ts";
import { JOURNAL_FOLDER } from "../persistence/journal/journal-files.ts";
import type { Settings } from "./config/options.ts";
import type { MainModule } from "./modules/behavior-modules.ts";

/** It is in the journal's directory: neither is complete without the other, and `fresh` sets both aside in one rename. */
const SQLITE_FILE = "agents.sqlite";

/** The store of a mesh, and what the mesh needs to use it. */
export interface NamedParts {
  readonly store: AgentStore;
  /** The mesh's modules, of which the named rows' one now serves the store to the workers. */
  readonly modules: readonly MainModule[];
  client(main: NamedMain): NamedClient;
}

/** Opens the store. Call it with the data directory locked. The named rows' module is the last of `modules`. */
export async function openNamed(
  settings: Settings,
  modules: readonly MainModule[],
): Promise<NamedParts> {
  const store = await openStore(settings);
  const own = modules[modules.length - 1];
  const attend = () => ({ call: (request: unknown) => serveStore(store, request) });
  return {
    store,
    modules: modules.with(-1, { ...own, module: { attend } }),
    client: (main) => new NamedClient({ main, table: own.shared, store }),
  };
}

async function openStore({ dataDir }: Settings): Promise<AgentStore> {
  if (dataDir === undefined) return new MemoryStore();
  return SqliteStore.open(join(dataDir, JOURNAL_FOLDER, SQLITE_FILE));
}
