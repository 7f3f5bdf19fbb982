import { MeshError } from "../../../base/api/actor/errors.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import { firstAfter } from "../../../base/coordination/primitives/quantile.ts";
import { type Dump, DumpWriter, FIRST_ROWS } from "./dump.ts";
import { changedEntries, type IndexHit } from "./index-entries.ts";
import { type ByteString, blobOf, byteStringOf, type KeyRange } from "./ordered-keys.ts";
import { loadUpTo } from "./partial-loads.ts";
import { KEEP_ROWS, pageLength, readWrites, replacesRows } from "./row-writes.ts";
import { agentOfSwap, hasSameRecord, matchSwaps, pageOf } from "./rows.ts";
import { SortedMap } from "./sorted-map.ts";
import type { AgentSize, AgentStore, DueAgent, DueQuery, StoredAgent, Swap } from "./store.ts";

/** Default capacity, bytes. */
const MAX_BYTES = 1024 ** 3;
/** Estimated heap bytes of an agent, in addition to its record. */
const AGENT_BYTES = 400;
/** Estimated heap bytes of a row in addition to its data, and of index entries per character of an agent's fields. */
const ROW_BYTES = 100;
const INDEX_BYTES_PER_CHARACTER = 10;

/** Records up to this size are kept as strings, bytes, because a typed array costs about 400 bytes more. */
const SMALL_BYTES = 256;

/** A compact form for an agent with only a small record, such as a device's key. */
class SmallAgent implements StoredAgent {
  readonly name: string;
  readonly hash: number;
  readonly revision: number;
  readonly #text: string;

  constructor({ name, hash, revision }: StoredAgent, record: Uint8Array) {
    this.name = name;
    this.hash = hash;
    this.revision = revision;
    this.#text = Buffer.from(record).toString("latin1");
  }

