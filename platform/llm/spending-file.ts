import { readFileSync } from "node:fs";
import { open, rename, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { MeshError } from "../../api/actor/errors.ts";
import { isRecord, parseJson } from "../../coordination/primitives/values.ts";
import { SerialTasks } from "../promises.ts";
import { limitedPurses } from "./budget-shares.ts";
import { fieldsOf } from "./json-fields.ts";
import type { BudgetTree } from "./llm-budget.ts";

const VERSION = 1;

/**
 * Keeps a single node's spending through restarts. Reservations are stored as spent, and a request is sent only after
 * `save`, so a crash cannot forget one that was billed.
 */
export class SpendingFile {
  readonly #path: string;
  readonly #period: string;
  readonly #budget: BudgetTree;
  readonly #purses: readonly number[];
  /** By purse. */
  readonly #used: Record<string, number>;
  #written = "";
  readonly #writes = new SerialTasks();
  /** The write that has not begun, which all callers share. */
  #next: Promise<void> | undefined;

  /** Funds the budgets with what the period has left. Throws MESH_LLM_SPENDING if the file cannot be read. */
  constructor(path: string, period: string, budget: BudgetTree) {
    this.#path = path;
    this.#period = period;
    this.#budget = budget;
    this.#purses = limitedPurses(budget);
    this.#used = this.#read();
    for (const purse of this.#purses) {
      const used = this.#used[purse] ?? 0;
      budget.setElsewhere(purse, used);
      budget.put(purse, this.#limitOf(purse) - used);
    }
  }

  /** Resolves when the spending so far is on disk. Rejects with MESH_LLM_SPENDING. */
  save(): Promise<void> {
    this.#next ??= this.#writes.run(() => {
      this.#next = undefined;
      return this.#write().catch((error) => Promise.reject(this.#error(error.message)));
    });
    return this.#next;
  }

  #limitOf(purse: number): number {
    return Math.floor(this.#budget.limitOf(purse) as number);
  }

  #read(): Record<string, number> {
    try {
      this.#written = readFileSync(this.#path, "utf8");
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return {};
      throw this.#error((error as Error).message);
    }
    const { version, period, used } = fieldsOf(parseJson(this.#written));
    if (version !== VERSION || !isRecord(used) || !Object.values(used).every(Number.isFinite))
      throw this.#error("it is damaged or from a newer release; delete it to count from zero");
    return period === this.#period ? (used as Record<string, number>) : {};
  }

  /** Asynchronous, unlike `replaceFile`, because main does this for each request. */
  async #write(): Promise<void> {
    const used = this.#used;
    for (const purse of this.#purses) {
      const amount = this.#limitOf(purse) - this.#budget.freeIn(purse);
      if (amount > 0 || purse in used) used[purse] = amount;
    }
    const text = JSON.stringify({ version: VERSION, period: this.#period, used });
    if (text === this.#written) return;
    await writeFile(`${this.#path}.new`, text, { mode: 0o600, flush: true });
    await rename(`${this.#path}.new`, this.#path);
    const directory = await open(dirname(this.#path));
    await directory.sync().finally(() => directory.close());
    this.#written = text;
  }

  #error(why: string): MeshError {
    return new MeshError("MESH_LLM_SPENDING", `budget: cannot use ${this.#path}: ${why}`);
  }
}
