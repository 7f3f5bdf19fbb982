/**
 * The file that finds the durable message that ends the process. After a crash, a worker notes each recovered message before its
 * turn, and clears the note once that turn is on disk. The file is never synced: a message can end the process, but not the
 * system's cache.
 *
 *   byte 24 · place    8          16
 *        ├ origin ─────┼ sequence ┼ deaths + lateDeaths / 2²⁰ ┤      f64 each; all 0 while the place is free
 */

import { constants, ftruncateSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { AttemptNote, AttemptPlan } from "../../actors/thread/journal-attempts.ts";
import type { CutMessage } from "../../base/api/mesh/cut.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import type { LiveContents } from "./journal-live.ts";

const FILE = "attempts";
const FIELDS = 3;
const NOTE_BYTES = FIELDS * 8;
const LATE_DEATH = 2 ** -20;

/** The note of a free place. */
export const NO_NOTE: AttemptNote = { origin: 0, sequence: 0, deaths: 0, lateDeaths: 0 };

/** A message's key in a map. */
export function keyOfAttempt(origin: number, sequence: number): string {
  return `${origin} ${sequence}`;
}

/** For a start after a crash: opens the file, and keeps the notes of unfinished messages. Throws if it cannot be opened. */
export function openAttemptFile(
  dataDir: string,
  { messages }: Pick<LiveContents<unknown>, "messages">,
): AttemptPlan {
  const descriptor = openSync(join(dataDir, FILE), constants.O_RDWR | constants.O_CREAT, 0o600);
  const bytes = new Uint8Array(readFileSync(descriptor));
  const fields = new Float64Array(bytes.buffer, 0, Math.floor(bytes.length / 8));
  const byMessage = new Map<string, AttemptNote>();
  for (let at = 0; at + FIELDS <= fields.length; at += FIELDS) {
    const [origin, sequence, count] = fields.subarray(at, at + FIELDS);
    if (messages.get(origin)?.has(sequence) !== true) continue;
    // A message that has had two turns in one run has two notes.
    const key = keyOfAttempt(origin, sequence);
    const other = byMessage.get(key) ?? NO_NOTE;
    const deaths = Math.max(other.deaths, Math.floor(count));
    const lateDeaths = Math.max(other.lateDeaths, (count % 1) / LATE_DEATH);
    byMessage.set(key, { origin, sequence, deaths, lateDeaths });
  }
  const notes = [...byMessage.values()];
  writeNotes(descriptor, 0, notes);
  // Notes that stay behind are of finished messages, or copies.
  attempt(() => ftruncateSync(descriptor, notes.length * NOTE_BYTES));
  return { descriptor, notes };
}

/** For any other start. */
export function removeAttemptFile(dataDir: string): void {
  rmSync(join(dataDir, FILE), { force: true });
}

/** The recovered `messages`, each with the deaths that were counted against it. */
export function* withDeaths(
  messages: Iterable<CutMessage>,
  notes: readonly AttemptNote[],
): Iterable<CutMessage> {
  const counts = new Map(
    notes.map((note) => [keyOfAttempt(note.origin, note.sequence), note.deaths]),
  );
  for (const message of messages) {
    const deaths =
      counts.size > 0 && counts.get(keyOfAttempt(message.origin ?? 0, message.sequence));
    yield deaths ? { ...message, deaths } : message;
  }
}

/** Writes notes from a place on. Never throws: a full disk must not keep a message from its turn, and the journal reports it. */
export function writeNotes(descriptor: number, place: number, notes: readonly AttemptNote[]): void {
  const fields = new Float64Array(notes.length * FIELDS);
  for (const [at, { origin, sequence, deaths, lateDeaths }] of notes.entries())
    fields.set([origin, sequence, deaths + lateDeaths * LATE_DEATH], at * FIELDS);
  attempt(() => writeSync(descriptor, fields, 0, fields.byteLength, place * NOTE_BYTES));
}
