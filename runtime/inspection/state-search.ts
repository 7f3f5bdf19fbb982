/** `find` on a worker: tests the live states of a role, one short slice for each request. */

import type { AgentCell } from "../../actors/cell/cell.ts";
import type { CellTable } from "../../actors/cell/cell-table.ts";
import type { Checkpoints } from "../../actors/cell/checkpoints.ts";
import type { BehaviorCatalog } from "../../actors/lifecycle/resource-snapshots.ts";
import type { SectorArrivals } from "../../actors/lifecycle/sector-arrivals.ts";
import { addressIn } from "../../actors/thread/addresses.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { SearchReply, SearchRequest } from "../../actors/thread/control-requests.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import type { RoleMatch } from "../../base/api/mesh/role-queries.ts";
import { STOPPED, VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import { rowsInUse } from "../../base/coordination/registry/registry.ts";
import { sectorOf } from "../../base/coordination/topology/topology.ts";
import {
  identityOf,
  type PlacedTree,
  roleAt,
  roleNamesOf,
} from "../../base/coordination/topology/tree.ts";
import { meets } from "../../features/named/queries/conditions.ts";
import type { Fields } from "../../features/named/queries/fields.ts";
import { CONTROL_STATE, ThreadState } from "../../mailbox/layout.ts";
import { ABSENT, fieldAt, topFieldsOf } from "./state-fields.ts";

/** A slice ends after this time, ms. No turn of its worker runs meanwhile. */
const SLICE_MS = 1;
/** States that are read between two readings of the clock. */
const STATES_A_READING = 16;

/** The collaborators of {@link searchStates}. */
export interface SearchParts {
  readonly thread: ThreadContext;
  readonly cells: CellTable;
  readonly checkpoints: Checkpoints;
  readonly lifecycle: { readonly arrivals: SectorArrivals };
  readonly resourceSnapshots: { readonly catalog: BehaviorCatalog };
}

/** Answers one request. Throws what a proxy or an `inspect` method in a state throws. */
export function searchStates(parts: SearchParts, request: SearchRequest): SearchReply {
  const { ports, plan } = parts.thread;
  const roles = rolesOf(parts);
  if (!roles.includes(request.role)) return { matches: [], present: [], roles };
  if (!hasAllStates(parts, request)) return { matches: [], present: [], isUnsettled: true };
  const paths = request.fields.map((field) => field.split("."));
  const present = new Set<string>();
  const matches: RoleMatch[] = [];
  const untilMs = ports.clock.nowMs() + SLICE_MS;
  let example: string[] | undefined;
  let [states, bytes] = [0, 0];
  for (const row of rowsOfRole(parts, request)) {
    const isOverdue = ++states % STATES_A_READING === 0 && ports.clock.nowMs() > untilMs;
    if (isOverdue || bytes > plan.maxPayloadBytes / 2)
      return { matches, present: [...present], example, next: row };
    const state = stateOf(parts, row);
    if (state !== undefined) example ??= Object.keys(topFieldsOf(state));
    const used: Fields = {};
    for (const [nth, field] of request.fields.entries()) {
      const value = fieldAt(state, paths[nth]);
      if (value === undefined) continue;
      if (value !== ABSENT) present.add(field);
      used[field] = value === ABSENT ? null : value;
    }
    if (!meets(used, request.conditions)) continue;
    const match = matchOf(parts, row, Object.assign(topFieldsOf(state), used));
    matches.push(match);
    bytes += sizeOf(match);
  }
  return { matches, present: [...present], example };
}

/** False if agents lack their states only because this worker stops, or their sector moves. They would pass for ones that do not match. */
function hasAllStates(
  { thread: { view }, lifecycle }: SearchParts,
  { sectors }: SearchRequest,
): boolean {
  if (Atomics.load(view.control, CONTROL_STATE) === ThreadState.STOPPING) return false;
  for (let sector = sectors.from; sector < sectors.to; sector++) {
    const first = sector * view.topology.agentsPerSector;
    const isArriving = lifecycle.arrivals.whenDelivered(first) !== undefined;
    if (isArriving || view.placement[first] !== view.thread) return false;
  }
  return true;
}

/** The roles of the tree, and the exports that children can run. */
function rolesOf({ thread, resourceSnapshots }: SearchParts): string[] {
  const exported = Array.from(resourceSnapshots.catalog.origins.values(), ({ name }) => name);
  const all = [...roleNamesOf(thread.view.topology.tree?.layout ?? []), ...exported];
  return [...new Set(all)].filter((name) => name !== "default");
}

/** The role's agents in the request's sectors, and then their children, from the request's row on. */
function* rowsOfRole(
  { thread, cells, resourceSnapshots: { catalog } }: SearchParts,
  { role, sectors, from }: SearchRequest,
): Iterable<number> {
  const { topology, registry, routes } = thread.view;
  const end = sectors.to * topology.agentsPerSector;
  for (let row = Math.max(from, sectors.from * topology.agentsPerSector); row < end; row++)
    if (roleAt(topology.tree, row)?.name === role && registry.state[row] !== VACANT_SLOT) yield row;
  const behaviors = behaviorsNamed(catalog, role);
  for (
    let row = Math.max(from, topology.spawnBase), last = rowsInUse(registry);
    row < last;
    row++
  ) {
    const cell = cells.cellOf(row);
    if (cell === undefined || !behaviors.has(cell.origin) || registry.state[row] === STOPPED)
      continue;
    const sector = sectorOf(topology, routes.homeOf(row));
    if (sector >= sectors.from && sector < sectors.to) yield row;
  }
}

/** What the modules export under a name, also in the versions before a reload. */
function behaviorsNamed({ origins, behaviors }: BehaviorCatalog, name: string): Set<Behavior> {
  const found = new Set<Behavior>();
  for (const [behavior, origin] of origins) if (origin.name === name) found.add(behavior);
  // `origins` has only the first name of a behavior that is exported twice.
  for (const [key, behavior] of behaviors) if (key.endsWith(` ${name}`)) found.add(behavior);
  return found;
}

/** The state of an agent that is down may be that of a failed turn, so its snapshot stands for it. Undefined without either. */
function stateOf({ cells, checkpoints }: SearchParts, row: number): unknown {
  const cell = cells.cellOf(row);
  if (cell?.alive === true) return cell.state;
  return checkpoints.has(row) ? checkpoints.snapshotOf(row) : undefined;
}

function matchOf({ thread: { view }, cells }: SearchParts, row: number, fields: Fields): RoleMatch {
  const { tree, spawnBase } = view.topology;
  const address = addressIn(view, row);
  const match: RoleMatch =
    row < spawnBase
      ? { address, key: identityOf(tree as PlacedTree, row).key, fields }
      : {
          address,
          key: (cells.cellOf(row) as AgentCell).name,
          childOf: addressIn(view, view.routes.homeOf(row)),
          fields,
        };
  return cells.isAlive(row) ? match : { ...match, isDown: true };
}

/** About a match's encoded size, bytes. */
function sizeOf({ address, key, childOf = "", fields }: RoleMatch): number {
  let bytes = address.length + key.length + childOf.length + 40;
  for (const name in fields) {
    const value = fields[name];
    bytes += name.length + (typeof value === "string" ? Buffer.byteLength(value) : 0) + 10;
  }
  return bytes;
}
