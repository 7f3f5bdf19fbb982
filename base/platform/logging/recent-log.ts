/**
 * The newest log lines of all threads, in a shared ring of fixed slots. It does not depend on where the log is written,
 * and can be read while workers hang or after one has died.
 *
 * A writer takes a ticket, clears its slot's stamp, writes, then stamps the slot with the ticket. A reader accepts a
 * slot whose stamp is the expected one before and after the copy. No thread ever waits.
 */

import { fence } from "../../../mailbox/fence.ts";
import type { LogEntry, LogEntryLevel } from "../../api/services/log-api.ts";

/** Lines that are kept. A power of two, so that tickets may wrap. */
export const RECENT_LINES = 1_024;
/** Bytes that are kept of one line. A longer line is truncated. */
const SLOT_BYTES = 4_096;
/** The next ticket, then a stamp and a length for each slot. */
const HEADER_WORDS = 1 + 2 * RECENT_LINES;
/** Successive limits to which the strings of a long line are truncated until it fits. */
const TEXT_LIMITS = [1_500, 400, 80];

/** Memory for a {@link RecentLog}: 4 MiB, which become resident as lines are written. */
export function recentLogMemory(): SharedArrayBuffer {
  return new SharedArrayBuffer(4 * HEADER_WORDS + RECENT_LINES * SLOT_BYTES);
}

/** One thread's view of the ring. */
export class RecentLog {
  readonly #header: Int32Array;
  readonly #slots: Buffer;

  constructor(memory: SharedArrayBuffer) {
    this.#header = new Int32Array(memory, 0, HEADER_WORDS);
    this.#slots = Buffer.from(memory, 4 * HEADER_WORDS);
  }

  /** Stores a line of pino's JSON, overwriting the oldest. */
  add(line: string): void {
    const text = fits(line) ? line : shortened(line);
    const ticket = Atomics.add(this.#header, 0, 1);
    const slot = ticket & (RECENT_LINES - 1);
    Atomics.store(this.#header, 1 + 2 * slot, 0);
    fence();
    const length = this.#slots.write(text, slot * SLOT_BYTES, SLOT_BYTES);
    Atomics.store(this.#header, 2 + 2 * slot, length);
    Atomics.store(this.#header, 1 + 2 * slot, ticket + 1);
  }

  /** The kept lines, oldest first. A line that is being written is left out. */
  read(): LogEntry[] {
    const next = Atomics.load(this.#header, 0);
    const entries: LogEntry[] = [];
    for (let ticket = next - RECENT_LINES; ticket < next; ticket++) {
      const slot = ticket & (RECENT_LINES - 1);
      const stamp = (ticket + 1) | 0;
      if (stamp === 0 || Atomics.load(this.#header, 1 + 2 * slot) !== stamp) continue;
      const from = slot * SLOT_BYTES;
      const to = from + Atomics.load(this.#header, 2 + 2 * slot);
      const entry = entryOf(this.#slots.toString("utf8", from, to));
      fence();
      if (entry !== undefined && Atomics.load(this.#header, 1 + 2 * slot) === stamp)
        entries.push(entry);
    }
    return entries;
  }
}

function fits(line: string): boolean {
  return Buffer.byteLength(line) <= SLOT_BYTES;
}

function shortened(line: string): string {
  const whole = { ...JSON.parse(line), truncated: true };
  const cut = (record: object, limit: number): string =>
    JSON.stringify(record, (_, value: unknown) =>
      typeof value === "string" && value.length > limit ? `${value.slice(0, limit)}…` : value,
    );
  for (const limit of TEXT_LIMITS) {
    const text = cut(whole, limit);
    if (fits(text)) return text;
  }
  const { level, time, thread, msg } = whole;
  return cut({ level, time, thread, msg: String(msg ?? ""), truncated: true }, 400);
}

function entryOf(line: string): LogEntry | undefined {
  try {
    const { level, time, thread, msg = "", ...fields } = JSON.parse(line);
    return { timeMs: time, level: levelOf(level), thread, message: String(msg), fields };
  } catch {
    // A writer that was a whole lap behind has written into this slot.
    return undefined;
  }
}

function levelOf(pinoLevel: number): LogEntryLevel {
  if (pinoLevel >= 50) return "error";
  if (pinoLevel >= 40) return "warn";
  return pinoLevel >= 30 ? "info" : "debug";
}
