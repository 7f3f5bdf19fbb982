/**
 * Finds the durable message that ends the process. After a crash, a worker notes each recovered message before its turn, and
 * clears the note afterwards. The file is never synced: a message can end the process, but not the system's cache.
 *
 *   byte 24 · row      8          16
 *        ├ origin ─────┼ sequence ┼ deaths ┤      f64 each; all 0 while the row has no such turn
 */

import { constants, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { AttemptHooks } from "../../actors/hooks.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { CutMessage } from "../../api/mesh/cut.ts";
import { attempt } from "../../coordination/primitives/values.ts";
import { FrameFlag } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { runOf } from "../../mailbox/journal-entry.ts";
import { SLOT_DEATHS, SLOT_FRAME } from "../../mailbox/layout.ts";

const FILE = "attempts";
const FIELDS = 3;

/**
 * For a start after a crash: adds to the recovered `messages` the deaths that were counted against them, and returns the
 * descriptor of the file. Throws if the file cannot be opened.
 */
export function openAttemptFile(dataDir: string, messages: readonly CutMessage[]): number {
  const descriptor = openSync(join(dataDir, FILE), constants.O_RDWR | constants.O_CREAT, 0o600);
  const bytes = new Uint8Array(readFileSync(descriptor));
  const notes = new Float64Array(bytes.buffer, 0, Math.floor(bytes.length / 8));
  const deaths = new Map<string, number>();
  for (let at = 0; at + FIELDS <= notes.length; at += FIELDS)
    if (notes[at] !== 0) deaths.set(`${notes[at]} ${notes[at + 1]}`, notes[at + 2]);
  for (const message of deaths.size > 0 ? messages : [])
    Object.assign(message, { deaths: deaths.get(`${message.origin} ${message.sequence}`) ?? 0 });
  return descriptor;
}

/** For any other start. */
export function removeAttemptFile(dataDir: string): void {
  rmSync(join(dataDir, FILE), { force: true });
}

/** A worker's side of the file. */
export class AttemptFile implements AttemptHooks {
  readonly #thread: ThreadContext;
  readonly #descriptor: number;
  readonly #run: number;
  /** The rows that have a note. */
  readonly #open = new Set<number>();

  constructor(thread: ThreadContext, descriptor: number, run: number) {
    this.#thread = thread;
    this.#descriptor = descriptor;
    this.#run = run;
  }

  begin(agent: number, slot: number): void {
    const { words, doubles } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    const origin = Frame.operation(doubles, at);
    if (!Frame.has(words, at, FrameFlag.DURABLE) || runOf(origin) === this.#run) return;
    this.#open.add(agent);
    this.#write(agent, [origin, Frame.sequence(doubles, at), words[slot + SLOT_DEATHS] + 1]);
  }

  end(agent: number): void {
    if (this.#open.size > 0 && this.#open.delete(agent)) this.#write(agent, [0, 0, 0]);
  }

  /** A full disk must not keep the message from its turn, and the journal reports it. */
  #write(agent: number, note: readonly number[]): void {
    const bytes = Float64Array.from(note);
    attempt(() =>
      writeSync(this.#descriptor, bytes, 0, bytes.byteLength, agent * bytes.byteLength),
    );
  }
}
