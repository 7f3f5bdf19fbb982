/**
 * A store's contents as bytes, for a cut. They are a sequence of entries, little-endian:
 *
 *   byte 0      1            3          11       19              23           27
 *        ├ type ┼ name bytes ┼ revision ┼ due ───┼ profile bytes ┼ data bytes ┼ name ┼ profile ┼ data ┤
 *          u8     u16          f64        f64      u32             u32
 *
 * The data of an agent is its record, and `due` is Infinity if it has no scheduled call. That of a body is the body.
 * An agent's index fields, and then its rows, follow it as entries of their own. Rows are encoded as writes, in pages.
 */

import { hashOf } from "../../actors/thread/names.ts";
import { MeshError } from "../../api/actor/errors.ts";
import { CutError } from "../../api/mesh/cut.ts";
import { HIGHEST, type KeyRange, rangeAfter } from "./ordered-keys.ts";
import { readWrites } from "./row-writes.ts";
import { bytesOf, textOf } from "./rows.ts";
import type { StoreAccess, StoredAgent } from "./store.ts";

/** Chunks of whole entries. Each is in memory of its own, so it can be transferred to another thread. */
export type Dump = readonly Uint8Array[];

/** The body of a large record. */
export interface StoredBody {
  readonly name: string;
  readonly revision: number;
  readonly body: Uint8Array;
}

/** The entries of about one chunk. */
export interface DumpBatch {
  readonly agents: StoredAgent[];
  readonly bodies: StoredBody[];
  /** Agents of this or an earlier batch again, each with a page of its rows. No name occurs twice. */
  readonly pages: StoredAgent[];
}

/** Largest dump, bytes. A cut is built in memory. */
export const MAX_DUMP_BYTES: number = 1024 ** 3;
const CHUNK_BYTES = 1024 * 1024;
const Type = { AGENT: 1, BODY: 2, FIELDS: 3, ROWS: 4 } as const;
const NAME_BYTES_AT = 1;
const REVISION_AT = 3;
const DUE_AT = 11;
const PROFILE_BYTES_AT = 19;
const DATA_BYTES_AT = 23;
const HEADER_BYTES = 27;

/** The first page of an agent's rows. */
export const FIRST_ROWS: KeyRange = { from: "\0", to: HIGHEST, reverse: false, limit: 8192 };

/** Builds a dump. Adding throws MESH_STORE_TOO_LARGE once it exceeds {@link MAX_DUMP_BYTES}. */
export class DumpWriter {
  readonly #chunks: Uint8Array[] = [];
  #chunk: Buffer = Buffer.alloc(0);
  #at = 0;
  #bytes = 0;

  addAgent(agent: StoredAgent): void {
    this.#add(Type.AGENT, agent);
    if (agent.fields !== undefined) this.#addPart(Type.FIELDS, Buffer.from(agent.fields));
  }

  /** Adds a page of rows to the latest agent. Returns the range of the next page, or undefined if this one is empty. */
  addRows(page: Uint8Array): KeyRange | undefined {
    const last = [...readWrites(page)].at(-1);
    if (last !== undefined) this.#addPart(Type.ROWS, page);
    return last && rangeAfter(FIRST_ROWS, last[0]);
  }

