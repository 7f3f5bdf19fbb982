/** The built-in agent module of named rows. It loads the user's kinds, so the journal never sees their file name. */
import type { Behavior } from "../api/actor/behavior.ts";
import type { AgentHost } from "../api/mesh/agent-api.ts";
import type { Topology } from "../coordination/topology.ts";
import { importUserModule } from "../platform/user-module.ts";
import { nameTableBytes } from "../thread/name-table.ts";
import { NamedHost } from "./host.ts";
import { remoteStore } from "./store-rpc.ts";

/** The module's options. */
export interface NamedModuleOptions {
  /** The URL of the kinds' module. */
  readonly kinds: string;
}

let imported: object = {};

/** The name table. */
export function sharedBytes(_options: unknown, topology: Topology): number {
  return nameTableBytes(topology);
}

/** Imports the kinds; only workers do. */
export async function configure(options: unknown): Promise<void> {
  // Seen by `createMesh`, whichever copy of the package the module imports.
  Reflect.set(globalThis, Symbol.for("mesh-30k.worker"), true);
  imported = await importUserModule((options as NamedModuleOptions).kinds, "kinds");
}

/** The behavior of the imported kinds. */
export function createAgent(_options: unknown, host: AgentHost): Behavior {
  return namedBehavior(imported, host);
}

/** The behavior of named rows on one thread. On main, which runs no agents, it only has its settings. */
export function namedBehavior(kinds: object, host: AgentHost): Behavior {
  if (host.thread === 0) return { init: () => undefined, receive: () => undefined };
  const callMain = (request: unknown): Promise<unknown> => host.call(request);
  const store = remoteStore(callMain);
  return new NamedHost({ kinds, store, table: host.shared, callMain }).behavior;
}
