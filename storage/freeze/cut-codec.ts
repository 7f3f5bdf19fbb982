import { createHash } from "node:crypto";
import {
  type Cut,
  type CutDeadLetter,
  CutError,
  type CutEvent,
  type CutMessage,
  type CutMessageKind,
  type CutSnapshot,
  checkCut,
} from "../../base/api/mesh/cut.ts";
import type { ArrivalShare } from "../../base/coordination/prediction/arrival-move.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import {
  isRecordSubject,
  membersAmong,
  snapshotsOfMembers,
} from "../../base/coordination/topology/member-record.ts";
import { hasLivePlaces } from "../../base/coordination/topology/tree.ts";
import {
  type ActorResource,
  type ResourceRow,
  resourceOf,
  rowOf,
} from "../../mailbox/actor-resource.ts";
import { bytesOfFirstName, FIRST_NAME_BYTES, firstNameOf } from "../../mailbox/origin-id.ts";

/*
 * The file format of a frozen mesh, little-endian. By byte offset:
 *
 * - 0: magic (8 bytes)
 * - 8: version (u32)
 * - 12: number of sections (u32)
 * - 16: file length (f64)
 * - 24: spare (8 bytes)
 * - 32: digest (32 bytes)
 * - 64: signature (64 bytes)
 * - 128: the table, then the sections, in table order and without gaps
 *
 * A table entry has the section's name (16 ASCII bytes, zero-padded), offset and length (f64 each), and SHA-256 (32
 * bytes). `digest` is the SHA-256 of the first 32 bytes and the table, so it covers every section too. `signature` is
 * reserved for an Ed25519 signature of `digest`. It is zero for now, as is `spare`.
 */
const MAGIC = Buffer.from("MESHCUT\n");
/** Whether a file that starts with these bytes is a frozen mesh. */
export function isCut(beginning: Uint8Array): boolean {
  return MAGIC.equals(beginning.subarray(0, MAGIC.length));
}

/** Version of this file layout. The sections' contents are versioned by `Cut.version`. */
export const CUT_FILE_VERSION = 2;
/** The same layout, with a table of refs in its topology. Releases that would ignore the table do not read it. */
const VERSION_WITH_REFS = 3;
/** The same layout, with keys in its tree or its reserved refs. Releases that would number those agents do not read it. */
const VERSION_WITH_KEYS = 4;
/** The same layout, with events before its messages, or their dead letters. Releases that would lose those do not read it. */
const VERSION_WITH_EVENTS = 5;
/** The same layout, with members' records among its snapshots, or their refs. Releases that would lose those do not read it. */
const VERSION_WITH_MEMBERS = 6;
const DIGEST_AT = 32;
const SIGNATURE_AT = 64;
const HEADER_BYTES = 128;
const NAME_BYTES = 16;
const ENTRY_BYTES = NAME_BYTES + 8 + 8 + 32;
const SECTIONS = [
  "about",
  "snapshots",
  "messages",
  "belongings",
  "operations",
  "gathers",
  "registry",
  "arrivals",
  // Only in the file of a mesh with named agents.
  "stored",
] as const;
type SectionName = (typeof SECTIONS)[number];

/** Maximum size of a file without its stored agents, bytes: the most that can be read in one call. */
export const MAX_CUT_BYTES: number = 2 ** 31 - 1;
const MIN_SECTIONS = SECTIONS.length - 1;
type Sections = Readonly<Record<Exclude<SectionName, "stored">, Buffer> & { stored?: Buffer }>;

/** A snapshot's header: agent and length. */
const SNAPSHOT_BYTES = 8;
/** Header size of a belonging (a timer, child, watch or send record). */
const RESOURCE_BYTES = 36;
/** Header size of a message; its payload follows. */
const MESSAGE_BYTES = 44;
/** Header size of an event. */
const EVENT_BYTES = 28;
/** Message flags. */
const REDELIVERED = 1;
const NAMED = 2;
const DURABLE = 4;
const KINDS: readonly CutMessageKind[] = ["tell", "ask", "signal"];
const PayloadForm = { NOTHING: 0, NUMBER: 1, BYTES: 2 } as const;

/** The JSON in section `about`: everything except the large lists. */
type About = Omit<Cut, SectionName | "deadLetters" | "events" | "members"> & {
  /** The size of the events at the beginning of the section `messages`, bytes. */
  readonly eventBytes?: number;
  /** Here and not in a section, so that the list of sections stays that of the first format. */
  readonly deadLetters?: readonly WrittenLetter[];
  readonly registry: { readonly rows: number; readonly columns: readonly [string, number][] };
  readonly arrivals: {
    readonly kind: string;
    readonly shares: readonly (Omit<ArrivalShare, "bytes"> & { readonly bytes: number })[];
  };
};

