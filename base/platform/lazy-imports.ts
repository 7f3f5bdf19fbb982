/**
 * The runtime loads rarely used code at its first use, which keeps the start fast. That takes real time, so a test mesh
 * waits for these imports before it does anything else.
 */
const pending = new Set<Promise<unknown>>();

/** Returns `loading`, a dynamic import of the runtime's own code or of a dependency, and counts it until it settles. */
export function trackImport<Module>(loading: Promise<Module>): Promise<Module> {
  const settle = (): void => void pending.delete(loading);
  pending.add(loading);
  loading.then(settle, settle);
  return loading;
}

/** Resolves when this thread's pending imports have settled; undefined if there are none. It never rejects. */
export function pendingImports(): Promise<unknown> | undefined {
  return pending.size === 0 ? undefined : Promise.allSettled(pending);
}
