/** Refuses a `store` that looks as if it kept the named agents, but does not. */
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { hasKinds } from "./remote-kinds.ts";

/** Throws InvalidOptionError if the options have kinds and a `store`, and do not say where the agents are kept. */
export function checkAgentLocation(options: MeshOptions): void {
  const { store, nodes } = options;
  const agents = typeof store === "object" ? store?.agents : undefined;
  if (agents !== undefined && (agents !== "local" || nodes !== undefined))
    throw new InvalidOptionError("store.agents", agents, '"local", and only without nodes');
  if (store === undefined || (nodes ?? agents) !== undefined || !hasKinds(options)) return;
  const expected =
    "{} and a dataDir, to keep the named agents in the database (start --join store). " +
    'To keep only the conflict log there, set store: { url, agents: "local" } (start --store-agents local)';
  throw new InvalidOptionError("nodes", nodes, expected);
}