/** A dead letter as JSON. The payload is base64, of its bytes or of the number's eight bytes. */
type WrittenLetter = Omit<CutDeadLetter, "payload"> & {
  readonly bytes?: string;
  readonly number?: string;
};

/** The last section of a file, which need not be in memory. */
export interface StoredSection {
  readonly chunks: readonly Uint8Array[];
  /** Their length, bytes, and their SHA-256. */
  readonly length: number;
  readonly digest: Buffer;
}

/** How much of a file {@link storedOffset} needs, bytes. */
export const TABLE_END: number = HEADER_BYTES + SECTIONS.length * ENTRY_BYTES;

/** Where a file that begins with these bytes says that its stored agents are; NaN if it does not. */
export function storedOffset(beginning: Buffer): number {
  const hasStored = beginning.length >= TABLE_END && beginning.readUInt32LE(12) === SECTIONS.length;
  return hasStored ? beginning.readDoubleLE(TABLE_END - ENTRY_BYTES + NAME_BYTES) : Number.NaN;
}

/** Encodes a cut as consecutive chunks. Given its `stored` section, they end before that. */
export function encodeCut(cut: Cut, stored?: StoredSection): readonly Uint8Array[] {
  const names = cut.stored === undefined ? SECTIONS.slice(0, MIN_SECTIONS) : SECTIONS;
  const sections = names.map((name) => (name === "stored" && stored ? [] : ENCODERS[name](cut)));
  const table = Buffer.alloc(names.length * ENTRY_BYTES);
  let at = HEADER_BYTES + table.length;
  for (const [i, pieces] of sections.entries()) {
    const entry = i * ENTRY_BYTES;
    const known = SECTIONS[i] === "stored" ? stored : undefined;
    const length = known?.length ?? lengthOf(pieces);
    table.write(SECTIONS[i], entry, "ascii");
    table.writeDoubleLE(at, entry + NAME_BYTES);
    table.writeDoubleLE(length, entry + NAME_BYTES + 8);
    (known?.digest ?? digestOf(pieces)).copy(table, entry + NAME_BYTES + 16);
    at += length;
  }
  const header = Buffer.alloc(HEADER_BYTES);
  MAGIC.copy(header);
  header.writeUInt32LE(versionOf(cut), 8);
  header.writeUInt32LE(names.length, 12);
  header.writeDoubleLE(at, 16);
  digestOf([header.subarray(0, DIGEST_AT), table]).copy(header, DIGEST_AT);
  return [header, table, ...sections.flat()];
}

/**
 * Decodes a cut. Throws CutError, which names the damaged section or the other fault. Every size is checked against the
 * available bytes before it is used, and the result is validated by `checkCut`. Given `stored`, the bytes end before it.
 */
export function decodeCut(bytes: Buffer, stored?: StoredSection): Cut {
  const sections = readTable(bytes, stored);
  const { deadLetters, eventBytes = 0, ...about } = readAbout(sections.about);
  const events = sections.messages.subarray(0, eventBytes);
  const messages = sections.messages.subarray(eventBytes);
  const { registry, arrivals } = about;
  const sized = arrivals.shares.map((share) => [share, share.bytes] as const);
  const snapshots = decodeList("snapshots", sections.snapshots, SNAPSHOT_BYTES, decodeSnapshot);
  const cut: Cut = {
    ...about,
    ...(deadLetters !== undefined && { deadLetters: deadLetters.map(readLetter) }),
    ...(sections.stored !== undefined && { stored: stored?.chunks ?? [sections.stored] }),
    snapshots: snapshots.filter(({ agent }) => !isRecordSubject(agent)),
    ...defined({ members: membersAmong(snapshots) }),
    ...(eventBytes > 0 && { events: decodeList("messages", events, EVENT_BYTES, decodeEvent) }),
    messages: decodeList("messages", messages, MESSAGE_BYTES, decodeMessage, (at) =>
      bytesBehind(messages[at + 3]),
    ),
    belongings: decodeList("belongings", sections.belongings, RESOURCE_BYTES, decodeResource),
    operations: decodeOperations(sections.operations),
    gathers: decodeGathers(sections.gathers),
    registry: {
      rows: registry.rows,
      columns: Object.fromEntries(split("registry", sections, registry.columns)),
    },
    arrivals: {
      kind: arrivals.kind,
      shares: split("arrivals", sections, sized).map(([share, bytes]) => ({ ...share, bytes })),
    },
  };
  checkCut(cut);
  return cut;
}

