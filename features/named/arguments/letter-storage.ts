/** The calls of dead letters in the store. They have the records of large arguments, but are written and deleted in batches. */

import type { CallStorage } from "../../../actors/inspection/call-offloader.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import type { MainParts } from "../main.ts";
import { isDamaged } from "../stores/damage.ts";
import type { Swap } from "../stores/store.ts";
import {
  describedBy,
  descriptionName,
  descriptionRecord,
  ONE_WAY_MS,
  PART_BYTES,
  partName,
  readArguments,
} from "./argument-store.ts";

/** Limits on the calls of one node's dead letters in a database, and in the store in memory, which agents need too, bytes. */
export const MAX_LETTER_BYTES_ON_DISK: number = 4 * 1024 ** 3;
export const MAX_LETTER_BYTES_WITHOUT_DISK: number = 256 * 1024 ** 2;
/** Descriptions that are read at a time. */
const PAGE = 512;
/** Parts that are deleted at a time. A swap needs their bytes. */
const PARTS_PER_SWAP = 64;
/** A description is rewritten at this age, ms, so that a node that is down has the rest of `ONE_WAY_MS` to return. */
const RENEW_AGE_MS = ONE_WAY_MS / 30;

/** The {@link CallStorage} on main, which alone may write records with reserved names. */
export function letterStorage({ main, store, newId }: MainParts, hasDisk: boolean): CallStorage {
  const dateMs = (): number => wallNowMs(main.thread.ports.clock);

  /** The records that exist, with their descriptions. A damaged one cannot be compared, so it is left to `salvage`. */
  async function describe(ids: readonly string[]) {
    const found = await store.load(ids.map(descriptionName));
    return ids.flatMap((id, i) => {
      const record = found[i]?.record;
      return record === undefined || isDamaged(record)
        ? []
        : { id, record, ...describedBy(record) };
    });
  }

  async function removeRecords(names: readonly string[]): Promise<void> {
    const swaps = (await store.load(names)).flatMap((found) =>
      found === undefined ? [] : { name: found.name, expected: found.record, record: undefined },
    );
    if (swaps.length > 0) await store.swap(swaps);
  }

  return {
    maxBytes: hasDisk ? MAX_LETTER_BYTES_ON_DISK : MAX_LETTER_BYTES_WITHOUT_DISK,

    async put(calls) {
      const ids = calls.map(() => newId());
      await store.swap(calls.flatMap((bytes, i) => recordsOf(ids[i], bytes, dateMs())));
      return ids;
    },

    async read(id) {
      try {
        return await readArguments(store, id);
      } catch (error) {
        if (Object(error).code === "MESH_ARGUMENTS_LOST") return undefined;
        throw error;
      }
    },

    async remove(ids) {
      const described = await describe(ids);
      const parts = described.flatMap(({ id, length }) =>
        offsetsOf(length).map((at) => partName(id, at)),
      );
      for (let from = 0; from < parts.length; from += PARTS_PER_SWAP)
        await removeRecords(parts.slice(from, from + PARTS_PER_SWAP));
      // The descriptions go last, so that a sweep finds the parts that a crash leaves behind.
      await removeRecords(described.map(({ id }) => descriptionName(id)));
    },

    async renew(ids) {
      for (let from = 0; from < ids.length; from += PAGE) {
        const swaps = (await describe(ids.slice(from, from + PAGE)))
          .filter(({ storedMs }) => dateMs() - storedMs > RENEW_AGE_MS)
          .map(({ id, record, length }) => ({
            name: descriptionName(id),
            expected: record,
            record: descriptionRecord({ length, storedMs: dateMs(), isOneWay: true }),
          }));
        if (swaps.length > 0) await store.swap(swaps);
      }
    },
  };
}

function offsetsOf(length: number): number[] {
  return Array.from({ length: Math.ceil(length / PART_BYTES) }, (_, i) => i * PART_BYTES);
}

function recordsOf(id: string, bytes: Uint8Array, storedMs: number): Swap[] {
  const description = descriptionRecord({ length: bytes.length, storedMs, isOneWay: true });
  const parts = offsetsOf(bytes.length).map((at) => ({
    name: partName(id, at),
    expected: undefined,
    record: new Uint8Array(bytes.subarray(at, at + PART_BYTES)),
  }));
  return [{ name: descriptionName(id), expected: undefined, record: description }, ...parts];
}
