/**
 * How values are carried. `convert` turns a Map into a plain object, a Set into an array and so on; `exact` carries
 * them as `structuredClone` does, and refuses what it cannot carry.
 */
export type ValueMode = "convert" | "exact";

/** All value modes, the default first. */
export const VALUE_MODES: readonly ValueMode[] = ["convert", "exact"];

/** Deepest nesting in a value; a shared object counts as two levels. Every thread has enough stack for this. */
export const MAX_DEPTH = 1_000;
