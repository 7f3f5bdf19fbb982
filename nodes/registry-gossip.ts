import { PayloadCodec } from "../mailbox/payload.ts";
import type { NodeEndpoint } from "./gateway/node-endpoint.ts";
import { changedRows, isWholeSector, type SectorRows } from "./gateway/remote-rows.ts";
import type { PostHost } from "./leases/lease-records.ts";
import type { SectorLeases } from "./leases/sector-leases.ts";
import type { NodeBus } from "./transport/node-bus.ts";

/** Interval between updates for an unchanged sector, ms. */
const UNCHANGED_MS = 10_000;
/** Interval between full updates of a sector, ms. The receiver adds the latency to its node when rows arrive. */
const WHOLE_MS = 60_000;
/** Size limit for a batch of sector updates, so that it does not delay other traffic, bytes. */
const MESSAGE_BYTES = 65_536;

/** The last published rows of a local sector. */
interface Told {
  readonly rows: SectorRows;
  readonly atMs: number;
  readonly wholeMs: number;
}

/** The last accepted update for a remote sector. */
interface Heard extends Pick<PostHost, "incarnation" | "epoch"> {
  readonly number: number;
}

type SectorWord = readonly [epoch: number, sector: number, number: number, rows: SectorRows];
type RowsWord = readonly [incarnation: string, sectors: readonly SectorWord[]];

/** Dependencies of {@link RegistryGossip}. */
export interface ToldRowsPorts {
  readonly name: string;
  readonly bus: NodeBus;
  readonly side: NodeEndpoint;
  readonly leases: SectorLeases;
  /** Estimated one-way latency to a node, ms. */
  readonly latencyTo: (host: PostHost) => number;
}

/**
 * Gossips the registry rows of this node's agents, and receives those of other nodes. An update carries only the
 * changed rows. Updates are numbered per sector, and a node that misses one requests a full update.
 */
export class RegistryGossip {
  readonly #ports: ToldRowsPorts;
  readonly #codec = new PayloadCodec();
  readonly #told = new Map<number, Told>();
  readonly #heard = new Map<number, Heard>();
  /** By sector: the number of the last update published. */
  readonly #numbers = new Map<number, number>();

  constructor(ports: ToldRowsPorts) {
    this.#ports = ports;
  }

  listen(): void {
    const { bus } = this.#ports;
    bus.subscribe("rows.*", (bytes) => this.#onRows(bytes));
    bus.subscribe("missed.*", (_, subject) => this.repeat(Number(subject.split(".")[1]) - 1));
  }

  /** Makes the sector's next update a full one. */
  repeat(sector: number): void {
    this.#told.delete(sector);
  }

  repeatAll(): void {
    this.#told.clear();
  }

  /** Called about twice a second. */
  tell(nowMs: number): void {
    const { side, leases } = this.#ports;
    let words: SectorWord[] = [];
    let bytes = 0;
    for (let sector = 0; sector < side.topology.sectors; sector++) {
      if (!leases.holds(sector) || !side.isHere(sector)) continue;
      const word = this.#wordOf(sector, nowMs);
      if (word === undefined) continue;
      if (words.length > 0 && bytes + word[3].length > MESSAGE_BYTES) {
        this.#publish(words);
        words = [];
        bytes = 0;
      }
      words.push(word);
      bytes += word[3].length;
    }
    if (words.length > 0) this.#publish(words);
  }

  #publish(words: readonly SectorWord[]): void {
    const { bus, leases, name } = this.#ports;
    const length = this.#codec.encode([leases.incarnation, words] satisfies RowsWord);
    bus.publish(`rows.${name}`, this.#codec.bytes.slice(0, length));
  }

  /** The next update for a sector; undefined if none is due. */
  #wordOf(sector: number, nowMs: number): SectorWord | undefined {
    const { side, leases } = this.#ports;
    const now = side.rowsOf(sector);
    const told = this.#told.get(sector);
    const isWhole = told === undefined || nowMs - told.wholeMs >= WHOLE_MS;
    const rows = isWhole ? now : changedRows(told.rows, now);
    if (rows.length === 0 && told !== undefined && nowMs - told.atMs < UNCHANGED_MS)
      return undefined;
    const number = (this.#numbers.get(sector) ?? 0) + 1;
    this.#numbers.set(sector, number);
    const wholeMs = isWhole ? nowMs : told.wholeMs;
    this.#told.set(sector, { rows: now, atMs: nowMs, wholeMs });
    return [leases.epochOf(sector), sector, number, rows];
  }

  #onRows(bytes: Uint8Array): void {
    const [incarnation, words] = this.#codec.decodeBytes(bytes) as RowsWord;
    for (const word of words) this.#take(incarnation, word);
  }

  #take(incarnation: string, [epoch, sector, number, rows]: SectorWord): void {
    const { side, leases, bus, latencyTo } = this.#ports;
    // A node with a different topology does not belong to this mesh.
    if (sector >= side.topology.sectors) return;
    const host = leases.hostOf(sector);
    if (host === undefined || host.incarnation !== incarnation || host.epoch !== epoch) return;
    const last = this.#heard.get(sector);
    const follows =
      last?.incarnation === incarnation && last.epoch === epoch && last.number === number - 1;
    const isEnough = follows || isWholeSector(side.topology, rows);
    if (isEnough && side.adoptRows(sector, rows, latencyTo(host)))
      this.#heard.set(sector, { incarnation, epoch, number });
    else bus.publish(`missed.${sector + 1}`, new Uint8Array(0));
  }
}
