/** Lists the active agents of a kind, one sector at a time. */
import type { Clock } from "../api/actor/ports.ts";
import { namedRowsOf, type Topology } from "../coordination/topology.ts";
import type { ListNamedRequest } from "../thread/control-requests.ts";
import type { NameTable } from "../thread/name-table.ts";
import type { Activation } from "./activation.ts";
import type { NamedThread } from "./thread.ts";

/** Upper bound of the bytes that a reply needs besides its names, for the whole and for each agent. */
const REPLY_BYTES = 64;
const ENTRY_BYTES = 12;

/** The agents of one kind in one sector. */
export interface Listing {
  readonly agents: readonly (readonly [row: number, name: string])[];
  /** A time at which they all had these rows, ms of their own node's clock. */
  readonly listedMs: number;
  /** The row to continue from, if a reply could not hold them all. */
  readonly next?: number;
}

/** Reads a local sector from shared memory, so it works on any thread and while the sector's worker hangs. */
export function listSector(
  table: NameTable,
  topology: Topology,
  clock: Clock,
  sector: number,
  kind: number,
): Listing {
  const { from, to } = namedRowsOf(topology, sector);
  const seen: [number, string][] = [];
  for (let row = from; row < to; row++) {
    const name = table.kindOf(row) === kind ? table.nameOf(row) : undefined;
    if (name !== undefined) seen.push([row, name]);
  }
  const listedMs = clock.nowMs();
  // Read again: a row that has changed hands meanwhile may have done so before that time.
  const agents = seen.filter(
    ([row, name]) => table.nameOf(row) === name && table.kindOf(row) === kind,
  );
  return { agents, listedMs };
}

/** The part of a listing from the row `from` on that fits in a reply. */
export function pageOf(whole: Listing, from: number, maxBytes: number): Listing {
  const agents = whole.agents.filter(([row]) => row >= from);
  const count = fittingNames(
    agents.map(([, name]) => name),
    maxBytes,
  );
  if (count === agents.length) return { ...whole, agents };
  return { ...whole, agents: agents.slice(0, count), next: agents[count][0] };
}

/** How many of the first names fit in one request or reply; at least one, if there are any. */
export function fittingNames(names: readonly string[], maxBytes: number): number {
  let bytes = REPLY_BYTES;
  for (const [i, name] of names.entries()) {
    bytes += ENTRY_BYTES + Buffer.byteLength(name);
    if (bytes > maxBytes && i > 0) return i;
  }
  return names.length;
}

/** A worker's answers to `list-named` requests, and the leases by which they keep a kind's agents loaded. */
export class KindLeases {
  readonly #thread: NamedThread;
  readonly #table: NameTable;
  readonly #leases = new Map<string, { readonly kind: number; readonly untilMs: number }>();

  constructor(thread: NamedThread, table: NameTable) {
    this.#thread = thread;
    this.#table = table;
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
  list({ sector, from, lease }: ListNamedRequest, kind: number): Listing {
    const { view, ports, plan } = this.#thread;
    if (lease?.ms === 0) {
      this.#leases.delete(lease.id);
      return { agents: [], listedMs: 0 };
    }
    if (lease !== undefined)
      this.#leases.set(lease.id, { kind, untilMs: ports.clock.nowMs() + lease.ms });
    const whole = listSector(this.#table, view.topology, ports.clock, sector, kind);
    return pageOf(whole, from, plan.maxPayloadBytes);
  }
}
