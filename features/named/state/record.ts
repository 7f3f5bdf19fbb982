/**
 * The record of a named agent: everything that an action can change, in bytes that do not depend on the mesh's shape.
 * It is the row's snapshot in the journal, and the agent's value in the store. Little-endian:
 *
 *   byte 0        1       2            4         8          16       24               28
 *        ├ format ┼ flags ┼ name bytes ┼ version ┼ revision ┼ due ───┼ schedule bytes ┼ name ┼ schedule ┼ state ┤
 *          u8       u8      u16          u32       f64        f64      u32                     └──── body ──────┘
 *
 * `version` is the kind's. `due` is the time of the earliest scheduled call, Infinity if there is none. The schedule
 * (absent if empty) and the state are MessagePack with inline keys and exact values.
 *
 * An agent that has had rows in a table has format 2. Its body begins with a u32 length and the writes that the store
 * may lack (`stores/row-writes.ts`), and `schedule bytes` includes both.
 *
 * Once the store has those rows, it may trim them from a separately stored body. That body begins with a u32 0 and the
 * u32 length of the writes that it had, because its header, which the journal may have too, still counts them.
 *
 * Formats 3 and 4 are those two with patches in place of the state (`patches.ts`). The store never has them.
 *
 * Formats 5 to 8 are formats 1 to 4 with the results of clients' latest calls (`idempotency/recent-results.ts`). Those
 * follow the schedule, and end with their length as a u16. `schedule bytes` includes both.
 *
 * Formats 9 to 16 are formats 1 to 8 with a list of deleted fields (`first-fields.ts`). It follows the name as JSON, and
 * ends with its length as a u16. `name bytes` includes both.
 */
const FORMAT = 1;
/** Added to the format number if the record has table row writes, patches, results, and deleted fields. */
const [WITH_ROWS, PATCHED, WITH_RESULTS, WITH_DELETED] = [1, 2, 4, 8];
const LAST_FORMAT = FORMAT + WITH_ROWS + PATCHED + WITH_RESULTS + WITH_DELETED;
const DELETED_LENGTH_BYTES = 2;
const NONE_DELETED: readonly string[] = Object.freeze([]);
const RESULTS_LENGTH_BYTES = 2;
const ROWS_LENGTH_BYTES = 4;
const TRIMMED_BYTES = 2 * ROWS_LENGTH_BYTES;
/** An empty list of row writes. */
const NO_WRITES = Uint8Array.of(0);
const FLAGS_AT = 1;
const NAME_BYTES_AT = 2;
const VERSION_AT = 4;
const REVISION_AT = 8;
const DUE_AT = 16;
const SCHEDULE_BYTES_AT = 24;
const HEADER_BYTES = 28;

/** Flag: the agent was destroyed, and the record has no body. */
const DESTROYED = 1;
/**
 * Flag: the record ends after the name, and its body is in the store under the record's revision. A record without this
 * flag is called "whole".
 */
const BODY_IN_STORE = 2;
/** Flag: the record lists every field of `state()` that its state lacked when it was written. */
const LISTS_DELETED = 4;

/** Spare bytes allocated after a resized record, so that the next small changes of length need no allocation. */
const SPARE_BYTES = 16;

const doubleBytes = new Uint8Array(8);
const double = new DataView(doubleBytes.buffer);

/** Largest state, bytes. */
export const MAX_STATE_BYTES: number = 16 * 1024 * 1024;

/** The header of a record. */
export interface RecordHead {
  readonly name: string;
  readonly version: number;
  readonly revision: number;
  readonly dueMs: number;
  readonly isDestroyed: boolean;
  readonly isBodyInStore: boolean;
  /** The fields of `state()` that an action has deleted; undefined if that is not known. */
  readonly deleted?: readonly string[] | undefined;
  /** Byte offsets of the body and of the state, in the record with its body. */
  readonly bodyAt: number;
  readonly stateAt: number;
}

/** Whether this release can read the header of a record. */
export function isKnownFormat(record: Uint8Array): boolean {
  return record.length >= HEADER_BYTES && record[0] >= FORMAT && record[0] <= LAST_FORMAT;
}

