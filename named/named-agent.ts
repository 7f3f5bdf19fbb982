/** The built-in agent module of named rows. It loads the user's kinds, so the journal never sees their file name. */

import { nameTableBytes } from "../actors/thread/name-table.ts";
import type { Behavior } from "../api/actor/behavior.ts";
import type { AgentHost } from "../api/mesh/agent-api.ts";
import type { Topology } from "../coordination/topology/topology.ts";
import { importUserModule } from "../platform/modules/user-module.ts";
import { NamedHost } from "./host.ts";
import {
  checkModel,
  type ModelPlan,
  type ModelPorts,
  openThreadModel,
  withModelBytes,
} from "./llm/thread-model.ts";
import { withConnectionTableBytes } from "./remote/connection-table.ts";
import type { RemoteKindSettings } from "./remote/protocol.ts";
import { remoteStore } from "./stores/store-rpc.ts";
import type { StateInspector } from "./turns/action-outcomes.ts";

/** The module's options. */
export interface NamedModuleOptions {
  /** The URL of the kinds' module. */
  readonly kinds: string | undefined;
  readonly remoteKinds: readonly RemoteKindSettings[];
  readonly llm: ModelPlan | undefined;
}

let imported: object | undefined;

/** The name table, with remote kinds the connection table, and with a model its budgets. */
export function sharedBytes(options: unknown, topology: Topology, threads: number): number {
  const { remoteKinds, llm } = options as NamedModuleOptions;
  const tables =
    remoteKinds.length === 0
      ? nameTableBytes(topology)
      : withConnectionTableBytes(topology, threads);
  return withModelBytes(tables, llm, topology);
}

/** Imports the kinds; only workers do. */
export async function configure(options: unknown): Promise<void> {
  // Seen by `createMesh`, whichever copy of the package the module imports.
  Reflect.set(globalThis, Symbol.for("mesh-30k.worker"), true);
  const { kinds } = options as NamedModuleOptions;
  if (kinds !== undefined) imported = await importUserModule(kinds, "kinds");
}

/** The behavior of the imported kinds. */
export function createAgent(options: unknown, host: AgentHost): Behavior {
  return namedBehavior(imported, host, options as NamedModuleOptions);
}

/** The behavior of named rows on one thread. On main, which runs no agents, it only has its settings. */
export function namedBehavior(
  kinds: object | undefined,
  host: AgentHost & ModelPorts,
  { remoteKinds, llm }: Partial<NamedModuleOptions> = {},
  inspectState?: StateInspector,
): Behavior {
  if (host.thread === 0) {
    if (llm !== undefined) checkModel(llm);
    return { init: () => undefined, receive: () => undefined };
  }
  const model = llm && openThreadModel(llm, host);
  const callMain = (request: unknown): Promise<unknown> => host.call(request);
  const store = remoteStore(callMain);
  const table = host.shared;
  return new NamedHost({ kinds, remoteKinds, model, store, table, callMain, inspectState })
    .behavior;
}
