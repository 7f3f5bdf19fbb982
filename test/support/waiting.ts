export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Waits until `probe` returns a truthy value, and returns it. Throws with the last value after `withinMs`. */
export async function until<T>(
  what: string,
  probe: () => T | Promise<T>,
  withinMs = 20_000,
): Promise<T> {
  const endMs = performance.now() + withinMs;
  for (;;) {
    const seen = await probe();
    if (seen) return seen;
    if (performance.now() > endMs) throw new Error(`${what}: not within ${withinMs} ms`);
    await pause(5);
  }
}
