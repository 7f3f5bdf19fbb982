import { SeenRecords } from "../../features/network/nodes/jetstream/seen-records.ts";
import type {
  LeaseRecord,
  LeaseWrite,
  LeaseWritten,
  NodeRecord,
} from "../../features/network/nodes/leases/lease-records.ts";
import type {
  Join,
  LogEntry,
  NodeBus,
  RecordListener,
} from "../../features/network/nodes/transport/node-bus.ts";
import type { SeededRandom } from "../../testing/simulator/random.ts";
import type { VirtualTime } from "../../testing/simulator/virtual-time.ts";
import { LineMeter, type Words } from "./line-traffic.ts";

/** Range of the one-way delay between a node and the server, ms. */
const WAY_FROM_MS = 0.1;
const WAY_TO_MS = 2;
const MAX_BYTES = 1024 * 1024;

interface Stored {
  readonly value: NodeRecord | LeaseRecord;
  readonly revision: number;
  readonly writtenMs: number;
}

/**
 * The simulated server that connects the nodes. It relays messages in arrival order, and stores records, parcels and
 * logs until a fault erases them. Each node has a connection to it, which can be cut.
 */
export class NodeServer {
  readonly time: VirtualTime;
  readonly chance: SeededRandom;
  readonly lines: Set<NodeLine> = new Set();
  readonly records: Map<string, Stored> = new Map();
  readonly parcels: Map<string, Uint8Array> = new Map();
  readonly logs: Map<string, LogEntry[]> = new Map();
  revision = 0;
  /** The kind of shared store that the nodes take it for. */
  sharedStore: NodeBus["sharedStore"] = "jetstream";
  /** The time at which its current storage was created. */
  madeMs: number;

  constructor(time: VirtualTime, chance: SeededRandom) {
    this.time = time;
    this.chance = chance;
    this.madeMs = time.currentMs;
  }

  /** Connects a node. `inside` runs incoming events in the node's event loop while the node is alive. */
  line(inside: (act: () => void) => void): NodeLine {
    const line = new NodeLine(this, inside);
    this.lines.add(line);
    return line;
  }

  /** Erases all stored data, and notifies the connected nodes. */
  forget(): void {
    this.records.clear();
    this.parcels.clear();
    this.logs.clear();
    this.revision = 0;
    this.madeMs = this.time.currentMs;
    for (const line of this.lines) if (line.connected) line.compare();
  }

  /** Syncs the server's disk. Returns a function that simulates a later power cut, which restarts it with this data. */
  sync(): () => void {
    const { revision, madeMs } = this;
    const maps: Map<string, unknown>[] = [this.records, this.parcels, this.logs];
    const synced = maps.map((map) => [...map]);
    return () => {
      if (madeMs !== this.madeMs) return;
      const lines = [...this.lines].filter(({ connected }) => connected);
      for (const line of lines) line.cut();
      for (const [i, map] of maps.entries()) {
        map.clear();
        for (const [key, value] of synced[i]) map.set(key, value);
      }
      this.revision = revision;
      for (const line of lines) line.reconnect();
    };
  }

  write({ key, value, revision }: LeaseWrite): LeaseWritten {
    if ((this.records.get(key)?.revision ?? 0) !== revision) return { ok: false, why: "conflict" };
    const stored = { value, revision: ++this.revision, writtenMs: this.time.currentMs };
    this.records.set(key, stored);
    for (const line of this.lines) line.tell(key, stored);
    return { ok: true, revision: stored.revision };
  }

  append(log: string, bytes: Uint8Array, after: number | undefined): LeaseWritten {
    const entries = this.logs.get(log) ?? [];
    const last = entries.at(-1)?.number ?? 0;
    if (after !== undefined && after !== last) return { ok: false, why: "conflict" };
    const number = ++this.revision;
    this.logs.set(log, [...entries, { number, writtenMs: this.time.currentMs, bytes }]);
    return { ok: true, revision: number };
  }
}

