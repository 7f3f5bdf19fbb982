import { readFileSync } from "node:fs";
import { join } from "node:path";
import { attempt, parseJson } from "../../base/coordination/primitives/values.ts";
import { replaceFile } from "../../base/platform/files/atomic-write.ts";
import type { KeptBaseline } from "../../base/trust/crypto/act-baseline.ts";

/** Minimum interval between writes, ms. */
const WRITE_MS = 60_000;

/** Each operator's baseline behavior, by name. */
export type UsualActs = readonly (readonly [name: string, usual: KeptBaseline])[];

/** Stores the operators' baselines in the data directory, so that restarting the mesh does not reset them. */
export class OperatorBaselineFile {
  readonly #path: string;
  #written = "";
  #writtenMs = Number.NEGATIVE_INFINITY;

  constructor(dataDir: string) {
    this.#path = join(dataDir, "operators", "usual.json");
  }

  /** The stored baselines; empty when the file is missing or unreadable. */
  read(): UsualActs {
    this.#written = attempt(() => readFileSync(this.#path, "utf8"), "");
    const kept = parseJson(this.#written);
    // Malformed entries are ignored.
    return Array.isArray(kept) ? (kept.filter(Array.isArray) as unknown as UsualActs) : [];
  }

  /** Writes the baselines if they have changed: at most once a minute, unless `isLast`. */
  write(usual: () => UsualActs, nowMs: number, isLast: boolean): void {
    if (!isLast && nowMs - this.#writtenMs < WRITE_MS) return;
    this.#writtenMs = nowMs;
    const text = JSON.stringify(usual());
    if (text === this.#written || (this.#written === "" && text === "[]")) return;
    try {
      replaceFile(this.#path, Buffer.from(text));
      this.#written = text;
    } catch {
      // The journal and logs report an unwritable disk. This write is retried in a minute.
    }
  }
}
