import type { Cut } from "../../base/api/mesh/cut.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import type { ActorResource } from "../../mailbox/actor-resource.ts";

type Entries = Pick<Cut, "snapshots" | "messages" | "belongings" | "deadLetters">;

/** The lowest `spawnCapacity` with which every row that these entries of a cut name exists. */
export function spawnRowsNeeded(entries: Entries, spawnBase: number): number {
  let last = spawnBase - 1;
  for (const { agent } of entries.snapshots) last = Math.max(last, agent);
  for (const list of [entries.messages, entries.deadLetters ?? []])
    for (const { target, sender } of list) last = Math.max(last, target, sender);
  for (const resource of entries.belongings) {
    if (resource.kind === "child") last = Math.max(last, resource.child, resource.parent);
    else if (resource.kind === "watch") last = Math.max(last, resource.watcher, resource.watched);
    else last = Math.max(last, resource.agent);
  }
  return last + 1 - spawnBase;
}

/** The agent on whose thread a belonging must be restored. */
export function ownerOf(resource: ActorResource): number {
  if (resource.kind === "child") return resource.parent;
  return resource.kind === "watch" ? resource.watcher : resource.agent;
}

/** The cut with enough rows for the children that it names. Added rows are unused. */
export function withChildRows(cut: Cut): Cut {
  const { spawnBase, spawnCapacity } = createTopology(cut.topology);
  const needed = spawnRowsNeeded(cut, spawnBase);
  if (needed <= spawnCapacity) return cut;
  const rows = spawnBase + needed;
  const columns = Object.entries(cut.registry.columns).map(([name, column]) => {
    const longer = new Uint8Array((column.length / cut.registry.rows) * rows);
    longer.set(column);
    return [name, longer];
  });
  return {
    ...cut,
    topology: { ...cut.topology, spawnCapacity: needed },
    registry: { rows, columns: Object.fromEntries(columns) },
  };
}
