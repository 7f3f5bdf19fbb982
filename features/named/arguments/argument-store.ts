/**
 * Arguments that do not fit a message wait in the store, and their call has only their id. They are records with
 * reserved names: `#calls.arguments:ID` describes them, and `#calls.arguments:ID.N` are their parts. The store serves
 * other requests between two parts.
 */

import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { retentionDateMs } from "../../../base/platform/dates.ts";
import { SerialTasks } from "../../../base/platform/promises.ts";
import type { MainParts } from "../main.ts";
import { agentDamaged, isDamaged, warnOfDamage } from "../stores/damage.ts";
import { RESERVED_PREFIX, type StoreAccess } from "../stores/store.ts";

const KIND = `${RESERVED_PREFIX}calls.arguments`;
/** The size of each part but the last, bytes. */
export const PART_BYTES: number = 512 * 1024;
const HOUR_MS = 3_600_000;
/**
 * On several nodes: the age at which an awaited call's arguments count as left behind by a crash and are deleted, ms.
 */
const AWAITED_MS = 24 * HOUR_MS;
/**
 * The age at which a one-way call's arguments are deleted, ms. It is long because the call may still wait. A dead letter
 * renews their date each day: see `letter-storage.ts`.
 */
export const ONE_WAY_MS: number = 30 * 24 * HOUR_MS;
const NAMES_PER_PAGE = 512;

/** The record that describes stored arguments. */
export interface Description {
  readonly length: number;
  /** When the arguments were stored, ms since the epoch. */
  readonly storedMs: number;
  readonly isOneWay: boolean;
}

/** Writes and deletes stored arguments. */
export interface ArgumentWriter {
  /** Stores arguments under `id`, and resolves when they are on disk. Rejects with MESH_STORE. */
  put(id: string, bytes: Uint8Array, isOneWay: boolean): Promise<void>;
  /** Deletes the arguments. Never rejects: if deleting fails, they are deleted when they expire. */
  remove(id: string): Promise<void>;
}

/** A worker's call of main's {@link ArgumentWriter}. Without `bytes` it deletes. */
export interface ArgumentRequest {
  readonly type: "arguments";
  readonly id: string;
  readonly bytes?: Uint8Array;
  readonly isOneWay?: boolean;
}

/** The encoded arguments with this id. Rejects with MESH_STORE or MESH_ARGUMENTS_LOST. */
export async function readArguments(store: StoreAccess, id: string): Promise<Uint8Array> {
  const lost = (): never => {
    const text = "the store no longer has this call's large arguments; make the call again";
    throw new MeshError("MESH_ARGUMENTS_LOST", text);
  };
  const description = (await recordOf(store, descriptionName(id))) ?? lost();
  const bytes = new Uint8Array(describedBy(description).length);
  for (let at = 0; at < bytes.length; at += PART_BYTES)
    bytes.set((await recordOf(store, partName(id, at))) ?? lost(), at);
  return bytes;
}

/** Deletes the arguments with this id, by passing each of their records to `remove`. Rejects with the store's error. */
export async function removeArguments(
  store: StoreAccess,
  id: string,
  remove: (name: string, record: Uint8Array | undefined) => Promise<unknown>,
): Promise<void> {
  const description = await recordOf(store, descriptionName(id));
  if (description === undefined) return;
  for (let at = 0; at < describedBy(description).length; at += PART_BYTES) {
    const [part] = await store.load([partName(id, at)]);
    if (part !== undefined) await remove(part.name, part.record);
  }
  await remove(descriptionName(id), description);
}

/** The writer on main, which alone may write records with reserved names. */
export class ArgumentStore implements ArgumentWriter {
  readonly #parts: MainParts;
  readonly #startedMs: number;
  readonly #writes = new SerialTasks();
  readonly #removals = new Set<Promise<void>>();
  #sweptMs = Number.NEGATIVE_INFINITY;

  constructor(parts: MainParts) {
    this.#parts = parts;
    this.#startedMs = parts.main.thread.ports.clock.nowMs();
  }

