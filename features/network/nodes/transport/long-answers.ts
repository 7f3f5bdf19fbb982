/** Keeps the answers that do not fit into one message, while their callers fetch them in pieces. */
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";

/** How long an answer can be fetched, ms. */
const KEPT_MS = 30_000;
/** Maximum size of all kept answers, bytes. */
export const MAX_KEPT_BYTES: number = 256 * 1024 * 1024;

/** The long answers of one node, by caller and request id. */
export class LongAnswers {
  readonly #later: Scheduler;
  readonly #kept = new Map<string, { readonly bytes: Uint8Array; readonly cancel: () => void }>();

  constructor(later: Scheduler) {
    this.#later = later;
  }

  /** Keeps an encoded answer until its last piece is taken. Throws MESH_TOO_MUCH beyond {@link MAX_KEPT_BYTES}. */
  keep(key: string, call: string, bytes: Uint8Array): void {
    const room = this.#kept
      .values()
      .reduce((left, each) => left - each.bytes.length, MAX_KEPT_BYTES);
    if (bytes.length > room) throw tooMuch(call, room, bytes.length);
    this.#kept.set(key, { bytes, cancel: this.#later(KEPT_MS, () => this.#kept.delete(key)) });
  }

  /** At most `length` bytes of an answer, from the byte `from`. Throws MESH_NODE_SILENT if it is no longer kept. */
  take(key: string, from: number, length: number): Uint8Array {
    const answer = this.#kept.get(key);
    if (answer === undefined)
      throw new MeshError("MESH_NODE_SILENT", `a long answer was not fetched within ${KEPT_MS} ms`);
    if (from + length >= answer.bytes.length) {
      answer.cancel();
      this.#kept.delete(key);
    }
    return answer.bytes.subarray(from, from + length);
  }

  /** Forgets all answers. Their timers would keep the process alive. */
  clear(): void {
    for (const { cancel } of this.#kept.values()) cancel();
    this.#kept.clear();
  }
}

/** The error for a request or an answer of `length` bytes. */
export function tooMuch(call: string, maxBytes: number, length: number): MeshError {
  return new MeshError(
    "MESH_TOO_MUCH",
    `${call}: expected at most ${maxBytes} bytes between nodes, got ${length}: ask for less at once`,
  );
}
