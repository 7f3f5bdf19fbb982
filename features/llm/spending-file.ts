import { readFileSync } from "node:fs";
import { rename, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { MeshError } from "../../base/api/actor/errors.ts";
import { isRecord, parseJson } from "../../base/coordination/primitives/values.ts";
import { flushDirectory } from "../../base/platform/files/atomic-write.ts";
import { SerialTasks } from "../../base/platform/promises.ts";
import { limitedPurses } from "./budget-shares.ts";
import { fieldsOf } from "./json-fields.ts";
import type { BudgetTree } from "./llm-budget.ts";

const VERSION = 1;

/**
 * Keeps a single node's spending through restarts, and funds the budgets with what the period has left. The returned
 * function resolves when the spending so far is on disk. Reservations are stored as spent, and a request is sent only
 * after that, so a crash cannot forget one that was billed. Both fail with MESH_LLM_SPENDING.
 */
export function openSpendingFile(
  path: string,
  period: string,
  budget: BudgetTree,
): () => Promise<void> {
  const purses = limitedPurses(budget);
  const stored = readSpendingFile(path);
  let written = stored?.text ?? "";
  /** By purse. */
  const used = stored?.period === period ? stored.used : {};
  const writes = new SerialTasks();
  /** The write that has not begun, which all callers share. */
  let next: Promise<void> | undefined;

  function limitOf(purse: number): number {
    return Math.floor(budget.limitOf(purse) as number);
  }

  /** Asynchronous, unlike `replaceFile`, because main does this for each request. */
  async function write(): Promise<void> {
    for (const purse of purses) {
      const amount = limitOf(purse) - budget.freeIn(purse);
      if (amount > 0 || purse in used) used[purse] = amount;
    }
    const text = JSON.stringify({ version: VERSION, period, used });
    if (text === written) return;
    await writeFile(`${path}.new`, text, { mode: 0o600, flush: true });
    await rename(`${path}.new`, path);
    await flushDirectory(dirname(path));
    written = text;
  }

  for (const purse of purses) {
    budget.setElsewhere(purse, used[purse] ?? 0);
    budget.put(purse, limitOf(purse) - (used[purse] ?? 0));
  }
  return function save(): Promise<void> {
    next ??= writes.run(() => {
      next = undefined;
      return write().catch((error) => Promise.reject(unusable(path, error.message)));
    });
    return next;
  };
}

/** Undefined if there is no such file. Throws MESH_LLM_SPENDING. */
export function readSpendingFile(
  path: string,
):
  | { readonly text: string; readonly period: unknown; readonly used: Record<string, number> }
  | undefined {
  let text: string;
  try {
    text = readFileSync(path, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw unusable(path, (error as Error).message);
  }
  const { version, period, used } = fieldsOf(parseJson(text));
  if (version !== VERSION || !isRecord(used) || !Object.values(used).every(Number.isFinite))
    throw unusable(path, "it is damaged or from a newer release; delete it to count from zero");
  return { text, period, used: used as Record<string, number> };
}

function unusable(path: string, why: string): MeshError {
  return new MeshError("MESH_LLM_SPENDING", `budget: cannot use ${path}: ${why}`);
}