/** The size of an entry whose data follows its header. */
const withData =
  (headerBytes: number) =>
  (entry: { readonly bytes: Uint8Array }): number =>
    headerBytes + entry.bytes.length;

const ENCODERS: Readonly<Record<SectionName, (cut: Cut) => readonly Uint8Array[]>> = {
  about: (cut) => [encodeAbout(cut)],
  snapshots: (cut) =>
    [cut.snapshots, snapshotsOfMembers(cut.members)].map((list) =>
      encodeList(list, withData(SNAPSHOT_BYTES), encodeSnapshot),
    ),
  messages: (cut) => [
    encodeList(cut.events ?? [], withData(EVENT_BYTES), encodeEvent),
    encodeList(cut.messages, messageBytes, encodeMessage),
  ],
  belongings: (cut) => [encodeList(cut.belongings.map(rowOf), withData(RESOURCE_BYTES), encodeRow)],
  operations: (cut) => [Buffer.from(JSON.stringify(cut.operations))],
  gathers: (cut) => [encodeGathers(cut.gathers)],
  registry: (cut) => Object.values(cut.registry.columns),
  arrivals: (cut) => cut.arrivals.shares.map(({ bytes }) => bytes),
  stored: (cut) => [...(cut.stored ?? [])],
};

function encodeAbout(cut: Cut): Buffer {
  const {
    snapshots: _1,
    messages: _2,
    belongings: _3,
    operations: _4,
    members: _7,
    ...others
  } = cut;
  const { gathers: _5, stored: _6, registry, arrivals, deadLetters, events = [], ...rest } = others;
  const eventBytes = events.reduce((sum, { bytes }) => sum + EVENT_BYTES + bytes.length, 0);
  const about: About = {
    ...rest,
    ...(eventBytes > 0 && { eventBytes }),
    ...(deadLetters !== undefined && { deadLetters: deadLetters.map(writtenLetter) }),
    registry: {
      rows: registry.rows,
      columns: Object.entries(registry.columns).map(([name, column]) => [name, column.length]),
    },
    arrivals: {
      kind: arrivals.kind,
      shares: arrivals.shares.map(({ from, to, bytes }) => ({ from, to, bytes: bytes.length })),
    },
  };
  return Buffer.from(JSON.stringify(about));
}

function writtenLetter({ payload, ...letter }: CutDeadLetter): WrittenLetter {
  if (payload === undefined) return letter;
  if ("bytes" in payload)
    return { ...letter, bytes: Buffer.from(payload.bytes).toString("base64") };
  return {
    ...letter,
    number: Buffer.from(Float64Array.of(payload.number).buffer).toString("base64"),
  };
}

function readLetter({ bytes, number, ...letter }: WrittenLetter): CutDeadLetter {
  if (typeof bytes === "string")
    return { ...letter, payload: { bytes: new Uint8Array(Buffer.from(bytes, "base64")) } };
  if (typeof number !== "string") return { ...letter, payload: undefined };
  const eight = Buffer.from(number, "base64");
  needs("about", eight, 0, 8);
  return { ...letter, payload: { number: eight.readDoubleLE() } };
}

/** Encodes a list. `write` puts an entry of `sizeOf` bytes at `at`. */
function encodeList<T>(
  entries: readonly T[],
  sizeOf: (entry: T) => number,
  write: (entry: T, section: Buffer, at: number) => void,
): Buffer {
  const section = Buffer.alloc(entries.reduce((sum, entry) => sum + sizeOf(entry), 0));
  let at = 0;
  for (const entry of entries) {
    write(entry, section, at);
    at += sizeOf(entry);
  }
  return section;
}

function encodeSnapshot({ agent, bytes }: CutSnapshot, section: Buffer, at: number): void {
  section.writeUInt32LE(agent, at);
  section.writeUInt32LE(bytes.length, at + 4);
  section.set(bytes, at + SNAPSHOT_BYTES);
}

/* An event: sector (i32); age and time until T (f64); listeners and length (u32); and its encoded bytes. */
function encodeEvent(
  { sector, ageMs, heldMs, listeners, bytes }: CutEvent,
  section: Buffer,
  at: number,
): void {
  section.writeInt32LE(sector, at);
  section.writeDoubleLE(ageMs, at + 4);
  section.writeDoubleLE(heldMs, at + 12);
  section.writeUInt32LE(listeners, at + 20);
  section.writeUInt32LE(bytes.length, at + 24);
  section.set(bytes, at + EVENT_BYTES);
}