  #addPart(type: number, record: Uint8Array): void {
    this.#add(type, { name: "", revision: 0, record, dueMs: undefined, profile: undefined });
  }

  addBody({ name, revision, body }: StoredBody): void {
    this.#add(Type.BODY, { name, revision, record: body, dueMs: undefined, profile: undefined });
  }

  finish(): Dump {
    if (this.#at > 0) this.#chunks.push(this.#chunk.subarray(0, this.#at));
    this.#at = 0;
    return this.#chunks;
  }

  #add(type: number, { name, revision, dueMs, profile, record }: Omit<StoredAgent, "hash">): void {
    const data = record as Uint8Array;
    const [nameBytes, profileBytes] = [Buffer.byteLength(name), profile?.length ?? 0];
    const length = HEADER_BYTES + nameBytes + profileBytes + data.length;
    this.#bytes += length;
    if (this.#bytes > MAX_DUMP_BYTES)
      throw new MeshError(
        "MESH_STORE_TOO_LARGE",
        `the named agents take more than the ${MAX_DUMP_BYTES} bytes that a frozen file can hold; ` +
          "stop the mesh and copy its data directories, and its database if it has several nodes",
      );
    if (this.#at + length > this.#chunk.length) {
      this.finish();
      this.#chunk = Buffer.allocUnsafeSlow(Math.max(CHUNK_BYTES, length));
    }
    const entry = this.#chunk.subarray(this.#at, this.#at + length);
    entry[0] = type;
    entry.writeUInt16LE(nameBytes, NAME_BYTES_AT);
    entry.writeDoubleLE(revision, REVISION_AT);
    entry.writeDoubleLE(dueMs ?? Number.POSITIVE_INFINITY, DUE_AT);
    entry.writeUInt32LE(profileBytes, PROFILE_BYTES_AT);
    entry.writeUInt32LE(data.length, DATA_BYTES_AT);
    entry.write(name, HEADER_BYTES);
    if (profile !== undefined) entry.set(profile, HEADER_BYTES + nameBytes);
    entry.set(data, length - data.length);
    this.#at += length;
  }
}

/** Writes a dump into an empty store. Rejects with CutError, or with the store's error. */
export async function restoreDump(dump: Dump, store: StoreAccess): Promise<void> {
  for (const { agents, bodies, pages } of readDump(dump)) {
    await store.save(agents);
    if (pages.length > 0) await store.save(pages);
    for (const { name, revision, body } of bodies)
      await store.saveBody(name, hashOf(name), revision, body);
  }
}

/** Copies of the entries of a dump. Throws CutError if it is malformed. */
export function* readDump(dump: Dump): Iterable<DumpBatch> {
  let batch: DumpBatch = { agents: [], bodies: [], pages: [] };
  let bytes = 0;
  let latest: StoredAgent | undefined;
  for (const { buffer, byteOffset, length } of dump) {
    for (let rest = Buffer.from(buffer, byteOffset, length); rest.length > 0; ) {
      const isRepeated = rest[0] === Type.ROWS && batch.pages.at(-1)?.name === latest?.name;
      if (isRepeated || (bytes >= CHUNK_BYTES && rest[0] !== Type.FIELDS)) {
        yield batch;
        [batch, bytes] = [{ agents: [], bodies: [], pages: [] }, 0];
      }
      const taken = readEntry(rest, batch, latest);
      latest = batch.agents.at(-1) ?? latest;
      rest = rest.subarray(taken);
      bytes += taken;
    }
  }
  if (bytes > 0) yield batch;
}

/** Adds the first entry of `bytes` to a batch, and returns its length. `latest` is the agent before it. */
function readEntry(
  bytes: Buffer,
  { agents, bodies, pages }: DumpBatch,
  latest: StoredAgent | undefined,
): number {
  if (bytes.length < HEADER_BYTES) throw new CutError("stored", "ends within an entry");
  const profileAt = HEADER_BYTES + bytes.readUInt16LE(NAME_BYTES_AT);
  const dataAt = profileAt + bytes.readUInt32LE(PROFILE_BYTES_AT);
  const end = dataAt + bytes.readUInt32LE(DATA_BYTES_AT);
  if (end > bytes.length) throw new CutError("stored", "ends within an entry");
  const name = bytes.toString("utf8", HEADER_BYTES, profileAt);
  const revision = bytes.readDoubleLE(REVISION_AT);
  const dueMs = bytes.readDoubleLE(DUE_AT);
  const data = bytesOf(bytes.subarray(dataAt, end));
  if (bytes[0] === Type.BODY) bodies.push({ name, revision, body: data });
  else if (bytes[0] === Type.ROWS && latest) pages.push({ ...latest, rows: data });
  else if (bytes[0] === Type.FIELDS && latest) Object.assign(latest, { fields: textOf(data) });
  else if (bytes[0] !== Type.AGENT) throw new CutError("stored", `unknown type ${bytes[0]}`);
  else
    agents.push({
      name,
      hash: hashOf(name),
      revision,
      dueMs: Number.isFinite(dueMs) ? dueMs : undefined,
      profile: dataAt > profileAt ? bytesOf(bytes.subarray(profileAt, dataAt)) : undefined,
      record: data,
    });
  return end;
}