/** Whether a later release wrote the record. */
export function isNewerFormat(record: Uint8Array): boolean {
  return record[0] > LAST_FORMAT;
}

/** Reads a header. Throws if the bytes are not a record of this format. */
export function readHead(bytes: Uint8Array): RecordHead {
  const record = Buffer.isBuffer(bytes)
    ? bytes
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  if (!isKnownFormat(record))
    throw new Error(
      `the record has format ${record[0]}, and this release reads up to ${LAST_FORMAT}`,
    );
  const bodyAt = HEADER_BYTES + record.readUInt16LE(NAME_BYTES_AT);
  return {
    name: record.toString("utf8", HEADER_BYTES, deletedAt(record)),
    deleted: deletedIn(record),
    version: record.readUInt32LE(VERSION_AT),
    // `Math.trunc` makes V8 use a small integer. Storing a double in an agent's field would deoptimize the code of
    // every call.
    revision: Math.trunc(record.readDoubleLE(REVISION_AT)),
    dueMs: record.readDoubleLE(DUE_AT),
    isDestroyed: (record[FLAGS_AT] & DESTROYED) !== 0,
    isBodyInStore: (record[FLAGS_AT] & BODY_IN_STORE) !== 0,
    bodyAt,
    stateAt: bodyAt + record.readUInt32LE(SCHEDULE_BYTES_AT),
  };
}

function deletedAt(record: Buffer): number {
  if (((record[0] - FORMAT) & WITH_DELETED) === 0) return bodyAt(record);
  const end = bodyAt(record) - DELETED_LENGTH_BYTES;
  return end - record.readUInt16LE(end);
}

/** {@link RecordHead.deleted}, without reading the rest of the header. */
export function deletedIn(record: Buffer): readonly string[] | undefined {
  if ((record[FLAGS_AT] & LISTS_DELETED) === 0) return undefined;
  if (((record[0] - FORMAT) & WITH_DELETED) === 0) return NONE_DELETED;
  const end = bodyAt(record) - DELETED_LENGTH_BYTES;
  return JSON.parse(record.toString("utf8", deletedAt(record), end));
}

/** Notes in place that a record's state has all fields of `state()`. */
export function markComplete(record: Buffer): void {
  record[FLAGS_AT] |= LISTS_DELETED;
}

/** Builds a whole record in a dedicated buffer. If `state` is undefined, the record marks the agent as destroyed. */
export function createRecord(
  {
    name,
    version,
    revision,
    dueMs,
    deleted,
  }: Pick<RecordHead, "name" | "version" | "revision" | "dueMs" | "deleted">,
  schedule: Uint8Array,
  state: Uint8Array | undefined,
  rows?: Uint8Array,
  results?: Uint8Array,
  isPatches = false,
): Buffer {
  const list = deleted?.length ? JSON.stringify(deleted) : "";
  const listBytes = list === "" ? 0 : Buffer.byteLength(list) + DELETED_LENGTH_BYTES;
  const nameBytes = Buffer.byteLength(name) + listBytes;
  const rowsBytes = rows === undefined ? 0 : ROWS_LENGTH_BYTES + rows.length;
  const resultsBytes = results === undefined ? 0 : results.length + RESULTS_LENGTH_BYTES;
  const scheduleAt = HEADER_BYTES + nameBytes + rowsBytes;
  const stateAt = scheduleAt + schedule.length + resultsBytes;
  // Do not use Node's buffer pool: a long-lived record would keep a whole pool slab from being freed.
  const record = Buffer.allocUnsafeSlow(stateAt + (state?.length ?? 0));
  record[0] = FORMAT + (rows === undefined ? 0 : WITH_ROWS) + (isPatches ? PATCHED : 0);
  if (results !== undefined) record[0] += WITH_RESULTS;
  record[FLAGS_AT] = state === undefined ? DESTROYED : 0;
  if (deleted !== undefined && state !== undefined) record[FLAGS_AT] |= LISTS_DELETED;
  record.writeUInt16LE(nameBytes, NAME_BYTES_AT);
  record.writeUInt32LE(version, VERSION_AT);
  setRevision(record, revision);
  record.writeDoubleLE(dueMs, DUE_AT);
  record.writeUInt32LE(rowsBytes + schedule.length + resultsBytes, SCHEDULE_BYTES_AT);
  record.write(name, HEADER_BYTES);
  if (list !== "") {
    const at = HEADER_BYTES + nameBytes - listBytes;
    record[0] += WITH_DELETED;
    record.writeUInt16LE(record.write(list, at), at + listBytes - DELETED_LENGTH_BYTES);
  }
  if (rows !== undefined)
    record.set(rows, record.writeUInt32LE(rows.length, HEADER_BYTES + nameBytes));
  record.set(schedule, scheduleAt);
  if (results !== undefined) {
    record.set(results, stateAt - resultsBytes);
    record.writeUInt16LE(results.length, stateAt - RESULTS_LENGTH_BYTES);
  }
  if (state !== undefined) record.set(state, stateAt);
  return record;
}

