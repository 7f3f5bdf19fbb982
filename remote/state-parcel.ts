import type { PayloadCodec } from "../mailbox/payload.ts";
import type { MessageNames } from "../runtime/journal/finished-messages.ts";
import type { StateChunk } from "../runtime/nodes/sector-moves.ts";
import type { NodeBus } from "./node-bus.ts";

/** Numbers of names in one part: far less than a server takes at once. */
const NAMES_A_PART = 16_384;

/** What a sector takes along. */
export interface Parcel {
  readonly chunks: readonly StateChunk[];
  /** The durable messages that are in these states, as far as is known. */
  readonly finished: MessageNames;
}

/** Whether a sector that begins with it is as one that nobody ever had. */
export function isEmpty({ chunks, finished }: Parcel): boolean {
  return finished.length === 0 && chunks.every(({ states }) => states.length === 0);
}

/** The server answers, and does not have the states. */
export class StatesMissingError extends Error {}

type Part = StateChunk | MessageNames;

/**
 * The states of a sector's agents between its last holder and its next: kept under the epoch of the lease that ended,
 * under which the sector's record names them.
 */
export class StateParcel {
  readonly #bus: NodeBus;
  readonly #codec: PayloadCodec;

  constructor(bus: NodeBus, codec: PayloadCodec) {
    this.#bus = bus;
    this.#codec = codec;
  }

  /** Keeps them for whoever holds the sector after `epoch`; false when they are lost. */
  async leave(sector: number, epoch: number, { chunks, finished }: Parcel): Promise<boolean> {
    const parts: Part[] = [...chunks];
    for (let at = 0; at < finished.length; at += NAMES_A_PART)
      parts.push(finished.slice(at, at + NAMES_A_PART));
    const kept = await Promise.all(
      parts.map((part, i) => this.#bus.keep(nameOf(sector, i), this.#encode([epoch, part]))),
    );
    // Last, and only when all is there: without it nothing of it counts.
    if (kept.includes(false)) return false;
    return this.#bus.keep(`${sector + 1}`, this.#encode([epoch, parts.length]));
  }

  /** What was left under `epoch`. Rejects with StatesMissingError when it is not all there. */
  async fetch(sector: number, epoch: number): Promise<Parcel> {
    const manifest = await this.#read<number>(`${sector + 1}`, epoch);
    const names = Array.from({ length: manifest ?? 0 }, (_, i) => nameOf(sector, i));
    const read = await Promise.all(names.map((name) => this.#read<Part>(name, epoch)));
    const parts = read.filter((part) => part !== undefined);
    if (parts.length !== manifest)
      throw new StatesMissingError(
        `of what was left under epoch ${epoch} the server has ${parts.length} parts`,
      );
    const chunks = parts.filter((part) => "states" in part);
    return { chunks, finished: parts.flatMap((part) => ("states" in part ? [] : part)) };
  }

  /** Whether something is there that was left under `epoch`. */
  async has(sector: number, epoch: number): Promise<boolean> {
    return (await this.#read<number>(`${sector + 1}`, epoch)) !== undefined;
  }

  async #read<T>(name: string, epoch: number): Promise<T | undefined> {
    const bytes = await this.#bus.kept(name);
    if (bytes === undefined || bytes.length === 0) return undefined;
    const [of, value] = this.#codec.decodeBytes(bytes) as [number, T];
    return of === epoch ? value : undefined;
  }

  #encode(value: unknown): Uint8Array {
    const length = this.#codec.encode(value);
    return this.#codec.bytes.slice(0, length);
  }
}

function nameOf(sector: number, part: number): string {
  return `${sector + 1}.${part}`;
}
