import { random } from "../harness/random.ts";
import type { Stream } from "./arrival-traces.ts";

/** A generated queue that is overloaded in bursts. The measured `queue` trace never has more than a few requests. */

const REQUESTS = 8000;
const MEAN_SERVICE_MS = 120;

/**
 * One server's FIFO queue for about an hour. Bursts of 10 to 600 requests arrive at `load` times the rate that it can
 * serve, and up to a minute apart. A request's service time follows its weight, with some noise.
 */
export function burstyQueue(seed: number, load: number): Stream {
  const next = random(seed);
  const exponential = (mean: number): number => -mean * Math.log(1 - next());
  const column = (): Float64Array => new Float64Array(REQUESTS);
  const [sentMs, delayMs, weight, queue] = [column(), column(), column(), column()];
  let nowMs = 0;
  let freeMs = 0;
  let oldest = 0;
  for (let at = 0, burstEnd = 0; at < REQUESTS; at++) {
    if (at >= burstEnd) {
      burstEnd = at + 10 * 60 ** next();
      nowMs += 60_000 * next();
    }
    nowMs += exponential(MEAN_SERVICE_MS / load);
    while (oldest < at && sentMs[oldest] + delayMs[oldest] <= nowMs) oldest++;
    weight[at] = 0.05 + exponential(0.95);
    freeMs = Math.max(freeMs, nowMs) + MEAN_SERVICE_MS * (0.85 * weight[at] + 0.3 * next());
    sentMs[at] = nowMs;
    delayMs[at] = freeMs - nowMs;
    queue[at] = at - oldest;
  }
  return { agent: `bursts-${load}`, class: "D", sentMs, delayMs, weight, queue };
}
