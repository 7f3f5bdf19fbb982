import { isDeepStrictEqual } from "node:util";
import type { Sum } from "./deltas.ts";
import { type PatchedRow, type PatchedRun, setValue, valueIn } from "./patches.ts";
import { memberAt, type StatePath, withMember } from "./state-paths.ts";

/** A remainder below this share of a number is a rounding error. */
const ROUNDING = 1e-12;

/** A number from which a replay has subtracted the changes of interrupted steps. */
export interface Subtraction {
  readonly row: PatchedRow | undefined;
  readonly path: StatePath;
  /** Its value before that. */
  readonly original: number;
  /** The values that those steps had written, and the positions of those that have not ended since. */
  readonly written: number[];
  readonly steps: Set<number>;
  latest: number;
  /** The amount that those steps have not added again yet. */
  remaining: number;
}

/**
 * Corrects subtractions from a maximum or minimum. Only the steps' next attempts tell it from a sum: they bring a sum back
 * to its original value, but leave an extreme as it is, or write their earlier values again.
 */
export class ExtremeValues {
  /** The numbers that may still be extremes. */
  candidates: Subtraction[];
  readonly #run: PatchedRun;

  constructor(run: PatchedRun, candidates: readonly Subtraction[] = []) {
    this.#run = run;
    this.candidates = [...candidates];
  }

  /** Call it when a change of the step at `position` is undone. */
  onUndone(position: number, row: PatchedRow | undefined, path: StatePath, sum: Sum): void {
    const { present, from, to, result } = sum;
    const known = this.candidates.find(
      (each) => each.row?.key === row?.key && isDeepStrictEqual(each.path, path),
    );
    if (known !== undefined) {
      known.written.push(from);
      known.steps.add(position);
      known.latest = result;
      known.remaining += from - to;
    } else if (isBetween(from, to, present)) {
      const steps = new Set([position]);
      this.candidates.push({
        row,
        path,
        original: present,
        written: [from],
        steps,
        latest: result,
        remaining: from - to,
      });
    }
  }

  /** Call it after each change of the transaction, with the steps that have made it, or whose stored change it is. */
  observe(by: readonly { readonly position: number }[], isRestored = false): void {
    this.candidates = this.candidates.filter((each) => {
      const { row, path, latest, original, written, steps } = each;
      const value = memberAt(valueIn(this.#run, row), path)[1] as number;
      if (value === latest) return true;
      each.latest = value;
      const isOwn = by.some(({ position }) => steps.has(position));
      if (isOwn) each.remaining -= value - latest;
      if (Math.abs(each.remaining) <= ROUNDING * Math.abs(original)) return false;
      // A stored change is added in any case, so it is no evidence.
      if (isOwn && isRestored) return true;
      return (!isOwn || written.includes(value)) && isBetween(value, latest, original);
    });
  }

  /** Call it when the step at `position` has its outcome. One that has failed may not have got as far as its change. */
  onEnded(position: number, hasFailed: boolean): void {
    this.observe([]);
    this.candidates = this.candidates.filter(({ row, path, original, steps }) => {
      if (steps.delete(position) && hasFailed) return false;
      if (steps.size > 0) return true;
      setValue(this.#run, row, withMember(valueIn(this.#run, row), [path, original]));
      return false;
    });
  }
}

function isBetween(value: number, a: number, b: number): boolean {
  return Math.min(a, b) < value && value < Math.max(a, b);
}
