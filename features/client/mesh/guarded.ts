/** Runs a function of the application, whose error must not disturb the connection. */
export function guarded(run: () => unknown): void {
  try {
    const result = run();
    if (result instanceof Promise) result.catch(console.error);
  } catch (error) {
    console.error(error);
  }
}
