/** The options of a mesh that no longer exist, each with the advice that its refusal gives. */
export const REMOVED_OPTIONS: ReadonlyMap<string, string> = new Map([
  ["values", "remove it, because values are always copied exactly"],
]);
