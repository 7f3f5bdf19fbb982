import { PayloadCodec } from "../../../mailbox/values/payload.ts";
import type { MessageNames } from "../../../storage/journal/finished-messages.ts";
import { isEmptyChunk, type StateChunk } from "../gateway/sector-migration.ts";
import type { NodeBus } from "../transport/node-bus.ts";

/** Maximum elements of the `finished` list in one stored part; well below the server's message size limit. */
const NAMES_PER_PART = 16_384;

/** A handoff: the data that moves with a sector from one node to the next. */
export interface Handoff {
  readonly chunks: readonly StateChunk[];
  /** The ids of the durable messages whose effects are already in these states, so that they are not handled again. */
  readonly finished: MessageNames;
}

/** Whether starting from this handoff is the same as starting a new sector. */
export function isEmpty({ chunks, finished }: Handoff): boolean {
  return finished.length === 0 && chunks.every(isEmptyChunk);
}

/** The server is reachable, but does not have the states. */
export class StatesMissingError extends Error {}

type Part = StateChunk | MessageNames;

/**
 * Stores the states of a sector's agents between two holders. They are tagged with the epoch of the lease that ended,
 * which is how the sector's record refers to them.
 */
export class HandoffState {
  readonly #bus: NodeBus;
  readonly #codec = PayloadCodec.forwarding();

  constructor(bus: NodeBus) {
    this.#bus = bus;
  }

  /**
   * Stores a handoff for the sector's next holder, tagged with the ending lease's `epoch`. Resolves with false on
   * failure.
   */
  async leave(sector: number, epoch: number, { chunks, finished }: Handoff): Promise<boolean> {
    const parts: Part[] = [...chunks];
    for (let at = 0; at < finished.length; at += NAMES_PER_PART)
      parts.push(finished.slice(at, at + NAMES_PER_PART));
    const kept = await Promise.all(
      parts.map((part, i) =>
        this.#bus.keep(nameOf(sector, i), this.#codec.encodeBytes([epoch, part])),
      ),
    );
    // The manifest commits the handoff, so write it last and only if all parts were stored.
    if (kept.includes(false)) return false;
    return this.#bus.keep(`${sector + 1}`, this.#codec.encodeBytes([epoch, parts.length]));
  }

  /** The handoff stored under `epoch`. Rejects with StatesMissingError if it is incomplete. */
  async fetch(sector: number, epoch: number): Promise<Handoff> {
    const manifest = await this.#read<number>(`${sector + 1}`, epoch);
    const names = Array.from({ length: manifest ?? 0 }, (_, i) => nameOf(sector, i));
    const read = await Promise.all(names.map((name) => this.#read<Part>(name, epoch)));
    const parts = read.filter((part) => part !== undefined);
    if (parts.length !== manifest)
      throw new StatesMissingError(
        `the handoff of epoch ${epoch} is incomplete: the server has ${parts.length} parts`,
      );
    const chunks = parts.filter((part) => "states" in part);
    return { chunks, finished: parts.flatMap((part) => ("states" in part ? [] : part)) };
  }

  /** Whether a handoff was stored under `epoch`. */
  async has(sector: number, epoch: number): Promise<boolean> {
    return (await this.#read<number>(`${sector + 1}`, epoch)) !== undefined;
  }

  async #read<T>(name: string, epoch: number): Promise<T | undefined> {
    const bytes = await this.#bus.kept(name);
    if (bytes === undefined || bytes.length === 0) return undefined;
    const [of, value] = this.#codec.decodeBytes(bytes) as [number, T];
    return of === epoch ? value : undefined;
  }
}

function nameOf(sector: number, part: number): string {
  return `${sector + 1}.${part}`;
}
