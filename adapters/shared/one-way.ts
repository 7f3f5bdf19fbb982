import { ClockOffset } from "../../coordination/clock-offset.ts";
import type { Stamps } from "./http-answer.ts";

/** The parts of a request's duration, ms. */
export interface OneWay {
  /** Twice the outbound latency, because the impedance model takes half the round trip as the delivery time. */
  readonly rttMs: number;
  readonly processingMs: number;
}

/**
 * Splits timestamped exchanges into outbound, processing and return time. Uses only each remote clock's offset,
 * estimated from its fastest exchanges.
 */
export class OneWayTimes {
  /** By remote system: the agent's index if each agent has its own, otherwise one entry for all. */
  readonly #clocks = new Map<number, ClockOffset>();

  /** `sentMs` and `heardMs` are when the request left and the answer arrived, by the mesh's clock. */
  measure(system: number, sentMs: number, heardMs: number, stamps: Stamps | undefined): OneWay {
    const wholeMs = heardMs - sentMs;
    // Without timestamps, transit cannot be separated from processing, so it all counts as processing.
    if (stamps === undefined) return { rttMs: 0, processingMs: wholeMs };
    const { receivedMs, answeredMs } = stamps;
    let clock = this.#clocks.get(system);
    if (clock === undefined) {
      clock = new ClockOffset();
      this.#clocks.set(system, clock);
    }
    const isPossible = clock.observe(sentMs, receivedMs, answeredMs, heardMs);
    const { reading } = clock;
    if (!isPossible || reading === undefined) return { rttMs: 0, processingMs: wholeMs };
    const processingMs = answeredMs - receivedMs;
    const waysMs = wholeMs - processingMs;
    const thereMs = receivedMs - reading.offsetMs - sentMs;
    return { rttMs: 2 * Math.min(waysMs, Math.max(0, thereMs)), processingMs };
  }
}
