/** The part of a single node's undo history that outlives its process: the resets of named agents of the last day. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseJson } from "../../base/coordination/primitives/values.ts";
import { readIfPresent, replaceFile } from "../../base/platform/files/atomic-write.ts";
import { resetsOf } from "../../base/platform/files/data-paths.ts";
import type { Step } from "../operator/step-digest.ts";

/** One change, and its inverse where it has one. */
export interface UndoEntry extends Step {
  readonly inverse?: Step | undefined;
  /** Changes confirmed together share this id and are undone together. */
  readonly order?: string | undefined;
}

function pathOf(dataDir: string): string {
  return join(resetsOf(dataDir), "undo.json");
}

/** Whether the change was a reset whose export is still in the data directory. */
export function isCopiedReset(dataDir: string, { inverse }: UndoEntry): boolean {
  const id = inverse?.command === "restart" ? inverse.args.restore : undefined;
  return typeof id === "string" && existsSync(join(resetsOf(dataDir), `${id}.jsonl`));
}

/** The history that an earlier process has left. A damaged file counts as none; `restart --restore` works without it. */
export function readUndoEntries(dataDir: string): readonly UndoEntry[] {
  const entries = parseJson(readIfPresent(pathOf(dataDir)) ?? "[]");
  return Array.isArray(entries)
    ? entries.filter((entry) => typeof entry?.command === "string")
    : [];
}

/**
 * Stores the history from its first such reset. Later changes of other sorts stay without their inverse, so that `undo`
 * does not take a reset for the last change. Throws the file system's errors.
 */
export function writeUndoEntries(dataDir: string, entries: readonly UndoEntry[]): void {
  const path = pathOf(dataDir);
  const first = entries.findIndex((entry) => isCopiedReset(dataDir, entry));
  if (first < 0) {
    rmSync(path, { force: true });
    return;
  }
  const stored = entries
    .slice(first)
    .map((entry) =>
      isCopiedReset(dataDir, entry)
        ? entry
        : { command: entry.command, args: {}, order: entry.order },
    );
  replaceFile(path, Buffer.from(JSON.stringify(stored)));
}
