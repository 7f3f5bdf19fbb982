import type { MovedEvent } from "../../../../actors/events/sector-events.ts";
import { MAX_SENDS } from "../../../../mailbox/sent-digests.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import type { MessageNames } from "../../../../storage/journal/finished-messages.ts";
import type { UnfinishedMessage } from "../../../../storage/journal/orphaned-journal.ts";
import { isEmptyChunk, type StateChunk } from "../gateway/sector-migration.ts";
import type { NodeBus } from "../transport/node-bus.ts";

/** Maximum elements of the `finished` list in one stored part; well below the server's message size limit. */
const NAMES_PER_PART = 16_384;
/** The same for events, bytes, and about what the keys and other fields of each add. */
const EVENT_BYTES_PER_PART = 128 * 1024;
const EVENT_KEYS_BYTES = 100;

/** A handoff: the data that moves with a sector from one node to the next. */
export interface Handoff {
  readonly chunks: readonly StateChunk[];
  /** The ids of the durable messages whose effects are already in these states, so that they are not handled again. */
  readonly finished: MessageNames;
  /** The events that a listener has not finished, in each agent's order; none if absent. */
  readonly events?: readonly MovedEvent[];
  /** Absent if there are none. */
  readonly interrupted?: InterruptedTurns;
}

/**
 * The durable messages whose turns the handover has cut off after they had made durable sends. The next holder takes
 * them before any other message. Otherwise it could first get a sender's copy, which does not record those sends, and
 * would repeat them.
 */
export interface InterruptedTurns {
  readonly messages: readonly UnfinishedMessage[];
  /** The time of the handover on the clock of the messages' deadlines, ms. */
  readonly atMs: number;
}

/** Whether starting from this handoff is the same as starting a new sector. */
export function isEmpty({ chunks, finished, interrupted, events = [] }: Handoff): boolean {
  return (
    finished.length + events.length === 0 && interrupted === undefined && chunks.every(isEmptyChunk)
  );
}

/** The server is reachable, but does not have the states. */
export class StatesMissingError extends Error {}

type EventsPart = { readonly events: MovedEvent[] };
type Part = StateChunk | MessageNames | EventsPart;
type Manifest = [parts: number, interruptedMessages?: number, interruptedAtMs?: number];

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
  async leave(sector: number, epoch: number, handoff: Handoff): Promise<boolean> {
    const { chunks, finished, interrupted, events = [] } = handoff;
    const parts: Part[] = [...chunks, ...partsOf(events)];
    for (let at = 0; at < finished.length; at += NAMES_PER_PART)
      parts.push(finished.slice(at, at + NAMES_PER_PART));
    const keep = (part: unknown, i: number): Promise<boolean> =>
      this.#bus.keep(nameOf(sector, i), this.#codec.encodeBytes([epoch, part]));
    // The manifest counts the messages separately from the parts before them.
    const messages = (interrupted?.messages ?? []).map(storedForm);
    const kept = await Promise.all([...parts, ...messages].map(keep));
    // The manifest commits the handoff, so write it last and only if all parts were stored.
    if (kept.includes(false)) return false;
    const more = interrupted === undefined ? [] : [messages.length, interrupted.atMs];
    return this.#bus.keep(`${sector + 1}`, this.#codec.encodeBytes([epoch, parts.length, ...more]));
  }

  /** The handoff stored under `epoch`. Rejects with StatesMissingError if it is incomplete. */
  async fetch(sector: number, epoch: number): Promise<Handoff> {
    const manifest = await this.#read<Manifest>(`${sector + 1}`, epoch);
    const [count = 0, messageCount = 0, atMs] = manifest ?? [];
    const names = Array.from({ length: count + messageCount }, (_, i) => nameOf(sector, i));
    const read = await Promise.all(names.map((name) => this.#read<[unknown]>(name, epoch)));
    const values = read.filter((part) => part !== undefined).map(([value]) => value);
    if (manifest === undefined || values.length !== names.length)
      throw new StatesMissingError(
        `the handoff of epoch ${epoch} is incomplete: the server has ${values.length} parts`,
      );
    const parts = values.slice(0, count) as Part[];
    const events = parts.flatMap((part) => ("events" in part ? part.events : []));
    const messages = values.slice(count) as UnfinishedMessage[];
    return {
      chunks: parts.filter((part) => "states" in part),
      finished: parts.flatMap((part) => ("states" in part || "events" in part ? [] : part)),
      ...(events.length > 0 && { events }),
      ...(atMs !== undefined && { interrupted: { messages, atMs } }),
    };
  }

  /** Whether a handoff was stored under `epoch`. */
  async has(sector: number, epoch: number): Promise<boolean> {
    return (await this.#read<Manifest>(`${sector + 1}`, epoch)) !== undefined;
  }

  /** The values that follow the epoch in a stored list; undefined if there is no list with this epoch. */
  async #read<Values extends unknown[]>(name: string, epoch: number): Promise<Values | undefined> {
    const bytes = await this.#bus.kept(name);
    if (bytes === undefined || bytes.length === 0) return undefined;
    const [of, ...values] = this.#codec.decodeBytes(bytes) as [number, ...Values];
    return of === epoch ? values : undefined;
  }
}

function partsOf(events: readonly MovedEvent[]): EventsPart[] {
  const parts: EventsPart[] = [];
  let bytes = Number.POSITIVE_INFINITY;
  for (const event of events) {
    if (bytes + event.length > EVENT_BYTES_PER_PART) {
      parts.push({ events: [] });
      bytes = 0;
    }
    parts[parts.length - 1].events.push(event);
    bytes += EVENT_KEYS_BYTES + event.length;
  }
  return parts;
}

/** Without the payload's bytes, which `value` replaces, and without sends that no frame could carry. */
function storedForm({ payload: _, sent, ...message }: UnfinishedMessage): object {
  return { ...message, sent: sent.slice(0, MAX_SENDS) };
}

/** The sector of a stored manifest or part, by its name. */
export function sectorOfPart(name: string): number {
  return Number.parseInt(name, 10) - 1;
}

function nameOf(sector: number, part: number): string {
  return `${sector + 1}.${part}`;
}
