import { type ClockReading, RemoteClocks } from "./remote-clocks.ts";

export type { ClockReading };

/** The offset of a single remote clock from the mesh clock: one row of {@link RemoteClocks}. */
export class ClockOffset {
  readonly #clocks: RemoteClocks;
  #reading: ClockReading | undefined;

  /** An exchange is forgotten after at most `exchanges` newer ones, 1 to 64. Throws RangeError for another value. */
  constructor(exchanges = 8) {
    this.#clocks = new RemoteClocks(exchanges);
  }

  /**
   * Records an exchange: sent at `t0Ms` and completed at `t3Ms` by the mesh clock, received at `t1Ms` and answered at
   * `t2Ms` by the remote one. Ignores it and returns false if the times are impossible: not finite, or more time passed
   * there than here.
   */
  observe(t0Ms: number, t1Ms: number, t2Ms: number, t3Ms: number): boolean {
    if (!this.#clocks.observe(0, t0Ms, t1Ms, t2Ms, t3Ms)) return false;
    const { offsetMs, boundMs } = this.#clocks.reading(0) as ClockReading;
    this.#reading = { offsetMs, boundMs };
    return true;
  }

  /** The estimate as of the last exchange; undefined before the first. */
  get reading(): ClockReading | undefined {
    return this.#reading;
  }
}
