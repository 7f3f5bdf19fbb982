import type { Behavior } from "../api/actor/behavior.ts";
import type { Registry } from "../coordination/registry/registry.ts";
import { FLAG_ACTS } from "../coordination/registry/registry.ts";

/** Records in the registry whether an agent has an `act`, for backups that report for its thread or node. */
export function noteActs({ flags }: Registry, agent: number, { act }: Behavior): void {
  flags[agent] = act === undefined ? flags[agent] & ~FLAG_ACTS : flags[agent] | FLAG_ACTS;
}
