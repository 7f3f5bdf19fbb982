/**
 * What is stored of a member besides its state. Custody, the journal and frozen files keep a record like a snapshot, under the
 * subject `RECORD_SUBJECTS + row`. So it commits with the states of its worker.
 *
 *     ├ form, u8 ┼ ref, u32 ┼ born after, f64 ┼ key length, u8 ┼ key ┼ arguments … ┤
 *
 * In the journal, a removed member leaves a record of its ref alone, so that no later member gets it.
 */

/** Above every row. */
export const RECORD_SUBJECTS: number = 2 ** 30;
/** The subject of the record of a highest ref that belongs to no place. */
export const LAST_REF_SUBJECT: number = RECORD_SUBJECTS - 1;

/** No member has this ref, and those of `mesh.add` follow it. What is sent to it becomes a dead letter. */
export const NO_MEMBER_REF: number = 2 ** 29;

/** Maximum characters of the key of an agent or a cluster. */
export const MAX_KEY_LENGTH = 64;

const Form = { MEMBER: 1, REMOVED: 2 } as const;
const KEY_AT = 13;
const HEAD_BYTES = 14;

/** An agent in a live place, or a cluster of a live group. */
export interface Member {
  readonly ref: number;
  /** Empty for a declared agent, which comes with its cluster. */
  readonly key: string;
  /** Encoded with inline keys; empty without any. */
  readonly args: Uint8Array;
  /** The sequence of the last message that its worker sent before it came. See `senderRefOf`. */
  readonly bornAfter: number;
}

/** The stored members of a mesh. */
export interface MemberRecords {
  /** No member has had a higher ref. */
  readonly lastRef: number;
  /** `agent` is the member's row, and `bytes` its record. */
  readonly records: readonly { readonly agent: number; readonly bytes: Uint8Array }[];
}

/** The record of a member. */
export function encodeMember({ ref, key, args, bornAfter }: Member): Uint8Array {
  const bytes = new Uint8Array(HEAD_BYTES + key.length + args.length);
  const view = new DataView(bytes.buffer);
  bytes[0] = Form.MEMBER;
  view.setUint32(1, ref, true);
  view.setFloat64(5, bornAfter, true);
  writeKey(bytes, KEY_AT, key);
  bytes.set(args, HEAD_BYTES + key.length);
  return bytes;
}

/** The record that a removed member leaves. */
export function encodeRemoved(ref: number): Uint8Array {
  const bytes = encodeMember({ ref, key: "", args: new Uint8Array(0), bornAfter: 0 });
  bytes[0] = Form.REMOVED;
  return bytes;
}

/** The member of a record. Its `args` are a view of that. Throws RangeError if the record is too short. */
export function decodeMember(record: Uint8Array): Member {
  const view = new DataView(record.buffer, record.byteOffset, record.length);
  return {
    ref: view.getUint32(1, true),
    key: readKey(record, KEY_AT),
    args: record.subarray(HEAD_BYTES + record[KEY_AT]),
    bornAfter: view.getFloat64(5, true),
  };
}

/** Writes the length of a key at `at`, and then its characters, which are all ASCII. */
export function writeKey(bytes: Uint8Array, at: number, key: string): void {
  bytes[at] = key.length;
  for (let i = 0; i < key.length; i++) bytes[at + 1 + i] = key.charCodeAt(i);
}

/** The inverse of {@link writeKey}. */
export function readKey(bytes: Uint8Array, at: number): string {
  return String.fromCharCode(...bytes.subarray(at + 1, at + 1 + bytes[at]));
}

/** Whether the subject of a snapshot is that of a record. */
export function isRecordSubject(subject: number): boolean {
  return subject >= LAST_REF_SUBJECT;
}

/** The members among snapshots, which are listed by subject; undefined if none of those is a record. */
export function membersAmong(
  snapshots: Iterable<{ readonly agent: number; readonly bytes: Uint8Array }>,
): MemberRecords | undefined {
  const all = [...snapshots].filter(({ agent }) => isRecordSubject(agent));
  if (all.length === 0) return undefined;
  return {
    lastRef: all.reduce((last, { bytes }) => Math.max(last, decodeMember(bytes).ref), 0),
    records: all
      .filter(({ bytes }) => bytes[0] === Form.MEMBER)
      .map(({ agent, bytes }) => ({ agent: agent - RECORD_SUBJECTS, bytes }))
      .sort((a, b) => a.agent - b.agent),
  };
}

/** The inverse of {@link membersAmong}. */
export function snapshotsOfMembers(members: MemberRecords | undefined): MemberRecords["records"] {
  if (members === undefined) return [];
  return [
    { agent: LAST_REF_SUBJECT, bytes: encodeRemoved(members.lastRef) },
    ...members.records.map(({ agent, bytes }) => ({ agent: RECORD_SUBJECTS + agent, bytes })),
  ];
}