/** One node's connection to the server. */
export class NodeLine implements NodeBus {
  get sharedStore(): NodeBus["sharedStore"] {
    return this.#server.sharedStore;
  }
  get isStoreUp(): boolean {
    return this.connected && !this.#lacksStore;
  }
  #lacksStore = false;
  connected = true;
  readonly maxBytes: number = MAX_BYTES;
  /** Traffic from the node to the server, and from the server to the node. */
  readonly said: LineMeter = new LineMeter();
  readonly heard: LineMeter = new LineMeter();
  readonly #server: NodeServer;
  readonly #inside: (act: () => void) => void;
  readonly #subscriptions: [pattern: RegExp, hear: (bytes: Uint8Array, subject: string) => void][] =
    [];
  readonly #seen = new SeenRecords();
  #listener: RecordListener | undefined;
  /** The arrival time of the last message in each direction, which keeps delivery in order. */
  #outMs = 0;
  #inMs = 0;
  /** The creation time of the server storage that the node knows. */
  #madeMs = Number.NaN;
  /** The number of disconnections. Each loses the messages in transit. */
  #cuts = 0;

  constructor(server: NodeServer, inside: (act: () => void) => void) {
    this.#server = server;
    this.#inside = inside;
  }

  cut(): void {
    this.connected = false;
    this.#cuts++;
    this.#inside(() => this.#listener?.onConnection(false));
  }

  /** The node loses the records and logs, and still exchanges messages. Returns a function that ends that. */
  loseStore(): () => void {
    this.#lacksStore = true;
    this.#inside(() => this.#listener?.onConnection(false));
    return () => {
      this.#lacksStore = false;
      if (this.connected) this.reconnect();
    };
  }