function decodeEvent(section: Buffer, at: number, length: number): CutEvent {
  return {
    bytes: copyOf(section, at + EVENT_BYTES, length),
    sector: section.readInt32LE(at),
    ageMs: section.readDoubleLE(at + 4),
    heldMs: section.readDoubleLE(at + 12),
    listeners: section.readUInt32LE(at + 20),
  };
}

function messageBytes(message: CutMessage): number {
  return MESSAGE_BYTES + payloadLength(message.payload) + bytesBehind(marksOf(message));
}

function marksOf({ redelivered, firstName, origin }: CutMessage): number {
  const marks = (redelivered ? REDELIVERED : 0) | (firstName ? NAMED : 0);
  return marks | (origin === undefined ? 0 : DURABLE);
}

/** Bytes that follow the payload of a message with these flags. */
function bytesBehind(marks: number): number {
  return ((marks & NAMED) === 0 ? 0 : FIRST_NAME_BYTES) + ((marks & DURABLE) === 0 ? 0 : 8);
}

/*
 * A message: kind, priority, payload form and flags (a byte each); target and sender (i32); deaths (u32); sequence,
 * creation time and time left (f64; Infinity for no deadline); payload length (u32); and the payload, where a number
 * takes 8 bytes. With the NAMED flag its `firstName` follows, and with DURABLE its origin (f64).
 */
function encodeMessage(message: CutMessage, section: Buffer, at: number): void {
  const { payload } = message;
  const length = payloadLength(payload);
  section[at] = KINDS.indexOf(message.kind);
  section[at + 1] = message.priority;
  section[at + 2] = formOf(payload);
  section[at + 3] = marksOf(message);
  section.writeInt32LE(message.target, at + 4);
  section.writeInt32LE(message.sender, at + 8);
  section.writeUInt32LE(message.deaths, at + 12);
  section.writeDoubleLE(message.sequence, at + 16);
  section.writeDoubleLE(message.createdMs, at + 24);
  section.writeDoubleLE(message.leftMs, at + 32);
  section.writeUInt32LE(length, at + 40);
  if (payload !== undefined && "number" in payload)
    section.writeDoubleLE(payload.number, at + MESSAGE_BYTES);
  else if (payload !== undefined) section.set(payload.bytes, at + MESSAGE_BYTES);
  const behind = at + MESSAGE_BYTES + length;
  const end = behind + bytesBehind(marksOf(message));
  if (message.firstName !== undefined) section.set(bytesOfFirstName(message.firstName), behind);
  if (message.origin !== undefined) section.writeDoubleLE(message.origin, end - 8);
}

/*
 * A belonging: kind, owner, counterpart and module (u32 each); time left and period (f64); data length (u32); and the
 * data, which is a timer's message or the name of a child's behavior.
 */
function encodeRow(row: ResourceRow, section: Buffer, at: number): void {
  section.writeUInt32LE(row.kind, at);
  section.writeUInt32LE(row.owner, at + 4);
  section.writeUInt32LE(row.peer, at + 8);
  section.writeUInt32LE(row.module, at + 12);
  section.writeDoubleLE(row.leftMs, at + 16);
  section.writeDoubleLE(row.periodMs, at + 24);
  section.writeUInt32LE(row.bytes.length, at + 32);
  section.set(row.bytes, at + RESOURCE_BYTES);
}

function payloadLength(payload: CutMessage["payload"]): number {
  if (payload === undefined) return 0;
  return "number" in payload ? 8 : payload.bytes.length;
}

function formOf(payload: CutMessage["payload"]): number {
  if (payload === undefined) return PayloadForm.NOTHING;
  return "number" in payload ? PayloadForm.NUMBER : PayloadForm.BYTES;
}

