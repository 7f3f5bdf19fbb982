/** Lists the active agents of a kind, one sector at a time. */

import type { ListNamedRequest } from "../../../actors/thread/control-requests.ts";
import type { NameTable } from "../../../actors/thread/name-table.ts";
import type { Clock } from "../../../base/api/actor/ports.ts";
import { keyOfName } from "../../../base/api/named/name.ts";
import { getOrCreate } from "../../../base/coordination/primitives/bounded-map.ts";
import { namedRowsOf, type Topology } from "../../../base/coordination/topology/topology.ts";
import type { Activation } from "../activation.ts";
import { fittingNames } from "../calls/name-batches.ts";
import type { NamedThread } from "../thread.ts";
import { type SectorAgents, withoutAgents } from "./roster.ts";

/** The agents of one kind in one sector, in the form in which a worker sends them to main. */
export interface Listing {
  readonly agents: readonly (readonly [row: number, name: string])[];
  /** A time at which every listed agent had its listed row, ms on the mesh clock of the node that runs the sector. */
  readonly listedMs: number;
  /** The row at which the next page begins. Set only if the agents did not all fit into this reply. */
  readonly next?: number;
}

/** A sector's agents of one kind, and {@link Listing.listedMs}. */
export interface Listed {
  readonly agents: SectorAgents;
  readonly listedMs: number;
}

/** Lists the active agents of one kind in a sector. `kind` is the kind's index in the module's list of kinds. */
export type KindLister = (sector: number, kind: number) => Listed;

/** A cache of a sector's rows for named agents. The arrays are indexed by the row's offset from the first such row. */
interface KnownSector {
  readonly versions: Int32Array;
  readonly keys: (string | undefined)[];
  readonly byKind: Map<number, SectorAgents>;
}

/**
 * Reads local sectors from shared memory, so it works on any thread and while a sector's worker hangs. A key is
 * decoded once for as long as its agent keeps the row, and a sector that has not changed is not listed again.
 */
export function kindLister(table: NameTable, topology: Topology, clock: Clock): KindLister {
  const sectors = new Map<number, KnownSector>();

  function keyAt(row: number): string | undefined {
    const name = table.nameOf(row);
    return name === undefined ? undefined : keyOfName(name);
  }

  return function list(sector: number, kind: number): Listed {
    const { from, to } = namedRowsOf(topology, sector);
    const { versions, keys, byKind } = getOrCreate(sectors, sector, () => ({
      versions: new Int32Array(to - from),
      keys: new Array(to - from),
      byKind: new Map(),
    }));
    const checkedMs = clock.nowMs();
    table.readVersions(sector, versions, (place) => {
      keys[place] = undefined;
      if (byKind.size > 0) byKind.clear();
    });
    const unchanged = byKind.get(kind);
    if (unchanged !== undefined) return { agents: unchanged, listedMs: checkedMs };
    const seen = { rows: [] as number[], keys: [] as string[] };
    for (let row = from; row < to; row++) {
      if (table.kindOf(row) !== kind) continue;
      const key = keys[row - from] ?? keyAt(row);
      if (key === undefined) continue;
      keys[row - from] = key;
      seen.rows.push(row);
      seen.keys.push(key);
    }
    const listedMs = clock.nowMs();
    // Drop rows that went to another agent during the scan: the agent that was seen may have left before `listedMs`.
    const agents = withoutAgents(seen, (row) => table.versionOf(row) !== versions[row - from]);
    byKind.set(kind, agents);
    return { agents, listedMs };
  };
}

/** The part of a listing from the row `from` on that fits in a reply. */
export function pageOf(whole: Listing, from: number, maxBytes: number): Listing {
  const agents = whole.agents.filter(([row]) => row >= from);
  const names = agents.map(([, name]) => name);
  const count = fittingNames(names, maxBytes);
  if (count === agents.length) return { ...whole, agents };
  return { ...whole, agents: agents.slice(0, count), next: agents[count][0] };
}

/**
 * Answers `list-named` requests on a worker. A request can take a lease, which keeps the kind's agents loaded for a
 * time.
 */
export class KindLeases {
  readonly #thread: NamedThread;
  readonly #list: KindLister;
  readonly #leases = new Map<string, { readonly kind: number; readonly untilMs: number }>();

  constructor(thread: NamedThread, table: NameTable) {
    this.#thread = thread;
    this.#list = kindLister(table, thread.view.topology, thread.ports.clock);
  }

  /** Whether a lease keeps the agent loaded. */
  has({ kind }: Activation): boolean {
    for (const [id, lease] of this.#leases) {
      if (lease.untilMs <= this.#thread.context.nowMs) this.#leases.delete(id);
      else if (lease.kind === kind?.index) return true;
    }
    return false;
  }

  /** One page of a sector's listing. `kind` is the index of the request's kind on this node. */
  list({ sector, from, lease, kind: name }: ListNamedRequest, kind: number): Listing {
    const { ports, plan } = this.#thread;
    if (lease?.ms === 0) {
      this.#leases.delete(lease.id);
      return { agents: [], listedMs: 0 };
    }
    if (lease !== undefined)
      this.#leases.set(lease.id, { kind, untilMs: ports.clock.nowMs() + lease.ms });
    const { agents, listedMs } = this.#list(sector, kind);
    const named = agents.rows.map((row, i) => [row, `${name}:${agents.keys[i]}`] as const);
    return pageOf({ agents: named, listedMs }, from, plan.maxPayloadBytes);
  }
}
