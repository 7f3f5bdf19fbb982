import { parentPort, workerData } from "node:worker_threads";
import type { ExchangeData } from "../messages/exchange.ts";
import { type RoundTripSize, roundTrips } from "../messages/round-trips.ts";

/** Data for both sides of the ask over a MessageChannel. */
export interface PostMessageAskData {
  readonly size: RoundTripSize;
}

/** Answered requests are removed in batches of this size. */
const COMPACT_AT = 4_096;

const { role, port, size } = workerData as ExchangeData & PostMessageAskData;
if (role === "consumer") {
  // The asking side. A channel keeps order and the other side answers at once, so an answer always belongs to the
  // oldest request.
  const waiting: ((answer: number) => void)[] = [];
  let oldest = 0;
  port.on("message", (answer: number) => {
    waiting[oldest++](answer);
    if (oldest < COMPACT_AT) return;
    waiting.splice(0, oldest);
    oldest = 0;
  });
  const ask = (value: number): Promise<number> =>
    new Promise((resolve) => {
      waiting.push(resolve);
      port.postMessage(value);
    });
  parentPort?.postMessage(await roundTrips(ask, size));
  port.close();
} else {
  port.on("message", (value: number) => port.postMessage(value + 1));
  parentPort?.postMessage("ready");
}
