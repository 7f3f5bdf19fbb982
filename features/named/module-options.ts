/**
 * The options and memory size of the built-in module that runs named agents. Main imports this without loading the
 * workers' code.
 */
import { nameTableBytes } from "../../actors/thread/name-table.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import type { ModelPlan } from "./llm/thread-model.ts";
import { withConnectionTableBytes } from "./remote/connection-table.ts";
import type { RemoteKindSettings } from "./remote/protocol.ts";

/** The module's options. */
export interface NamedModuleOptions {
  /** The URL of the kinds' module. */
  readonly kinds: string | undefined;
  readonly remoteKinds: readonly RemoteKindSettings[];
  readonly llm: ModelPlan | undefined;
  /** For the `configure` of the kinds' module. */
  readonly agentOptions?: unknown;
}

/** The code of the language model, which only a mesh with `llm` loads. */
export type ModelCode = typeof import("./llm/thread-model.ts");

/** The behavior of named rows on main, which runs no agents. */
export const MAIN_BEHAVIOR: Behavior = { init: () => undefined, receive: () => undefined };

/**
 * The module's shared memory, bytes: the name table, with remote kinds the connection table, and with a model its
 * budgets. Throws InvalidOptionError for a bad option of the model.
 */
export function namedBytes(
  { remoteKinds, llm }: NamedModuleOptions,
  topology: Topology,
  threads: number,
  model: ModelCode | undefined,
): number {
  const tables =
    remoteKinds.length === 0
      ? nameTableBytes(topology)
      : withConnectionTableBytes(topology, threads);
  if (llm === undefined || model === undefined) return tables;
  model.checkModel(llm);
  return model.withModelBytes(tables, llm, topology);
}
