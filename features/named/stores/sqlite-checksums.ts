/** The CRC-32 checksums of the SQLite store, as signed integers. Each covers a value and its key. */
import { crc32 } from "node:zlib";
import type { StoredAgent } from "./store.ts";

const numberBytes = new Uint8Array(16);
const numbers = new DataView(numberBytes.buffer);

/** Covers what a query or a save reads of an agent without reading its record. */
export function headChecksum(name: Uint8Array, revision: number, fields?: string): number {
  return add(fields, add(name, ofNumbers(name.length, revision, 0))) | 0;
}

/** Covers a whole agent. `head` is its {@link headChecksum}. */
export function agentChecksum(head: number, { hash, dueMs, profile, record }: StoredAgent): number {
  return add(record, add(profile, ofNumbers(hash, dueMs ?? Number.POSITIVE_INFINITY, head))) | 0;
}

/** Covers a table row with its key, or a body with its revision. */
export function valueChecksum(
  name: Uint8Array,
  key: Uint8Array | number,
  value: Uint8Array,
): number {
  const ofKey =
    typeof key === "number"
      ? ofNumbers(name.length, key, 0)
      : add(key, ofNumbers(name.length, key.length, 0));
  return add(value, add(name, ofKey)) | 0;
}

/** Whether a stored checksum is the expected one. A value written in format 1 or 2 has none, and passes. */
export function matches(stored: unknown, expected: number): boolean {
  return stored === expected || stored === null;
}

function ofNumbers(first: number, second: number, sum: number): number {
  numbers.setFloat64(0, first, true);
  // Adding 0 turns −0 into 0, as SQLite does.
  numbers.setFloat64(8, second + 0, true);
  return crc32(numberBytes, sum >>> 0);
}

function add(part: Uint8Array | string | undefined, sum: number): number {
  // For an empty buffer, zlib may start again from 0.
  return part === undefined || part.length === 0 ? sum : crc32(part, sum);
}
