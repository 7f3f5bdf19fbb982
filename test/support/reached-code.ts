import { Session } from "node:inspector/promises";

/** V8 block coverage for fuzzing: cases that reach new code are worth mutating further. */
export class ReachedCode {
  readonly #session = new Session();
  /** By function: the blocks that have never run. Functions that have never run are not listed. */
  readonly #unreached = new Map<string, ReadonlySet<string>>();

  async begin(): Promise<void> {
    this.#session.connect();
    await this.#session.post("Profiler.enable");
    await this.#session.post("Profiler.startPreciseCoverage", { callCount: true, detailed: true });
    await this.hasGrown();
  }

  /** Whether any code has run for the first time since the last call. */
  async hasGrown(): Promise<boolean> {
    const { result } = await this.#session.post("Profiler.takePreciseCoverage");
    let hasGrown = false;
    for (const { scriptId, url, functions } of result) {
      if (!url.startsWith("file:")) continue;
      for (const { ranges } of functions) {
        const [whole, ...blocks] = ranges;
        if (whole.count === 0) continue;
        const name = `${scriptId} ${whole.startOffset}`;
        const before = this.#unreached.get(name);
        const idle = blocks
          .filter(({ count }) => count === 0)
          .map(({ startOffset }) => `${startOffset}`);
        const unreached = new Set(
          before === undefined ? idle : idle.filter((at) => before.has(at)),
        );
        if (before === undefined || unreached.size < before.size) hasGrown = true;
        this.#unreached.set(name, unreached);
      }
    }
    return hasGrown;
  }

  async end(): Promise<void> {
    await this.#session.post("Profiler.stopPreciseCoverage");
    this.#session.disconnect();
  }
}