  get record(): Uint8Array {
    return new Uint8Array(Buffer.from(this.#text, "latin1"));
  }

  get dueMs(): undefined {
    return undefined;
  }

  get profile(): undefined {
    return undefined;
  }
}

/** The in-memory store of a mesh without a data directory. It has only one writer, so it needs no fence. */
export class MemoryStore implements AgentStore {
  readonly #kinds = new Map<string, Map<string, StoredAgent>>();
  readonly #scheduled = new Map<string, StoredAgent>();
  /** The bodies of large records, by agent name and then revision. */
  readonly #bodies = new Map<string, Map<number, Uint8Array>>();
  /** The table rows of each agent, by agent name. */
  readonly #rows = new Map<string, SortedMap<ByteString>>();
  /** Maps each index entry to the name of its agent. */
  readonly #index = new SortedMap<string>();
  /** Cached sort orders, discarded when the agents change. */
  #dueOrder: StoredAgent[] | undefined;
  readonly #nameOrder = new Map<string, string[]>();
  readonly #maxBytes: number;
  #bytes = 0;

  /** Writes that would exceed `maxBytes` reject with MESH_STORE_FULL. */
  constructor(maxBytes: number = MAX_BYTES) {
    this.#maxBytes = maxBytes;
  }

  async load(
    names: readonly string[],
    maxBytes?: number,
  ): Promise<readonly (StoredAgent | undefined)[]> {
    return loadUpTo(names, maxBytes, (name) => {
      const agent = this.#get(name);
      if (!(agent instanceof SmallAgent)) return agent;
      // Return a plain object, because getters are lost in the copy to a worker.
      const { hash, revision, dueMs, record, profile } = agent;
      return { name, hash, revision, dueMs, record, profile };
    });
  }

  async save(agents: readonly StoredAgent[]): Promise<readonly string[]> {
    const newer = agents.filter(
      ({ name, revision }) => revision >= (this.#get(name)?.revision ?? 0),
    );
    this.#reserve(
      newer.reduce(
        (sum, each) => sum + bytesOf(each) - bytesOf(this.#get(each.name)) + this.#rowGrowth(each),
        0,
      ),
    );
    for (const agent of newer) this.#put(agent);
    return [];
  }

  async swap(swaps: readonly Swap[]): Promise<readonly boolean[]> {
    const found = swaps.map(({ name }) => this.#get(name));
    const matches = matchSwaps(swaps, found);
    await this.save(swaps.filter((_, i) => matches[i]).map(agentOfSwap));
    return matches;
  }

  async saveBody(name: string, _hash: number, revision: number, body: Uint8Array): Promise<void> {
    const bodies = this.#bodies.get(name) ?? new Map<number, Uint8Array>();
    this.#reserve(body.length - (bodies.get(revision)?.length ?? 0));
    this.#bodies.set(name, bodies.set(revision, new Uint8Array(body)));
  }

  async loadBody(name: string, revision: number): Promise<Uint8Array | undefined> {
    return this.#bodies.get(name)?.get(revision);
  }

  async rows(name: string, range: KeyRange): Promise<Uint8Array> {
    return this.#page(name, range);
  }

  #page(name: string, range: KeyRange): Uint8Array {
    const rows = this.#rows.get(name);
    if (rows === undefined) return KEEP_ROWS;
    const keys = rows.keysIn(range);
    const values = keys.map((key) => rows.get(key) as ByteString);
    keys.length = pageLength(values.map(({ length }) => length));
    return pageOf(keys.map((key, i) => [key, blobOf(values[i])]));
  }

  async reindex(agents: readonly StoredAgent[]): Promise<void> {
    await this.save(agents.filter((agent) => hasSameRecord(agent, this.#get(agent.name))));
  }

  async countIndex(range: KeyRange): Promise<number> {
    return this.#index.keysIn(range).length;
  }

  async scanIndex(range: KeyRange): Promise<readonly IndexHit[]> {
    return this.#index.keysIn(range).map((entry) => {
      const name = this.#index.get(entry) as string;
      return [entry, name, this.#get(name)?.fields as string];
    });
  }

  async due({ fromHash, toHash, after, limit }: DueQuery): Promise<readonly DueAgent[]> {
    this.#dueOrder ??= [...this.#scheduled.values()].sort(compareDue);
    const order = this.#dueOrder;
    const found: DueAgent[] = [];
    let at = after === undefined ? 0 : firstAfter(order, (each) => compareDue(each, after) > 0);
    for (; at < order.length && found.length < limit; at++) {
      const { name, hash, dueMs } = order[at];
      if (hash >= fromHash && hash < toHash) found.push({ name, dueMs: dueMs as number });
    }
    return found;
  }

  async names(kind: string, after: string | undefined, limit: number): Promise<readonly string[]> {
    const order = this.#nameOrder.get(kind) ?? [...(this.#kinds.get(kind)?.keys() ?? [])].sort();
    if (order.length > 0) this.#nameOrder.set(kind, order);
    const from = after === undefined ? 0 : firstAfter(order, (name) => name > after);
    return order.slice(from, from + limit);
  }

  async sizes(kind: string, after: string | undefined, limit: number): Promise<AgentSize[]> {
    return (await this.names(kind, after, limit)).map((name) => {
      let bytes = this.#get(name)?.record?.length ?? 0;
      for (const body of this.#bodies.get(name)?.values() ?? []) bytes += body.length;
      for (const [key, value] of this.#rows.get(name) ?? []) bytes += key.length + value.length;
      return { name, bytes };
    });
  }

  async counts(): Promise<Record<string, number>> {
    return Object.fromEntries([...this.#kinds].map(([kind, agents]) => [kind, agents.size]));
  }

  async dump(): Promise<Dump> {
    const writer = new DumpWriter();
    for (const agents of this.#kinds.values())
      for (const agent of agents.values()) {
        writer.addAgent(agent);
        let range = this.#rows.has(agent.name) ? FIRST_ROWS : undefined;
        while (range !== undefined) range = writer.addRows(this.#page(agent.name, range));
      }
    for (const [name, bodies] of this.#bodies)
      for (const [revision, body] of bodies) writer.addBody({ name, revision, body });
    return writer.flush() as Dump;
  }

  async close(): Promise<void> {}

  #get(name: string): StoredAgent | undefined {
    return this.#kinds.get(kindOfName(name))?.get(name);
  }

  /** The bytes that an agent's row writes add. */
  #rowGrowth({ name, record, rows: writes }: StoredAgent): number {
    let rows = this.#rows.get(name);
    let bytes = 0;
    if (record === undefined || replacesRows(writes)) {
      for (const [key, value] of rows ?? []) bytes -= bytesOfRow(key, value);
      rows = undefined;
    }
    if (writes === undefined) return bytes;
    for (const [key, value] of readWrites(writes))
      bytes += bytesOfRow(key, value) - bytesOfRow(key, rows?.get(key));
    return bytes;
  }

  #putContents({ name, record, rows: writes, fields }: StoredAgent): void {
    const { removed, added } = changedEntries(name, this.#get(name)?.fields, fields);
    for (const entry of removed) this.#index.delete(entry);
    for (const entry of added) this.#index.set(entry, name);
    if (record === undefined || replacesRows(writes)) this.#rows.delete(name);
    if (writes === undefined) return;
    const rows = this.#rows.get(name) ?? new SortedMap<ByteString>();
    for (const [key, value] of readWrites(writes)) {
      if (value === undefined) rows.delete(key);
      else rows.set(key, byteStringOf(value));
    }
    if (rows.size === 0) this.#rows.delete(name);
    else this.#rows.set(name, rows);
  }

  #put(given: StoredAgent): void {
    const { name, dueMs, profile } = given;
    this.#putContents(given);
    // Copy the bytes: they may be views that would keep a whole batch in memory.
    const record = given.record && new Uint8Array(given.record);
    const agent = {
      ...given,
      record,
      rows: undefined,
      profile: profile && new Uint8Array(profile),
    };
    const kind = kindOfName(name);
    const agents = this.#kinds.get(kind) ?? new Map<string, StoredAgent>();
    if (agents.has(name) === (record === undefined)) this.#nameOrder.delete(kind);
    if (record === undefined) agents.delete(name);
    else if (record.length > SMALL_BYTES || (dueMs ?? agent.profile ?? agent.fields) !== undefined)
      agents.set(name, agent);
    else agents.set(name, new SmallAgent(agent, record));
    if (agents.size === 0) this.#kinds.delete(kind);
    else this.#kinds.set(kind, agents);
    if (this.#scheduled.delete(name) || dueMs !== undefined) this.#dueOrder = undefined;
    if (record !== undefined && dueMs !== undefined) this.#scheduled.set(name, agent);
    this.#dropBodies(agent);
  }

  #dropBodies({ name, revision }: StoredAgent): void {
    const bodies = this.#bodies.get(name);
    for (const [older, body] of bodies ?? []) {
      if (older >= revision) continue;
      bodies?.delete(older);
      this.#bytes -= body.length;
    }
    if (bodies?.size === 0) this.#bodies.delete(name);
  }

  #reserve(bytes: number): void {
    if (bytes > 0 && this.#bytes + bytes > this.#maxBytes) {
      const text = `named agents exceed the in-memory store's limit of ${this.#maxBytes} bytes; give the mesh a dataDir`;
      throw new MeshError("MESH_STORE_FULL", text);
    }
    this.#bytes += bytes;
  }
}

function bytesOf(agent: StoredAgent | undefined): number {
  if (agent?.record === undefined) return 0;
  const indexBytes = (agent.fields?.length ?? 0) * INDEX_BYTES_PER_CHARACTER;
  return AGENT_BYTES + agent.record.length + (agent.profile?.length ?? 0) + indexBytes;
}

function bytesOfRow(key: ByteString, value: ByteString | Uint8Array | undefined): number {
  return value === undefined ? 0 : ROW_BYTES + key.length + value.length;
}

function compareDue(a: Pick<StoredAgent, "name" | "dueMs">, b: typeof a): number {
  return (a.dueMs as number) - (b.dueMs as number) || (a.name < b.name ? -1 : +(a.name > b.name));
}