  reconnect(): void {
    this.connected = true;
    const isSameBucket = this.#madeMs === this.#server.madeMs;
    this.compare();
    const versions = [...this.#server.records].map(([key, stored]) => ({ key, ...stored }));
    let before = this.#seen.snapshot();
    // A paused node reconnects only when it resumes, after it has read what its old connection had received.
    this.#inside(() => {
      before = this.#seen.snapshot();
    });
    this.#in(() => {
      const hasLost = isSameBucket && this.#seen.compare(before, versions);
      if (hasLost) this.#listener?.onServerDataLoss(this.#madeMs);
    });
    // Changes made while disconnected are delivered first.
    for (const [key, stored] of this.#server.records) this.tell(key, stored);
    this.#in(() => this.#listener?.onConnection(true));
  }

  /** Notifies the node if the server's storage has been recreated. */
  compare(): void {
    const { madeMs } = this.#server;
    if (this.#madeMs === madeMs) return;
    this.#in(() => {
      this.#madeMs = madeMs;
      this.#seen.clear();
      this.#listener?.onServerDataLoss(madeMs);
    });
  }

  tell(key: string, { value, revision, writtenMs }: Stored): void {
    if (this.#lacksStore) return;
    this.#in(() => {
      this.heard.count("records", lengthOf(value));
      this.#seen.note(key, revision, writtenMs);
      if (this.#seen.isStale({ key, revision, writtenMs }))
        this.#listener?.onForeign(key, revision);
      else this.#listener?.onEntry(key, value, revision);
    });
  }

  publish(subject: string, said: Uint8Array, join?: Join): void {
    const bytes = join === undefined ? said : Buffer.from(join([said]));
    this.#out(() => {
      this.said.count(aboutOf(subject), bytes.length);
      for (const line of this.#server.lines) if (line !== this) line.#hear(subject, bytes);
    });
  }

  #hear(subject: string, bytes: Uint8Array): void {
    for (const [pattern, hear] of this.#subscriptions)
      if (pattern.test(subject))
        this.#in(() => {
          this.heard.count(aboutOf(subject), bytes.length);
          hear(bytes, subject);
        });
  }

  subscribe(subject: string, listener: (bytes: Uint8Array, subject: string) => void): void {
    const pattern = subject.replaceAll(".", "\\.").replaceAll("*", "[^.]+");
    this.#subscriptions.push([new RegExp(`^${pattern}$`), listener]);
  }

  write(write: LeaseWrite): Promise<LeaseWritten> {
    const unknown = { ok: false, why: "unknown" } as const;
    const madeMs = this.#madeMs;
    // A write in transit is lost when the server loses its data.
    const isLost = (): boolean => madeMs !== this.#server.madeMs;
    return this.#ask(() => {
      this.said.count("records", lengthOf(write.value));
      return isLost() ? unknown : this.#server.write(write);
    }, unknown);
  }

  async watch(listener: RecordListener): Promise<void> {
    this.#listener = listener;
    await this.#ask(() => {
      this.compare();
      for (const [key, stored] of this.#server.records) this.tell(key, stored);
    }, undefined);
  }

  keep(name: string, bytes: Uint8Array): Promise<boolean> {
    return this.#ask(() => this.#server.parcels.set(name, bytes) !== undefined, false);
  }

  kept(name: string): Promise<Uint8Array | undefined> {
    return this.#ask(() => this.#server.parcels.get(name), undefined);
  }

  append(log: string, bytes: Uint8Array, after: number | undefined): Promise<LeaseWritten> {
    return this.#ask(() => this.#server.append(log, bytes, after), { ok: false, why: "unknown" });
  }

  last(log: string): Promise<LogEntry | undefined> {
    return this.#read(log, (entries) => entries.at(-1));
  }

  entries(log: string, from = 1): Promise<readonly LogEntry[]> {
    return this.#read(log, (entries) => entries.filter(({ number }) => number >= from));
  }

  async #read<T>(log: string, pick: (entries: readonly LogEntry[]) => T): Promise<T> {
    const entries = await this.#ask(() => this.#server.logs.get(log) ?? [], undefined);
    if (entries === undefined) throw new Error(`log ${log} is unavailable: no server answers`);
    return pick(entries);
  }

  async forget(log: string, before: number): Promise<void> {
    await this.#ask(() => {
      const kept = this.#server.logs.get(log)?.filter(({ number }) => number >= before) ?? [];
      this.#server.logs.set(log, kept);
    }, undefined);
  }

  async close(): Promise<void> {
    this.connected = false;
    this.#cuts++;
    this.#server.lines.delete(this);
  }

  /** Sends a request to the server. Resolves to `otherwise` when the request or the reply is lost. */
  #ask<T>(answer: () => T, otherwise: T): Promise<T> {
    return new Promise((resolve) => {
      const isLost = (): void => this.#inside(() => resolve(otherwise));
      if (!this.isStoreUp) {
        isLost();
        return;
      }
      this.#out(() => {
        const answered = answer();
        this.#in(() => resolve(answered), isLost);
      }, isLost);
    });
  }

  #out(act: () => void, isLost?: () => void): void {
    this.#outMs = this.#carry(this.#outMs, act, isLost);
  }

  #in(act: () => void, isLost?: () => void): void {
    this.#inMs = this.#carry(this.#inMs, () => this.#inside(act), isLost);
  }

  #carry(afterMs: number, act: () => void, isLost?: () => void): number {
    const { time, chance } = this.#server;
    const cuts = this.#cuts;
    const atMs = Math.max(afterMs, time.currentMs + chance.between(WAY_FROM_MS, WAY_TO_MS));
    time.at(atMs, () => {
      if (this.connected && cuts === this.#cuts) act();
      else isLost?.();
    });
    return atMs;
  }
}

/** A subject's kind of traffic, from its first token. */
function aboutOf(subject: string): Words {
  return subject.startsWith("link.") ? "link" : "rows";
}

/** A record's size in transit, as JSON. */
function lengthOf(value: object): number {
  return JSON.stringify(value).length;
}
