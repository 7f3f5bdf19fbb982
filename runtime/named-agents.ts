/** Main's side of named agents. Loaded only by a mesh with `kinds`. */
import { NamedClient, type NamedMain } from "../named/client.ts";
import { MemoryStore } from "../named/memory-store.ts";
import type { AgentStore } from "../named/store.ts";
import { serveStore } from "../named/store-rpc.ts";
import type { Settings } from "./config/options.ts";
import type { MainModule } from "./modules/behavior-modules.ts";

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

async function openStore(_settings: Settings): Promise<AgentStore> {
  return new MemoryStore();
}
