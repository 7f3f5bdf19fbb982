import type { Clock } from "../../../base/api/actor/ports.ts";
import { FIRST_FRAME_MS } from "../../../base/coordination/planning/device-traffic.ts";
import { afterMicrotasks, type Scheduler } from "../../../base/platform/scheduler.ts";

/** Connections that make a burst. Fewer are in the CPU's cache, and say nothing about the time for a large fleet. */
const BURST = 200;
/** Frames after which an earlier estimate has half of its weight. */
const HALF_LIFE = 10_000;
/** The main thread's whole time for a frame, with its encoding and the other traffic meanwhile, per time of its write. */
const PER_WRITE = 2;
const MAX_HOLDS = 3;

/** Has frames to write. */
export interface Flushable {
  /** False if there were none. */
  flush(): boolean;
}

/** Decides when connections write, with one callback for all of them, and learns how long a burst takes. */
export class FlushQueue {
  /** The time for each frame of a burst on this machine, ms. */
  frameMs: number = FIRST_FRAME_MS;
  readonly #clock: Clock;
  readonly #later: Scheduler;
  readonly #holdMs: () => number;
  readonly #due: Flushable[] = [];
  readonly #held: Flushable[] = [];
  #bursts = 0;

  constructor({ clock, later }: { clock: Clock; later: Scheduler }, holdMs: () => number) {
    this.#clock = clock;
    this.#later = later;
    this.#holdMs = holdMs;
  }

  /** Whether hundreds of connections wait to write. */
  get isBursting(): boolean {
    return this.#due.length + this.#held.length >= BURST;
  }

  /** Flushes together with whatever else is sent at this moment. */
  soon(connection: Flushable): void {
    if (this.#due.push(connection) === 1) afterMicrotasks(() => this.#flush(this.#due));
  }

  /** Flushes once every worker has had the time to send its share of an operation. */
  afterWorkers(connection: Flushable): void {
    if (this.#held.push(connection) === 1) this.#hold(MAX_HOLDS);
  }

  /** A burst blocks this thread, so that the other workers' shares could not be read meanwhile. */
  #hold(times: number): void {
    const bursts = this.#bursts;
    this.#later(this.#holdMs(), () => {
      if (this.#bursts > bursts && times > 1) this.#hold(times - 1);
      else this.#flush(this.#held);
    });
  }

  #flush(waiting: Flushable[]): void {
    const startMs = this.#clock.nowMs();
    let frames = 0;
    for (const connection of waiting.splice(0)) if (connection.flush()) frames++;
    if (frames < BURST) return;
    this.#bursts++;
    const measuredMs = (PER_WRITE * (this.#clock.nowMs() - startMs)) / frames;
    this.frameMs = measuredMs + (this.frameMs - measuredMs) * 0.5 ** (frames / HALF_LIFE);
  }
}
