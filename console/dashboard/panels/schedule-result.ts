/** A schedule's last result, for its row in the waiting operations. */
import { element } from "../dom.ts";
import { clockTime, count } from "../words.ts";

/** Maximum characters of the reason for a miss, which may be a user's error. The tooltip has all of it. */
const MAX_REASON = 120;

/** A member of `schedules` in the data of the command `operations`. */
export interface ScheduleStatus {
  readonly name: string;
  readonly last?: {
    readonly arrivalMs: number;
    readonly result?: {
      readonly status: string;
      readonly ready: number;
      readonly selected: number;
    };
    readonly miss?: string;
  };
  readonly silentUntilMs?: number;
}

/** The lines below the row's description. `nowMs` is the mesh's date. */
export function resultLines({ last, silentUntilMs }: ScheduleStatus, nowMs: number): HTMLElement[] {
  const lines = [lastLine(last, nowMs)];
  if (silentUntilMs === undefined) return lines;
  // With its year, because a wrong clock is often years off.
  const date = new Date(silentUntilMs).toLocaleDateString("en-GB", { dateStyle: "medium" });
  return [...lines, element("div", { class: "caption what bad" }, `Silent until ${date}`)];
}

function lastLine(last: ScheduleStatus["last"], nowMs: number): HTMLElement {
  if (last === undefined) return element("div", { class: "caption what" }, "Last: none yet");
  const { arrivalMs, result, miss } = last;
  const text = [
    `Last: ${clockTime(arrivalMs, nowMs)}`,
    result && `${result.status}, ${count(result.ready)} of ${count(result.selected)} READY`,
    miss !== undefined &&
      `missed: ${miss.length > MAX_REASON ? `${miss.slice(0, MAX_REASON - 1)}…` : miss}`,
  ]
    .filter(Boolean)
    .join(" · ");
  if (miss === undefined) return element("div", { class: "caption what" }, text);
  return element("div", { class: "caption what bad", title: miss }, text);
}
