/**
 * The latest small result of each of a few clients, which an agent keeps in its record. A client that awaits each call
 * therefore costs its agent no table row. The entries follow each other, little-endian:
 *
 *   byte 0               1              2         10         18      26
 *        ├ session bytes ┼ result bytes ┼ number ─┼ settled ─┼ time ─┼ session ┼ result ┤
 *          u8              u8             f64       f64        f64     ASCII     MessagePack
 */
import { type CallTicket, RESEND_WINDOW_MS } from "../../../base/api/named/client-port.ts";

/** Every commit of the agent writes all entries, so further sessions use its table. */
const MAX_RECENT_SESSIONS = 4;
/** Largest encoded result in a record, bytes. */
export const MAX_RECENT_RESULT_BYTES = 128;
/** The sessions that an entry can name. The mesh's own clients have no others. */
const STORABLE_SESSION = /^[ -~]{1,255}$/;
const [NUMBER_AT, SETTLED_AT, TIME_AT, SESSION_AT] = [2, 10, 18, 26];

/** The result of one call. */
export interface RecentResult extends CallTicket {
  /** When it was stored, ms since the epoch. */
  readonly atMs: number;
  readonly result: Uint8Array;
}

/** Decodes the entries. Their results are views of `bytes`. */
export function readRecent(bytes: Buffer | undefined): RecentResult[] {
  const entries: RecentResult[] = [];
  for (let at = 0; bytes !== undefined && at < bytes.length;) {
    const resultAt = at + SESSION_AT + bytes[at];
    const end = resultAt + bytes[at + 1];
    entries.push({
      session: bytes.toString("latin1", at + SESSION_AT, resultAt),
      number: bytes.readDoubleLE(at + NUMBER_AT),
      settled: bytes.readDoubleLE(at + SETTLED_AT),
      atMs: bytes.readDoubleLE(at + TIME_AT),
      result: bytes.subarray(resultAt, end),
    });
    at = end;
  }
  return entries;
}

/** Encodes the entries. Do not keep the result for long, because it may be part of Node's buffer pool. */
export function writeRecent(entries: readonly RecentResult[]): Buffer {
  let length = 0;
  for (const { session, result } of entries) length += SESSION_AT + session.length + result.length;
  const bytes = Buffer.allocUnsafe(length);
  let at = 0;
  for (const { session, number, settled, atMs, result } of entries) {
    bytes[at] = session.length;
    bytes[at + 1] = result.length;
    bytes.writeDoubleLE(number, at + NUMBER_AT);
    bytes.writeDoubleLE(settled, at + SETTLED_AT);
    bytes.writeDoubleLE(atMs, at + TIME_AT);
    bytes.write(session, at + SESSION_AT, "latin1");
    bytes.set(result, at + SESSION_AT + session.length);
    at += SESSION_AT + session.length + result.length;
  }
  return bytes;
}

/**
 * The entries that must stay next to a new one for `ticket`, whose call was sent at `sentMs`. Undefined if there is no
 * room for it: its client may still resend the call of its present entry, or other clients have all entries.
 */
export function keptBeside(
  entries: readonly RecentResult[],
  ticket: CallTicket,
  sentMs: number,
): RecentResult[] | undefined {
  const kept: RecentResult[] = [];
  for (const entry of entries) {
    if (sentMs >= entry.atMs + RESEND_WINDOW_MS) continue;
    if (entry.session !== ticket.session) kept.push(entry);
    else if (entry.number > ticket.settled) return undefined;
  }
  const hasRoom = kept.length < MAX_RECENT_SESSIONS && STORABLE_SESSION.test(ticket.session);
  return hasRoom ? kept : undefined;
}
