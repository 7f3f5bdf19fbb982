/** Persistent REPL history. */
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";

/** Lines kept. */
export const HISTORY_LINES = 1_000;

/** The history file, oldest line first. Several REPLs may append to it. I/O errors are ignored. */
export class History {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  /** The lines, newest first and deduplicated, as node:readline expects. */
  load(): string[] {
    try {
      const lines = readFileSync(this.#path, "utf8").split("\n").filter(Boolean);
      const newestFirst = [...new Set(lines.reverse())].slice(0, HISTORY_LINES);
      // Compact the file when it reaches twice the limit.
      if (lines.length > 2 * HISTORY_LINES)
        writeFileSync(this.#path, `${newestFirst.toReversed().join("\n")}\n`, { mode: 0o600 });
      return newestFirst;
    } catch {
      return [];
    }
  }

  add(line: string): void {
    try {
      mkdirSync(dirname(this.#path), { recursive: true, mode: 0o700 });
      appendFileSync(this.#path, `${line}\n`, { mode: 0o600 });
    } catch {
      // A read-only home must not disturb a session.
    }
  }
}

/** Path of the history file, in the XDG state directory. */
export function historyPath(env: NodeJS.ProcessEnv): string {
  const state = env.XDG_STATE_HOME || join(env.HOME || homedir(), ".local", "state");
  return join(state, "mesh-30k", "repl-history");
}