/** Changes the revision of a record in place. */
export function setRevision(record: Buffer, revision: number): void {
  // Copy the bytes directly: this runs for every change, and Buffer's methods are slower because they check their
  // arguments.
  double.setFloat64(0, revision, true);
  for (let i = 0; i < 8; i++) record[REVISION_AT + i] = doubleBytes[i];
}

/**
 * A record of `length` bytes with the same header, name and schedule, for the caller to write the state into. It takes
 * over the memory of `record` if that is about as large, since new memory costs as much as the rest of a call.
 */
export function resized(record: Buffer, length: number): Buffer {
  const { buffer } = record;
  const spare = buffer.byteLength - length;
  if (spare >= 0 && spare <= 2 * SPARE_BYTES) return Buffer.from(buffer, 0, length);
  const larger = Buffer.from(new ArrayBuffer(length + SPARE_BYTES), 0, length);
  record.copy(larger, 0, 0, stateAt(record));
  return larger;
}

/** Offset of the body of a record. */
export function bodyAt(record: Buffer): number {
  return HEADER_BYTES + (record[NAME_BYTES_AT] | (record[NAME_BYTES_AT + 1] << 8));
}

/** Offset of the state in a whole record. */
export function stateAt(record: Buffer): number {
  // Read the bytes directly: this runs for every action, and Buffer's methods are slower because they check their
  // arguments.
  const at = SCHEDULE_BYTES_AT;
  return (
    bodyAt(record) +
    (record[at] | (record[at + 1] << 8) | (record[at + 2] << 16) | (record[at + 3] << 24))
  );
}

/** Whether the record's agent has ever had table rows. */
export function hasRows(record: Uint8Array): boolean {
  return ((record[0] - FORMAT) & WITH_ROWS) !== 0;
}

/** Whether a record has patches in place of its state. */
export function isPatched(record: Uint8Array): boolean {
  return isKnownFormat(record) && ((record[0] - FORMAT) & PATCHED) !== 0;
}

/** A view of the row writes in a whole record; undefined unless it {@link hasRows}. */
export function rowsIn(record: Buffer): Buffer | undefined {
  if (!hasRows(record)) return undefined;
  return record.subarray(bodyAt(record) + ROWS_LENGTH_BYTES, scheduleAt(record));
}

/** The length of {@link rowsIn}, bytes; −1 if the agent has never had table rows. */
export function rowBytesIn(record: Buffer): number {
  return hasRows(record) ? record.readUInt32LE(bodyAt(record)) : -1;
}

/** Replaces the row writes of a whole record in place, by others of the same length. */
export function overwriteRows(record: Buffer, rows: Uint8Array): void {
  record.set(rows, bodyAt(record) + ROWS_LENGTH_BYTES);
}

/** A view of the schedule in a whole record. */
export function scheduleIn(record: Buffer): Buffer {
  return record.subarray(scheduleAt(record), resultsAt(record));
}

/** Whether a whole record has a schedule. */
export function hasSchedule(record: Buffer): boolean {
  return scheduleAt(record) < resultsAt(record);
}

/** The length of {@link resultsIn}, bytes; −1 if the record has none. */
export function resultBytesIn(record: Buffer): number {
  if (((record[0] - FORMAT) & WITH_RESULTS) === 0) return -1;
  return record.readUInt16LE(stateAt(record) - RESULTS_LENGTH_BYTES);
}

