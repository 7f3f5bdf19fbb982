/** A service's last 24 hours as a strip: a bar for each outage, and a tick for each restart. */
import { drawing } from "../dom.ts";
import { clockTime, count, duration } from "../words.ts";

/** The time that a strip covers, ms. */
export const STRIP_MS: number = 86_400_000;
/** The strip's own units. An outage is at least a few of them wide, so that a short one shows. */
const [WIDTH, HEIGHT, MIN_BAR] = [288, 14, 2];

/** An entry of the `outages` command. */
export interface Outage {
  readonly service: string;
  readonly startMs: number;
  readonly endMs?: number;
  readonly reason: string;
  readonly restarts: readonly { readonly atMs: number }[];
  readonly isMaintenance?: true;
}

/** Draws the outages of one service. The right end is `nowMs`. */
export function outageStrip(outages: readonly Outage[], nowMs: number): SVGElement {
  const fromMs = nowMs - STRIP_MS;
  const xOf = (atMs: number): number =>
    Math.round(Math.min(WIDTH - MIN_BAR, Math.max(0, ((atMs - fromMs) / STRIP_MS) * WIDTH)));
  const bars = outages.map(({ startMs, endMs, reason, isMaintenance }) => {
    const x = xOf(startMs);
    const width = xOf(endMs ?? nowMs) - x + MIN_BAR;
    const lasted = endMs === undefined ? "still down" : duration(endMs - startMs);
    const box = { x, y: 4, width, height: HEIGHT - 4 };
    const title = drawing("title", {}, `${clockTime(startMs, nowMs)}, ${lasted}: ${reason}`);
    return drawing("rect", { ...box, class: isMaintenance ? "maintenance" : "outage" }, title);
  });
  const restarts = outages.flatMap((each) => each.restarts).filter(({ atMs }) => atMs >= fromMs);
  const ticks = restarts.map(({ atMs }) => {
    const box = { x: xOf(atMs), y: 0, width: MIN_BAR, height: 7, class: "restart" };
    return drawing("rect", box, drawing("title", {}, `restarted at ${clockTime(atMs, nowMs)}`));
  });
  const label = `last 24 hours: outages ${count(outages.length)}, restarts ${count(restarts.length)}`;
  const size = { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none" };
  return drawing(
    "svg",
    { ...size, class: "strip", role: "img", "aria-label": label },
    drawing("rect", { x: 0, y: 4, width: WIDTH, height: HEIGHT - 4, class: "track" }),
    ...bars,
    ...ticks,
  );
}
