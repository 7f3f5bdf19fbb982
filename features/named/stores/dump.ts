/**
 * A store's contents as bytes, for a cut. They are a sequence of entries, little-endian:
 *
 *   byte 0      1            3          11       19              23           27
 *        ├ type ┼ name bytes ┼ revision ┼ due ───┼ profile bytes ┼ data bytes ┼ name ┼ profile ┼ data ┤
 *          u8     u16          f64        f64      u32             u32
 *
 * In an agent's entry, `data` is the record, and `due` is Infinity if the agent has no scheduled call. In a body's
 * entry, `data` is the body. An agent's index fields, and then its rows, follow the agent as separate entries. Rows are
 * encoded as writes, in pages.
 */

import { writeSync } from "node:fs";
import { hashOf } from "../../../actors/thread/names.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { CutError } from "../../../base/api/mesh/cut.ts";
import {
  closeInBackground,
  type FileRange,
  fileChunks,
  IN_MEMORY_BYTES,
  openUnnamedFile,
} from "../../../base/platform/files/file-chunks.ts";
import { HIGHEST, type KeyRange, rangeAfter } from "./ordered-keys.ts";
import { readWrites } from "./row-writes.ts";
import { bytesOf, textOf } from "./rows.ts";
import type { StoreAccess, StoredAgent } from "./store.ts";

/**
 * A dump's entries in chunks. An entry may span chunks. The chunks of a large dump are read from a file at each access.
 */
export type Dump = readonly Uint8Array[];
/** A chunk of a dump, or the range of the file to which it was written. */
export type DumpPart = Uint8Array | FileRange;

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
  /** Agents from this or an earlier batch, repeated with one page of their table rows each. No name occurs twice. */
  readonly pages: StoredAgent[];
}

/** Maximum bytes that a dump keeps in memory when it has no temporary file, or the disk is full. */
const MAX_DUMP_BYTES: number = 1024 ** 3;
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

/**
 * Makes a dump whose `write` may use a temporary file in `directory`. `write` is called at once. Rejects with its error.
 */
export async function dumpThroughFile(
  directory: string | undefined,
  write: (fd: number | undefined) => Promise<readonly DumpPart[]>,
): Promise<Dump> {
  const fd = directory === undefined ? undefined : openUnnamedFile(directory);
  if (fd === undefined) return (await write(undefined)) as Dump;
  try {
    return fileChunks(fd, await write(fd));
  } catch (error) {
    closeInBackground(fd);
    throw error;
  }
}

/** Builds a dump. Adding throws MESH_STORE_TOO_LARGE once it has more than {@link MAX_DUMP_BYTES} in memory. */
export class DumpWriter {
  readonly #fd: number | undefined;
  readonly #parts: DumpPart[] = [];
  #chunk: Buffer = Buffer.allocUnsafeSlow(CHUNK_BYTES);
  #at = 0;
  #memoryBytes = 0;
  #fileBytes = 0;

  /** `fd` is an empty file that receives the chunks once the first `IN_MEMORY_BYTES` are in memory. */
  constructor(fd?: number) {
    this.#fd = fd;
  }

  addAgent(agent: StoredAgent): void {
    this.#add(Type.AGENT, agent);
    if (agent.fields !== undefined) this.#add(Type.FIELDS, { record: Buffer.from(agent.fields) });
  }

  /** Adds a page of rows to the latest agent. Returns the range of the next page, or undefined if this one is empty. */
  addRows(page: Uint8Array): KeyRange | undefined {
    const last = [...readWrites(page)].at(-1);
    if (last !== undefined) this.#add(Type.ROWS, { record: page });
    return last && rangeAfter(FIRST_ROWS, last[0]);
  }

  addBody({ name, revision, body }: StoredBody): void {
    this.#add(Type.BODY, { name, revision, record: body });
  }

  /** All parts so far. Without a file they are a {@link Dump}. */
  flush(): readonly DumpPart[] {
    const bytes = this.#chunk.subarray(0, this.#at);
    if (bytes.length > 0) this.#parts.push(this.#toFile(bytes) ?? this.#toMemory(bytes));
    this.#at = 0;
    return this.#parts;
  }

