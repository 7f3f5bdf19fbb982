import type { Transaction } from "../transaction.ts";
import type { RunRecord, StoredRun } from "./stored/records.ts";

/** `ctx.now()` of the actions that have read it before their first outcome. Most actions never get a `Run`. */
export const firstDates: WeakMap<Transaction, number> = new WeakMap();

/** The seeds of the actions that have drawn a random number, or have become stored runs. */
const seeds = new WeakMap<Transaction, string>();

interface SeededRun {
  readonly stored: StoredRun | undefined;
  readonly storage: { amend(fields: Partial<RunRecord>): void };
}

/** The seed of `ctx.random`, if an attempt has needed one. */
export function drawnSeedOf(transaction: Transaction): string | undefined {
  return (transaction.run as SeededRun | undefined)?.stored?.record.seed ?? seeds.get(transaction);
}

/** The seed of `ctx.random`, which is the same in every attempt of a kept history. */
export function seedOf(transaction: Transaction): string {
  const run = transaction.run as SeededRun | undefined;
  const known = drawnSeedOf(transaction);
  if (known !== undefined) return known;
  const { newSecret, random } = transaction.cell.host.thread.ports;
  const seed = newSecret?.() ?? `${random.next()} ${random.next()}`;
  seeds.set(transaction, seed);
  run?.storage.amend({ seed });
  return seed;
}
