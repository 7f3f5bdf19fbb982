/**
 * Packs a batch of agents into a few flat arrays, which are copied to another thread much faster than objects for each
 * agent.
 */
import type { StoredAgent } from "./store.ts";

/** The offsets of one agent's values in `numbers`. A missing `dueMs` is NaN, and missing bytes have the length −1. */
const HASH = 0;
const REVISION = 1;
const DUE_MS = 2;
const RECORD_BYTES = 3;
const PROFILE_BYTES = 4;
const ROWS_BYTES = 5;
const NUMBERS = 6;

/** What {@link packAgents} makes. It is never stored. */
export interface PackedAgents {
  readonly names: readonly string[];
  readonly fields: readonly (string | undefined)[];
  readonly numbers: Float64Array;
  /** The record, the profile and the row writes of each agent. */
  readonly bytes: Uint8Array;
}

/** Copies a batch, into `memory` if it fits. */
export function packAgents(agents: readonly StoredAgent[], memory?: Uint8Array): PackedAgents {
  let length = 0;
  for (const { record, profile, rows } of agents)
    length += (record?.length ?? 0) + (profile?.length ?? 0) + (rows?.length ?? 0);
  const numbers = new Float64Array(agents.length * NUMBERS);
  const bytes =
    memory && length <= memory.length ? memory.subarray(0, length) : new Uint8Array(length);
  let end = 0;
  const put = (part: Uint8Array | undefined): number => {
    if (part === undefined) return -1;
    bytes.set(part, end);
    end += part.length;
    return part.length;
  };
  const names = agents.map(({ name, hash, revision, dueMs, record, profile, rows }, i) => {
    const at = i * NUMBERS;
    numbers[at + HASH] = hash;
    numbers[at + REVISION] = revision;
    numbers[at + DUE_MS] = dueMs ?? Number.NaN;
    numbers[at + RECORD_BYTES] = put(record);
    numbers[at + PROFILE_BYTES] = put(profile);
    numbers[at + ROWS_BYTES] = put(rows);
    return name;
  });
  return { names, fields: agents.map(({ fields }) => fields), numbers, bytes };
}

/** The agents of a batch. Their records and profiles are views of its memory. */
export function unpackAgents({ names, fields, numbers, bytes }: PackedAgents): StoredAgent[] {
  const { buffer } = bytes;
  let end = bytes.byteOffset;
  const take = (length: number): Uint8Array | undefined => {
    if (length < 0) return undefined;
    end += length;
    return Buffer.from(buffer, end - length, length);
  };
  return names.map((name, i) => {
    const at = i * NUMBERS;
    return {
      name,
      hash: numbers[at + HASH],
      revision: numbers[at + REVISION],
      dueMs: Number.isNaN(numbers[at + DUE_MS]) ? undefined : numbers[at + DUE_MS],
      record: take(numbers[at + RECORD_BYTES]),
      profile: take(numbers[at + PROFILE_BYTES]),
      rows: take(numbers[at + ROWS_BYTES]),
      fields: fields[i],
    };
  });
}
