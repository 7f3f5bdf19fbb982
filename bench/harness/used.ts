/** The resources that a piece of work used in this process. */
export interface Used<T = void> {
  /** Its result. */
  readonly value: T;
  /** Processor time of all its threads together, ms of one core. */
  readonly coreMs: number;
  /** Wall-clock time, which grows when the machine is busy. */
  readonly elapsedMs: number;
}

/** Measures the resources that this process uses during `act`. */
export async function usedBy<T>(act: () => Promise<T>): Promise<Used<T>> {
  const startMs = performance.now();
  const before = process.cpuUsage();
  const value = await act();
  const { user, system } = process.cpuUsage(before);
  return { value, coreMs: (user + system) / 1_000, elapsedMs: performance.now() - startMs };
}

/** How many cores were busy with it, on average. */
export function coresOf({ coreMs, elapsedMs }: Used<unknown>): number {
  return coreMs / elapsedMs;
}

/** This process's memory after garbage collection, bytes. */
export function liveBytes(): { readonly resident: number; readonly heap: number } {
  globalThis.gc?.();
  const { rss, heapUsed } = process.memoryUsage();
  return { resident: rss, heap: heapUsed };
}
