/** The line `clock` of `health`. */
import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import { type CheckLine, checkLine } from "../terminal/check-line.ts";
import { formatDuration, formatMoment } from "../terminal/format.ts";

/** Shows the latest step of the wall clock. It needs no action, because a machine without a clock battery has one at each boot. */
export function clockLines({ clockStep }: MeshStatus): CheckLine<"ok">[] {
  if (clockStep === undefined) return [];
  const { byMs, atMs } = clockStep;
  const how = `${byMs > 0 ? "forward" : "back"} by ${formatDuration(Math.abs(byMs))}`;
  const or = byMs > 0 ? ", or the machine has slept" : "";
  return [checkLine("clock", "ok", `the wall clock was set ${how} at ${formatMoment(atMs)}${or}`)];
}