/** A view of the results of clients' latest calls in a whole record; undefined if it has none. */
export function resultsIn(record: Buffer): Buffer | undefined {
  if (resultBytesIn(record) < 0) return undefined;
  return record.subarray(resultsAt(record), stateAt(record) - RESULTS_LENGTH_BYTES);
}

/** Replaces the results of a whole record in place, by others of the same length. */
export function overwriteResults(record: Buffer, results: Uint8Array): void {
  record.set(results, resultsAt(record));
}

function resultsAt(record: Buffer): number {
  const length = resultBytesIn(record);
  return length < 0 ? stateAt(record) : stateAt(record) - RESULTS_LENGTH_BYTES - length;
}

function scheduleAt(record: Buffer): number {
  const at = bodyAt(record);
  return hasRows(record) ? at + ROWS_LENGTH_BYTES + record.readUInt32LE(at) : at;
}

/**
 * A whole record as it is once the store has its row writes: `record` itself if it has none, or else a copy. Do not keep
 * the copy for long, because it may be part of Node's buffer pool.
 */
export function withoutRowWrites(record: Buffer): Buffer {
  const rowBytes = rowBytesIn(record);
  const rowsAt = bodyAt(record) + ROWS_LENGTH_BYTES;
  if (rowBytes < 0 || (rowBytes === NO_WRITES.length && record[rowsAt] === NO_WRITES[0]))
    return record;
  const removed = rowBytes - NO_WRITES.length;
  const copy = Buffer.allocUnsafe(record.length - removed);
  record.copy(copy, 0, 0, rowsAt);
  copy.writeUInt32LE(record.readUInt32LE(SCHEDULE_BYTES_AT) - removed, SCHEDULE_BYTES_AT);
  copy.writeUInt32LE(NO_WRITES.length, rowsAt - ROWS_LENGTH_BYTES);
  copy.set(NO_WRITES, rowsAt);
  record.copy(copy, rowsAt + NO_WRITES.length, rowsAt + rowBytes);
  return copy;
}

/** A copy of a record's header and name, flagged to say that the body is in the store. */
export function withoutBody(record: Buffer): Buffer {
  const head = ownCopy(record.subarray(0, bodyAt(record)));
  head[FLAGS_AT] |= BODY_IN_STORE;
  return head;
}

/** The trimmed body of a whole record, for a store that has its rows. Undefined if trimming saves little. */
export function bodyWithoutRows(record: Buffer): Buffer | undefined {
  const rowBytes = rowBytesIn(record);
  if (rowBytes < record.length / 4) return undefined;
  const body = Buffer.alloc(TRIMMED_BYTES + record.length - scheduleAt(record));
  body.writeUInt32LE(rowBytes, ROWS_LENGTH_BYTES);
  record.copy(body, TRIMMED_BYTES, scheduleAt(record));
  return body;
}

/** The inverse of {@link withoutBody}. The body may be trimmed. */
export function withBody(head: Uint8Array, body: Uint8Array): Buffer {
  const record = Buffer.allocUnsafeSlow(head.length + body.length);
  record.set(head);
  record.set(body, head.length);
  record[FLAGS_AT] &= ~BODY_IN_STORE;
  if (rowBytesIn(record) !== 0) return record;
  const rest = record.subarray(head.length + TRIMMED_BYTES);
  const rowBytes = record.readUInt32LE(head.length + ROWS_LENGTH_BYTES);
  const scheduleBytes = record.readUInt32LE(SCHEDULE_BYTES_AT) - ROWS_LENGTH_BYTES - rowBytes;
  const whole = createRecord(
    readHead(head),
    rest.subarray(0, scheduleBytes),
    rest.subarray(scheduleBytes),
    NO_WRITES,
  );
  // Any results were copied along with the schedule.
  whole[0] = head[0];
  return whole;
}

/**
 * Copies bytes into a dedicated buffer, so that keeping or posting the copy does not keep or post Node's whole buffer
 * pool.
 */
export function ownCopy(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}
