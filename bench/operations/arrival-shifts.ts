import { random } from "../harness/random.ts";
import type { Stream } from "./arrival-traces.ts";

/** Generated changes of level on top of measured delays, which have few of their own. */

/** Each part of a stream with this many messages gets one shift, with probability {@link SHIFTED}. */
const PART = 120;
const SHIFTED = 1 / 4;

/** The delay of the message that comes `after` messages after the shift began; negative before it. */
type Shift = (delayMs: number, after: number) => number;
type Draw = (least: number, most: number) => number;

const SHIFTS: Readonly<Record<string, (draw: Draw) => Shift>> = {
  slowdown(draw) {
    const factor = draw(1.5, 4);
    return (delayMs, after) => (after < 0 ? delayMs : delayMs * factor);
  },
  speedUp(draw) {
    const factor = draw(2, 10);
    return (delayMs, after) => (after < 0 ? delayMs * factor : delayMs);
  },
  ramp(draw) {
    const [slopeMs, messages] = [draw(2, 80), draw(20, 60)];
    return (delayMs, after) => delayMs + slopeMs * Math.max(0, Math.min(after, messages));
  },
  drainingBacklog(draw) {
    const [backlogMs, messages] = [draw(500, 6_000), draw(20, 100)];
    return (delayMs, after) =>
      after < 0 ? delayMs : delayMs + backlogMs * Math.max(0, 1 - after / messages);
  },
  outage(draw) {
    const [addedMs, messages] = [draw(200, 5_000), draw(5, 40)];
    return (delayMs, after) => (after >= 0 && after < messages ? delayMs + addedMs : delayMs);
  },
};

/** Copies of the streams with steps, ramps and recoveries added. The same seed gives the same shifts. */
export function withShifts(streams: readonly Stream[], seed: number): Stream[] {
  const next = random(seed);
  const draw: Draw = (least, most) => least * (most / least) ** next();
  const kinds = Object.values(SHIFTS);
  return streams.map((stream) => {
    const delayMs = stream.delayMs.slice();
    for (let from = 0; from < delayMs.length; from += PART) {
      if (next() >= SHIFTED) continue;
      const length = Math.min(PART, delayMs.length - from);
      const shift = kinds[Math.floor(next() * kinds.length)](draw);
      const begin = Math.floor(length * (0.2 + 0.5 * next()));
      for (let at = 0; at < length; at++)
        delayMs[from + at] = shift(delayMs[from + at], at - begin);
    }
    return { ...stream, delayMs };
  });
}
