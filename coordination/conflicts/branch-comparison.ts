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
  const found: Found = { same: 0, onlyExpected: [], onlyReceived: [], contradictions: [] };
  const merged = compare(expected, received, "", found);
  return { ...found, merged };
}

interface Found {
  same: number;
  readonly onlyExpected: string[];
  readonly onlyReceived: string[];
  readonly contradictions: Contradiction[];
}

function compare(expected: unknown, received: unknown, path: string, found: Found): unknown {
  if (isPlainObject(expected) && isPlainObject(received)) {
    const merged: Record<string, unknown> = {};
    for (const name of new Set([...Object.keys(expected), ...Object.keys(received)])) {
      const inner = path === "" ? name : `${path}.${name}`;
      let member: unknown;
      if (!Object.hasOwn(received, name)) {
        note(found.onlyExpected, inner);
        member = expected[name];
      } else if (!Object.hasOwn(expected, name)) {
        note(found.onlyReceived, inner);
        member = received[name];
      } else {
        member = compare(expected[name], received[name], inner, found);
      }
      Object.defineProperty(merged, name, { value: member, enumerable: true, writable: true });
    }
    return merged;
  }
  if (same(expected, received)) {
    found.same++;
    return expected;
  }
  note(found.contradictions, { path, expected, received });
  return expected;
}

function note<T>(places: T[], place: T): void {
  if (places.length < MAX_PLACES) places.push(place);
}

function same(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  const meaning = writeMeaning(a);
  // Values that cannot be compared count as different.
  return meaning !== undefined && meaning === writeMeaning(b);
}