  async put(id: string, bytes: Uint8Array, isOneWay: boolean): Promise<void> {
    const description: Description = { length: bytes.length, storedMs: this.#wallMs(), isOneWay };
    // Write the description first, so that a sweep can find the parts that a crash leaves behind.
    await this.#swap(descriptionName(id), undefined, descriptionRecord(description));
    for (let at = 0; at < bytes.length; at += PART_BYTES)
      await this.#swap(
        partName(id, at),
        undefined,
        new Uint8Array(bytes.subarray(at, at + PART_BYTES)),
      );
    if (description.storedMs - this.#sweptMs > HOUR_MS) void this.sweep();
  }

  remove(id: string): Promise<void> {
    const removal = removeArguments(this.#parts.store, id, (name, record) =>
      this.#swap(name, record),
    )
      .catch((error) => this.#warn(error))
      .finally(() => this.#removals.delete(removal));
    this.#removals.add(removal);
    return removal;
  }

  /** Resolves when the deletions so far have ended. */
  async settled(): Promise<void> {
    await Promise.all(this.#removals);
  }

  /** Carries out a worker's request to store or delete arguments. */
  serve({ id, bytes, isOneWay = false }: ArgumentRequest): Promise<void> {
    return bytes === undefined ? this.remove(id) : this.put(id, bytes, isOneWay);
  }

  /** Deletes the arguments that have expired. Never rejects. */
  async sweep(): Promise<void> {
    const { store } = this.#parts;
    this.#sweptMs = this.#wallMs();
    try {
      let names = await store.names(KIND, undefined, NAMES_PER_PAGE);
      for (; names.length > 0; names = await store.names(KIND, names.at(-1), NAMES_PER_PAGE))
        for (const name of names) {
          const id = name.slice(KIND.length + 1);
          const record = id.includes(".")
            ? undefined
            : await recordOf(store, name).catch(warnOfDamage);
          if (record !== undefined && this.#hasExpired(describedBy(record))) await this.remove(id);
        }
    } catch (error) {
      this.#warn(error);
    }
  }

  #hasExpired({ storedMs, isOneWay }: Description): boolean {
    const { plan, ports } = this.#parts.main.thread;
    const { clock } = ports;
    const isOlder = (ageMs: number): boolean => retentionDateMs(clock, ageMs) - storedMs > ageMs;
    const uptimeMs = clock.nowMs() - this.#startedMs;
    // Wait an hour after the start: after a long downtime, the calls in the journal must run before their arguments
    // expire.
    if (isOneWay) return isOlder(ONE_WAY_MS) && uptimeMs > HOUR_MS;
    return isOlder(plan.hasNodes ? AWAITED_MS : uptimeMs);
  }

  /**
   * Writes or deletes one record. Writes run one at a time, so a burst of large calls delays other store requests by at
   * most one part.
   */
  async #swap(name: string, expected?: Uint8Array, record?: Uint8Array): Promise<void> {
    const swap = (): Promise<unknown> => this.#parts.store.swap([{ name, expected, record }]);
    await this.#writes.run(swap).catch(storeFailed);
  }

  #wallMs(): number {
    return wallNowMs(this.#parts.main.thread.ports.clock);
  }

  #warn(error: unknown): void {
    const { isRunning, thread } = this.#parts.main;
    const text =
      "a call's large arguments could not be deleted; they stay in the store until they expire";
    if (isRunning) thread.ports.log.warn({ error: thrownMessage(error, 500) }, text);
  }
}

/** The name of the record that describes the arguments with this id. */
export function descriptionName(id: string): string {
  return `${KIND}:${id}`;
}

/** The name of the part that begins at the byte `at`. */
export function partName(id: string, at: number): string {
  return `${KIND}:${id}.${at / PART_BYTES}`;
}

/** A description as it is stored. */
export function descriptionRecord(description: Description): Uint8Array {
  return Buffer.from(JSON.stringify(description));
}

/** The description in a record. */
export function describedBy(record: Uint8Array): Description {
  return JSON.parse(Buffer.from(record).toString());
}

async function recordOf(store: StoreAccess, name: string): Promise<Uint8Array | undefined> {
  const [stored] = await store.load([name]).catch(storeFailed);
  if (isDamaged(stored?.record)) throw agentDamaged(name);
  return stored?.record;
}

function storeFailed(cause: unknown): never {
  const text = `a call's large arguments could not be written to or read from the store: ${thrownMessage(cause, 500)}`;
  throw new MeshError("MESH_STORE", text, { cause });
}
