import { nameTableBytes } from "../../../actors/thread/name-table.ts";
import type { Topology } from "../../../base/coordination/topology/topology.ts";

/** The offsets of the 32-bit words in a row's entry. */
const CONNECTION = 0;
const HASH = 1;
const CAPABILITIES_LOW = 2;
const CAPABILITIES_HIGH = 3;
const SCHEDULES = 4;
const QUEUES = 5;
const INSTANCE = 6;
const ENTRY_WORDS = 7;
/** Bytes of a thread's two counters. */
const THREAD_BYTES = 16;
/** Bytes of a row's time and entry. */
const ROW_BYTES = 8 + ENTRY_WORDS * 4;

/** An online device, as its row's entry describes it. */
export interface Connection {
  /** The number of the connection: above 0, and new each time that a device comes online. */
  readonly connection: number;
  /** The hash of the device's name, as a signed 32-bit integer. */
  readonly hash: number;
  /** See `DeviceSession.schedules`. */
  readonly schedules: boolean;
  readonly queues: boolean;
  /** The hash of `DeviceSession.instance`; never 0. */
  readonly instance: number;
}

function offsetOf(topology: Topology): number {
  return Math.ceil(nameTableBytes(topology) / 8) * 8;
}

/** Bytes of the named rows' shared memory, with a {@link ConnectionTable} after the name table. */
export function withConnectionTableBytes(topology: Topology, threads: number): number {
  return offsetOf(topology) + threads * THREAD_BYTES + topology.agents * ROW_BYTES;
}

/**
 * Records in shared memory which rows have an online device. Main writes the entries and the row's worker reads them,
 * so a replacement worker knows at once which devices are online. An entry is valid only while its hash matches the
 * row's agent.
 */
export class ConnectionTable {
  /** By thread: the number of heartbeats applied to rows. Each worker writes its own counter. */
  readonly heartbeats: Float64Array;
  /**
   * By thread, while the mesh stops: the number of messages that stay in the journal because their devices are offline.
   */
  readonly deferred: Float64Array;
  /** By row, while its device is offline: since when its worker has sent it nothing, ms. That worker writes it. */
  readonly offlineSinceMs: Float64Array;
  readonly #words: Int32Array;

  constructor(memory: SharedArrayBuffer, topology: Topology, threads: number) {
    const at = offsetOf(topology);
    this.heartbeats = new Float64Array(memory, at, threads);
    this.deferred = new Float64Array(memory, at + threads * 8, threads);
    this.offlineSinceMs = new Float64Array(memory, at + threads * THREAD_BYTES, topology.agents);
    this.#words = new Int32Array(
      memory,
      this.offlineSinceMs.byteOffset + this.offlineSinceMs.byteLength,
      topology.agents * ENTRY_WORDS,
    );
  }

  set(
    row: number,
    { connection, hash, schedules, queues, instance }: Connection,
    capabilityBits: readonly number[],
  ): void {
    const at = row * ENTRY_WORDS;
    this.#words[at + HASH] = hash;
    this.#words[at + SCHEDULES] = Number(schedules);
    this.#words[at + QUEUES] = Number(queues);
    this.#words[at + INSTANCE] = instance;
    this.#words.set(capabilityBits, at + CAPABILITIES_LOW);
    Atomics.store(this.#words, at + CONNECTION, connection);
  }

  /** Empties an entry, unless another connection has it by now. */
  clear(row: number, connection: number): void {
    Atomics.compareExchange(this.#words, row * ENTRY_WORDS + CONNECTION, connection, 0);
  }

  /** The connection of the agent with this hash; 0 if it is offline. */
  connectionOf(row: number, hash: number): number {
    const at = row * ENTRY_WORDS;
    const connection = Atomics.load(this.#words, at + CONNECTION);
    return this.#words[at + HASH] === hash ? connection : 0;
  }

  schedules(row: number): boolean {
    return this.#words[row * ENTRY_WORDS + SCHEDULES] === 1;
  }

  queues(row: number): boolean {
    return this.#words[row * ENTRY_WORDS + QUEUES] === 1;
  }

  instanceOf(row: number): number {
    return this.#words[row * ENTRY_WORDS + INSTANCE];
  }

  capabilityBitsOf(row: number): readonly [low: number, high: number] {
    const at = row * ENTRY_WORDS;
    return [this.#words[at + CAPABILITIES_LOW], this.#words[at + CAPABILITIES_HIGH]];
  }
}