/** The sections by name, each verified against its digest. */
function readTable(bytes: Buffer, stored: StoredSection | undefined): Sections {
  const size = bytes.length + (stored?.length ?? 0);
  if (bytes.length < HEADER_BYTES || !isCut(bytes))
    throw new CutError("header", "this is not a frozen mesh");
  const version = bytes.readUInt32LE(8);
  if (version < CUT_FILE_VERSION || version > VERSION_WITH_MEMBERS)
    throw new CutError(
      "header",
      `layout: expected ${CUT_FILE_VERSION} to ${VERSION_WITH_MEMBERS}, got ${version}: it was written by another version of mesh-30k`,
    );
  const count = bytes.readUInt32LE(12);
  if (count !== MIN_SECTIONS && count !== SECTIONS.length)
    throw new CutError(
      "header",
      `sections: expected ${MIN_SECTIONS} or ${SECTIONS.length}, got ${count}`,
    );
  const length = bytes.readDoubleLE(16);
  if (length !== size)
    throw new CutError(
      "header",
      `expected ${length} bytes, got ${size}: it is truncated or has trailing bytes`,
    );
  const table = bytes.subarray(HEADER_BYTES, HEADER_BYTES + count * ENTRY_BYTES);
  const digest = digestOf([bytes.subarray(0, DIGEST_AT), table]);
  if (!digest.equals(bytes.subarray(DIGEST_AT, SIGNATURE_AT)))
    throw new CutError("header", "its SHA-256 does not match");
  if (bytes.subarray(SIGNATURE_AT, HEADER_BYTES).some((byte) => byte !== 0))
    throw new CutError("signature", "it is signed, which this version cannot check");
  const sections: Partial<Record<SectionName, Buffer>> = {};
  let at = HEADER_BYTES + count * ENTRY_BYTES;
  for (const [i, name] of SECTIONS.slice(0, count).entries()) {
    const entry = table.subarray(i * ENTRY_BYTES, (i + 1) * ENTRY_BYTES);
    const named = entry.toString("ascii", 0, NAME_BYTES).replace(/\0+$/, "");
    if (named !== name) throw new CutError("table", `expected section ${name}, got ${named}`);
    const from = entry.readDoubleLE(NAME_BYTES);
    const length = entry.readDoubleLE(NAME_BYTES + 8);
    if (from !== at || !Number.isInteger(length) || length < 0 || at + length > size)
      throw new CutError(name, `is at the wrong offset: ${length} bytes at ${from}`);
    const section = bytes.subarray(at, at + length);
    const digest = name === "stored" && stored ? stored.digest : digestOf([section]);
    if (!digest.equals(entry.subarray(NAME_BYTES + 16)))
      throw new CutError(name, "its SHA-256 does not match");
    sections[name] = section;
    at += length;
  }
  if (at !== size) throw new CutError("table", `${size - at} bytes belong to no section`);
  return sections as Sections;
}

function parse(part: SectionName, section: Buffer): unknown {
  try {
    return JSON.parse(section.toString());
  } catch (error) {
    throw new CutError(part, `is not JSON: ${(error as Error).message}`);
  }
}

function decodeOperations(section: Buffer): Cut["operations"] {
  const operations = parse("operations", section);
  if (Array.isArray(operations) && operations.every(({ progress }) => Array.isArray(progress)))
    return operations;
  throw new CutError("operations", "a sector operation lacks required fields");
}

function encodeGathers(gathers: Cut["gathers"]): Buffer {
  const written = gathers.map(({ payload, ...gather }) => ({
    ...gather,
    payload: Buffer.from(payload).toString("base64"),
  }));
  return Buffer.from(JSON.stringify(written));
}

function decodeGathers(section: Buffer): Cut["gathers"] {
  const gathers = parse("gathers", section);
  const isWhole =
    Array.isArray(gathers) &&
    gathers.every(({ payload, shares }) => typeof payload === "string" && Array.isArray(shares));
  if (!isWhole) throw new CutError("gathers", "an operation lacks required fields");
  return gathers.map(({ payload, ...gather }) => ({
    ...gather,
    payload: new Uint8Array(Buffer.from(payload, "base64")),
  }));
}

function readAbout(section: Buffer): About {
  const about = parse("about", section) as About;
  const isWhole =
    Array.isArray(about?.registry?.columns) &&
    Array.isArray(about.arrivals?.shares) &&
    Array.isArray(about.shapes) &&
    Array.isArray(about.routes) &&
    (about.deadLetters === undefined || Array.isArray(about.deadLetters)) &&
    (about.guards === undefined || Array.isArray(about.guards.circuits)) &&
    typeof about.counts === "object";
  if (isWhole) return about;
  throw new CutError("about", "lacks required fields");
}

/** Gives each item its piece of a section. Their lengths must add up to its size. */
function split<T>(
  part: "registry" | "arrivals",
  { [part]: section }: Sections,
  items: readonly (readonly [item: T, length: number])[],
): (readonly [T, Uint8Array])[] {
  let at = 0;
  const pieces = items.map(([item, length]) => {
    at += length;
    // Copy, so that the piece is aligned for any column type.
    return [item, copyOf(section, at - length, length)] as const;
  });
  if (at === section.length) return pieces;
  throw new CutError(part, `expected ${at} bytes, got ${section.length}`);
}