  #toFile(bytes: Buffer): FileRange | undefined {
    const [at, length] = [this.#fileBytes, bytes.length];
    if (this.#fd === undefined || this.#memoryBytes < IN_MEMORY_BYTES) return undefined;
    try {
      if (writeSync(this.#fd, bytes, 0, length, at) < length) return undefined;
    } catch {
      // Keep the chunk in memory instead, because a backup to another disk must work even when this disk is full.
      return undefined;
    }
    this.#fileBytes += length;
    return { at, length };
  }

  #toMemory(bytes: Buffer): Uint8Array {
    this.#memoryBytes += bytes.length;
    if (this.#memoryBytes <= MAX_DUMP_BYTES) return new Uint8Array(bytes);
    throw new MeshError(
      "MESH_STORE_TOO_LARGE",
      `the named agents take more than ${MAX_DUMP_BYTES} bytes, and there is no room for a temporary copy of ` +
        "them; free as much space in the data directory as they take",
    );
  }

  #add(type: number, given: Partial<StoredAgent>): void {
    const { name = "", revision = 0, dueMs, profile } = given;
    const data = given.record as Uint8Array;
    const [nameBytes, profileBytes] = [Buffer.byteLength(name), profile?.length ?? 0];
    const length = HEADER_BYTES + nameBytes + profileBytes + data.length;
    if (this.#at + length > this.#chunk.length) this.flush();
    if (length > this.#chunk.length) this.#chunk = Buffer.allocUnsafeSlow(length);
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
      await store.saveBody(name, hashOf(name), revision, bytesOf(body));
  }
}

/** The entries of a dump, as views of its chunks. Throws CutError if it is malformed. */
export function* readDump(dump: Dump): Iterable<DumpBatch> {
  let batch: DumpBatch = { agents: [], bodies: [], pages: [] };
  let bytes = 0;
  let latest: StoredAgent | undefined;
  let rest: Buffer = Buffer.alloc(0);
  for (const chunk of dump) {
    rest =
      rest.length > 0
        ? Buffer.concat([rest, chunk])
        : Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
    for (let length = entryLength(rest); length <= rest.length; length = entryLength(rest)) {
      const isRepeated = rest[0] === Type.ROWS && batch.pages.at(-1)?.name === latest?.name;
      if (isRepeated || (bytes >= CHUNK_BYTES && rest[0] !== Type.FIELDS)) {
        yield batch;
        [batch, bytes] = [{ agents: [], bodies: [], pages: [] }, 0];
      }
      readEntry(rest.subarray(0, length), batch, latest);
      latest = batch.agents.at(-1) ?? latest;
      rest = rest.subarray(length);
      bytes += length;
    }
  }
  if (rest.length > 0) throw new CutError("stored", "ends within an entry");
  if (bytes > 0) yield batch;
}

/** The length of the first entry, bytes; Infinity if its header is incomplete. */
function entryLength(bytes: Buffer): number {
  if (bytes.length < HEADER_BYTES) return Number.POSITIVE_INFINITY;
  const parts = bytes.readUInt32LE(PROFILE_BYTES_AT) + bytes.readUInt32LE(DATA_BYTES_AT);
  return HEADER_BYTES + bytes.readUInt16LE(NAME_BYTES_AT) + parts;
}

/** Adds an entry to a batch. `latest` is the preceding agent, to which an entry of rows or fields belongs. */
function readEntry(
  bytes: Buffer,
  { agents, bodies, pages }: DumpBatch,
  latest: StoredAgent | undefined,
): void {
  const profileAt = HEADER_BYTES + bytes.readUInt16LE(NAME_BYTES_AT);
  const dataAt = profileAt + bytes.readUInt32LE(PROFILE_BYTES_AT);
  const name = bytes.toString("utf8", HEADER_BYTES, profileAt);
  const revision = bytes.readDoubleLE(REVISION_AT);
  const dueMs = bytes.readDoubleLE(DUE_AT);
  const data = bytes.subarray(dataAt);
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
      profile: dataAt > profileAt ? bytes.subarray(profileAt, dataAt) : undefined,
      record: data,
    });
}
