/**
 * Compares two contexts property by property, for the BRANCH_AND_RECONCILE strategy. A property that only one has is
 * not a contradiction: the other is merely behind. A property with different values in the two is a contradiction.
 */
import { isPlainObject } from "../primitives/values.ts";
import { writeMeaning } from "./written-value.ts";

/** A path at which the two branches have different values. */
export interface Contradiction {
  /** Property names joined by dots; empty for the root. */
  readonly path: string;
  readonly expected: unknown;
  readonly received: unknown;
}

/** What the comparison of two branches found. */
export interface BranchComparison {
  /** Leaves that are the same in both. */
  readonly same: number;
  /** Paths that only one of them has. */
  readonly onlyExpected: readonly string[];
  readonly onlyReceived: readonly string[];
  readonly contradictions: readonly Contradiction[];
  /** The merged value, valid if there are no contradictions. */
  readonly merged: unknown;
}

/** Most paths listed of each kind; further ones are omitted. */
const MAX_PLACES = 1000;

/** Compares two branches. */
export function compareBranches(expected: unknown, received: unknown): BranchComparison {
  let same = 0;
  const onlyExpected: string[] = [];
  const onlyReceived: string[] = [];
  const contradictions: Contradiction[] = [];
  const merge = (expected: unknown, received: unknown, path: string): unknown => {
    if (!isPlainObject(expected) || !isPlainObject(received)) {
      if (isSame(expected, received)) same++;
      else note(contradictions, { path, expected, received });
      return expected;
    }
    const names = new Set([...Object.keys(expected), ...Object.keys(received)]);
    const members = Array.from(names, (name) => {
      const inner = path === "" ? name : `${path}.${name}`;
      const isExpected = Object.hasOwn(expected, name);
      if (isExpected && Object.hasOwn(received, name))
        return [name, merge(expected[name], received[name], inner)];
      note(isExpected ? onlyExpected : onlyReceived, inner);
      return [name, (isExpected ? expected : received)[name]];
    });
    return Object.fromEntries(members);
  };
  const merged = merge(expected, received, "");
  return { same, onlyExpected, onlyReceived, contradictions, merged };
}

function note<T>(places: T[], place: T): void {
  if (places.length < MAX_PLACES) places.push(place);
}

function isSame(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  const meaning = writeMeaning(a);
  // Values that cannot be compared count as different.
  return meaning !== undefined && meaning === writeMeaning(b);
}