/** Decodes a list whose entries have a header that ends with the length of their data, and then `behind` bytes more. */
function decodeList<T>(
  part: SectionName,
  section: Buffer,
  headerBytes: number,
  decode: (section: Buffer, at: number, length: number) => T,
  behind = (_at: number): number => 0,
): T[] {
  const entries: T[] = [];
  for (let at = 0; at < section.length;) {
    needs(part, section, at, headerBytes);
    const length = section.readUInt32LE(at + headerBytes - 4);
    const rest = length + behind(at);
    needs(part, section, at + headerBytes, rest);
    entries.push(decode(section, at, length));
    at += headerBytes + rest;
  }
  return entries;
}

function decodeSnapshot(section: Buffer, at: number, length: number): CutSnapshot {
  return { agent: section.readUInt32LE(at), bytes: copyOf(section, at + SNAPSHOT_BYTES, length) };
}

function decodeMessage(section: Buffer, at: number, length: number): CutMessage {
  const kind = KINDS[section[at]];
  if (kind === undefined) throw new CutError("messages", `unknown kind ${section[at]}`);
  const form = section[at + 2];
  const body = at + MESSAGE_BYTES;
  const end = body + length + bytesBehind(section[at + 3]);
  return {
    kind,
    priority: section[at + 1],
    redelivered: (section[at + 3] & REDELIVERED) !== 0,
    ...((section[at + 3] & NAMED) !== 0 && {
      firstName: firstNameOf(copyOf(section, body + length, FIRST_NAME_BYTES)),
    }),
    ...((section[at + 3] & DURABLE) !== 0 && { origin: section.readDoubleLE(end - 8) }),
    target: section.readInt32LE(at + 4),
    sender: section.readInt32LE(at + 8),
    deaths: section.readUInt32LE(at + 12),
    sequence: section.readDoubleLE(at + 16),
    createdMs: section.readDoubleLE(at + 24),
    leftMs: section.readDoubleLE(at + 32),
    payload:
      form === PayloadForm.NOTHING
        ? undefined
        : form === PayloadForm.NUMBER && length === 8
          ? { number: section.readDoubleLE(body) }
          : { bytes: copyOf(section, body, length) },
  };
}

function decodeResource(section: Buffer, at: number, length: number): ActorResource {
  const row = {
    kind: section.readUInt32LE(at),
    owner: section.readUInt32LE(at + 4),
    peer: section.readUInt32LE(at + 8),
    module: section.readUInt32LE(at + 12),
    leftMs: section.readDoubleLE(at + 16),
    periodMs: section.readDoubleLE(at + 24),
    bytes: copyOf(section, at + RESOURCE_BYTES, length),
  };
  const resource = resourceOf(row);
  if (resource === undefined) throw new CutError("belongings", `unknown kind ${row.kind}`);
  return resource;
}

function needs(part: SectionName, section: Buffer, at: number, bytes: number): void {
  if (at + bytes <= section.length) return;
  throw new CutError(part, `ends within an entry: ${bytes} bytes at ${at} of ${section.length}`);
}

function copyOf(section: Buffer, at: number, length: number): Uint8Array {
  return new Uint8Array(section.subarray(at, at + length));
}

function lengthOf(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((sum, { length }) => sum + length, 0);
}

function digestOf(pieces: readonly Uint8Array[]): Buffer {
  const hash = createHash("sha256");
  for (const piece of pieces) hash.update(piece);
  return hash.digest();
}

/** The lowest version of the layout that describes this snapshot. */
function versionOf({ topology: { tree = [], refs }, events = [], deadLetters = [] }: Cut): number {
  if (hasLivePlaces(tree) || refs?.lastMember !== undefined) return VERSION_WITH_MEMBERS;
  if (events.length > 0 || deadLetters.some(({ reason }) => reason === "listener-failed"))
    return VERSION_WITH_EVENTS;
  const hasKeys =
    tree.some(({ roles }) => roles.some(({ keys }) => keys !== undefined)) ||
    refs?.reserved?.some(([, , , first]) => typeof first === "string");
  if (hasKeys) return VERSION_WITH_KEYS;
  return refs === undefined ? CUT_FILE_VERSION : VERSION_WITH_REFS;
}
