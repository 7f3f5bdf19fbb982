import { PayloadCodec } from "../../../mailbox/values/payload.ts";
import { changedRows, isFullSector, type SectorRows } from "./gateway/remote-rows.ts";
import type { LeaseHolder } from "./leases/lease-records.ts";
import type { NodeParts } from "./node-parts.ts";

/** Interval between updates for an unchanged sector, ms. */
const UNCHANGED_MS = 10_000;
/**
 * Interval between updates that carry all rows of a sector, ms. They refresh the latency to this node, which the
 * receiver adds to each row only when the row arrives.
 */
const FULL_MS = 60_000;
/** Size limit for a batch of sector updates, so that it does not delay other traffic, bytes. */
const MESSAGE_BYTES = 65_536;

/** The last accepted update for a remote sector. */
interface Received extends Pick<LeaseHolder, "incarnation" | "epoch"> {
  readonly number: number;
}

type SectorUpdate = readonly [epoch: number, sector: number, number: number, rows: SectorRows];
type RowsMessage = readonly [incarnation: string, sectors: readonly SectorUpdate[]];

/** Dependencies of {@link RegistryGossip}. */
export interface RegistryGossipPorts extends NodeParts<"name" | "bus" | "endpoint" | "leases"> {
  /** Estimated one-way latency to a node, ms. */
  readonly latencyTo: (host: LeaseHolder) => number;
}

/**
 * Gossips the registry rows of this node's agents, and receives those of other nodes. An update carries only the
 * changed rows. Updates are numbered per sector, and a node that misses one requests a full update.
 */
export class RegistryGossip {
  readonly #ports: RegistryGossipPorts;
  readonly #codec = PayloadCodec.raw();
  /** The last published rows of each local sector. */
  readonly #published = new Map<number, { rows: SectorRows; atMs: number; fullMs: number }>();
  readonly #received = new Map<number, Received>();
  /** By sector: the number of the last update published. */
  readonly #numbers = new Map<number, number>();

  constructor(ports: RegistryGossipPorts) {
    this.#ports = ports;
  }

  listen(): void {
    const { bus } = this.#ports;
    bus.subscribe("rows.*", (bytes) => this.#onRows(bytes));
    bus.subscribe("missed.*", (_, subject) => this.repeat(Number(subject.split(".")[1]) - 1));
  }

  /** Makes the sector's next update a full one. */
  repeat(sector: number): void {
    this.#published.delete(sector);
  }

  repeatAll(): void {
    this.#published.clear();
  }

  /** Called about twice a second. */
  broadcast(nowMs: number): void {
    const { endpoint, leases } = this.#ports;
    let updates: SectorUpdate[] = [];
    let bytes = 0;
    for (let sector = 0; sector < endpoint.topology.sectors; sector++) {
      if (!leases.holds(sector) || !endpoint.isHere(sector)) continue;
      const update = this.#updateOf(sector, nowMs);
      if (update === undefined) continue;
      if (updates.length > 0 && bytes + update[3].length > MESSAGE_BYTES) {
        this.#publish(updates);
        updates = [];
        bytes = 0;
      }
      updates.push(update);
      bytes += update[3].length;
    }
    if (updates.length > 0) this.#publish(updates);
  }

  #publish(updates: readonly SectorUpdate[]): void {
    const { bus, leases, name } = this.#ports;
    const message: RowsMessage = [leases.incarnation, updates];
    bus.publish(`rows.${name}`, this.#codec.encodeBytes(message));
  }

  /** The next update for a sector; undefined if none is due. */
  #updateOf(sector: number, nowMs: number): SectorUpdate | undefined {
    const { endpoint, leases } = this.#ports;
    const now = endpoint.rowsOf(sector);
    const published = this.#published.get(sector);
    const isFull = published === undefined || nowMs - published.fullMs >= FULL_MS;
    const rows = isFull ? now : changedRows(published.rows, now);
    if (rows.length === 0 && published !== undefined && nowMs - published.atMs < UNCHANGED_MS)
      return undefined;
    const number = (this.#numbers.get(sector) ?? 0) + 1;
    this.#numbers.set(sector, number);
    const fullMs = isFull ? nowMs : published.fullMs;
    this.#published.set(sector, { rows: now, atMs: nowMs, fullMs });
    return [leases.epochOf(sector), sector, number, rows];
  }

  #onRows(bytes: Uint8Array): void {
    const [incarnation, updates] = this.#codec.decodeBytes(bytes) as RowsMessage;
    for (const update of updates) this.#take(incarnation, update);
  }

  #take(incarnation: string, [epoch, sector, number, rows]: SectorUpdate): void {
    const { endpoint, leases, bus, latencyTo } = this.#ports;
    // A node with a different topology does not belong to this mesh.
    if (sector >= endpoint.topology.sectors) return;
    const host = leases.hostOf(sector);
    if (host === undefined || host.incarnation !== incarnation || host.epoch !== epoch) return;
    const last = this.#received.get(sector);
    const follows =
      last?.incarnation === incarnation && last.epoch === epoch && last.number === number - 1;
    const isEnough = follows || isFullSector(endpoint.topology, rows);
    if (!isEnough || !endpoint.adoptRows(sector, rows, latencyTo(host))) {
      bus.publish(`missed.${sector + 1}`, new Uint8Array(0));
      return;
    }
    this.#received.set(sector, { incarnation, epoch, number });
    // The holder asks for this too, but not if it had no link to this node yet.
    if (last?.epoch !== epoch) endpoint.watches.renewHere([sector]);
  }
}
