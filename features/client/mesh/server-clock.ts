import { RemoteClocks } from "../../../base/coordination/clocks/remote-clocks.ts";
import type { SleepWatch } from "../sleep-watch.ts";
import { at, type Cancel, type Timing } from "../timers.ts";

/** The server's wall clock, and timers that follow it as the estimate changes. */
export class ServerClock {
  readonly #timing: Timing;
  readonly #sleeps: SleepWatch;
  readonly #clocks = new RemoteClocks();
  /** By time, and then in the order in which they were set. */
  readonly #timers: { readonly atMs: number; readonly run: () => void }[] = [];
  #stops: Cancel[] = [];

  constructor(timing: Timing, sleeps: SleepWatch) {
    this.#timing = timing;
    this.#sleeps = sleeps;
  }

  nowMs(): number {
    return this.#clocks.toRemote(0, this.#timing.clock.nowMs());
  }

  /** The server has read `serverMs` between these two times of the local clock. */
  observe(sentMs: number, serverMs: number, receivedMs: number): void {
    this.#clocks.observe(0, sentMs, serverMs, serverMs, receivedMs);
    this.#arm();
  }

  /** Calls `run`, which must not throw, once the server's clock has reached `atMs`. */
  at(atMs: number, run: () => void): Cancel {
    const timers = this.#timers;
    const timer = { atMs, run };
    let place = timers.length;
    while (place > 0 && timers[place - 1].atMs > atMs) place--;
    timers.splice(place, 0, timer);
    if (place === 0) this.#arm();
    return () => {
      const index = timers.indexOf(timer);
      if (index >= 0) timers.splice(index, 1);
      if (index === 0) this.#arm();
    };
  }

  #arm(): void {
    for (const stop of this.#stops.splice(0)) stop();
    const timers = this.#timers;
    if (timers.length === 0) return;
    const fire = (): void => {
      const dueMs = Math.max(timers[0].atMs, this.nowMs());
      while (timers[0]?.atMs <= dueMs) timers.shift()?.run();
      this.#arm();
    };
    this.#stops = [
      at(this.#timing, this.#clocks.toMesh(0, timers[0].atMs), fire),
      this.#sleeps.poll(),
    ];
  }
}
