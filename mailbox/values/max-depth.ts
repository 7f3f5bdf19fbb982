/** Deepest nesting in a value; a shared object counts as two levels. Every thread has enough stack for this. */
export const MAX_DEPTH = 1_000;
