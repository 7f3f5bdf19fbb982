import { createHash } from "node:crypto";

/** The event types of a trace, in the order of their codes. */
export const EVENTS = [
  "cycle",
  "turn",
  "answer",
  "act",
  "fault",
  "frame",
  "thread-lost",
  "thread-back",
  "operation",
  "receipt",
  "incident",
  "dead-letter",
] as const;

export type EventName = (typeof EVENTS)[number];

/** Numbers per record: time, event and two details. */
const FIELDS = 4;
const RECORDS = 1024;

/**
 * Hashes every event of a run with SHA-256: two runs are identical when their hashes are. A record is four
 * little-endian doubles: virtual ms since the start, the event's index in {@link EVENTS}, and two details (such as a
 * thread, an agent or a message).
 */
export class EventTrace {
  readonly #hash = createHash("sha256");
  readonly #buffer = new Float64Array(FIELDS * RECORDS);
  readonly #bytes = new Uint8Array(this.#buffer.buffer);
  readonly #sink: ((bytes: Uint8Array) => void) | undefined;
  readonly #counts = new Float64Array(EVENTS.length);
  #used = 0;
  /** Records so far. */
  length = 0;

  /** `sink` gets the bytes as they come; it must copy what it keeps. */
  constructor(sink?: (bytes: Uint8Array) => void) {
    this.#sink = sink;
  }

  /** How often an event has been recorded. */
  count(event: EventName): number {
    return this.#counts[EVENTS.indexOf(event)];
  }

  note(atMs: number, code: number, a: number, b: number): void {
    const buffer = this.#buffer;
    const at = this.#used;
    buffer[at] = atMs;
    buffer[at + 1] = code;
    buffer[at + 2] = a;
    buffer[at + 3] = b;
    this.#used = at + FIELDS;
    this.length++;
    this.#counts[code]++;
    if (this.#used === buffer.length) this.#flush();
  }

  /** SHA-256 of all records, hexadecimal. Ends the trace. */
  digest(): string {
    this.#flush();
    return this.#hash.digest("hex");
  }

  #flush(): void {
    const bytes = this.#bytes.subarray(0, this.#used * 8);
    this.#used = 0;
    this.#hash.update(bytes);
    this.#sink?.(bytes);
  }
}

/** Event codes: their indexes in {@link EVENTS}. */
export const Event: Readonly<Record<EventName, number>> = Object.freeze(
  Object.fromEntries(EVENTS.map((name, code) => [name, code])),
) as Readonly<Record<EventName, number>>;
