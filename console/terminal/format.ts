/** Locale-independent formatting of numbers and times for the whole console. */

import { wallClock } from "../../base/platform/clock.ts";

const MINUTE_MS = 60_000;
export const HOUR_MS = 3_600_000;
export const DAY_MS = 86_400_000;

/** Rounds to an integer: `29,847`. An unknown or non-finite value is a dash. */
export function formatNumber(value: number | null | undefined): string {
  if (!isKnown(value)) return "–";
  const digits = Math.abs(Math.round(value)).toString();
  const grouped = digits.replaceAll(/\B(?=(\d{3})+$)/g, ",");
  return Math.round(value) < 0 ? `-${grouped}` : grouped;
}

/** `1 agent`, `29,847 agents`. Pass `many` for an irregular plural. */
export function formatCount(count: number, one: string, many = `${one}s`): string {
  return `${formatNumber(count)} ${count === 1 ? one : many}`;
}

/** `99.5%` of `total`. Never rounds to 100.0% or 0.0% unless that is exact. */
export function formatShare(part: number, total: number): string {
  if (!(total > 0)) return "–";
  const tenths = Math.round((part / total) * 1_000);
  const honest = Math.min(part < total ? 999 : 1_000, Math.max(part > 0 ? 1 : 0, tenths));
  return `${(honest / 10).toFixed(1)}%`;
}

/** `127ms`; `12.3ms` below 100 ms; formatted as a duration from ten seconds up. */
export function formatMs(ms: number | null | undefined): string {
  if (!isKnown(ms)) return "–";
  if (ms >= 10_000) return formatDuration(ms);
  if (ms === 0) return "0ms";
  if (ms < 1) return `${ms.toFixed(3)}ms`;
  return ms < 100 ? `${ms.toFixed(1)}ms` : `${formatNumber(ms)}ms`;
}

/** `3h 27m`, `4m 23s`, `12.3s`, `450ms`: the two largest units. */
export function formatDuration(ms: number | null | undefined): string {
  if (!isKnown(ms)) return "–";
  if (ms < 1_000) return `${Math.round(ms)}ms`;
  // Rounding happens before the unit is chosen: 59.96 s is 1m 0s, not 60.0s.
  if (ms < MINUTE_MS - 50) return `${(ms / 1_000).toFixed(1)}s`;
  const whole = Math.round(ms / 1_000) * 1_000;
  if (whole < HOUR_MS) return twoUnits(whole, MINUTE_MS, "m", 1_000, "s");
  if (whole < DAY_MS) return twoUnits(whole, HOUR_MS, "h", MINUTE_MS, "m");
  return twoUnits(whole, DAY_MS, "d", HOUR_MS, "h");
}

/** `14.2 KiB`. */
export function formatBytes(bytes: number | null | undefined): string {
  if (!isKnown(bytes)) return "–";
  if (bytes < 1_024) return `${formatNumber(bytes)} B`;
  const units = ["KiB", "MiB", "GiB", "TiB"];
  const unit = units.findLastIndex((_, at) => bytes >= 1_024 ** (at + 1));
  return `${(bytes / 1_024 ** (unit + 1)).toFixed(1)} ${units[unit]}`;
}

/** `0.93`; a dash when unknown. */
export function formatRatio(value: number | null | undefined): string {
  return isKnown(value) ? value.toFixed(2) : "–";
}

/** `99.25%`, from a share. Two decimals, because targets such as 99.9% turn on tenths of a percent. */
export function formatPercent(share: number | null | undefined): string {
  return isKnown(share) ? `${(share * 100).toFixed(2)}%` : "–";
}

/** Time of day in UTC, for matching against logs: `14:03:07.123Z`. On another day than that of `nowMs`, it has its date. */
export function formatMoment(
  atMs: number | null | undefined,
  nowMs: number = wallClock.nowMs(),
): string {
  const dated = formatDay(atMs);
  const isToday = isKnown(atMs) && Math.floor(atMs / DAY_MS) === Math.floor(nowMs / DAY_MS);
  return isToday ? dated.slice(dated.indexOf("T") + 1) : dated;
}

/** Like {@link formatMoment}, always with the date. */
export function formatDay(atMs: number | null | undefined): string {
  if (!isKnown(atMs) || atMs <= 0 || atMs > 8_640_000_000_000_000) return "–";
  return new Date(atMs).toISOString();
}

/** True for a finite number, as opposed to a value that was not measured. */
export function isKnown(value: number | null | undefined): value is number {
  return typeof value === "number" && Number.isFinite(value);
}

function twoUnits(ms: number, bigMs: number, big: string, smallMs: number, small: string): string {
  return `${Math.floor(ms / bigMs)}${big} ${Math.floor((ms % bigMs) / smallMs)}${small}`;
}

/** `4 named agents (1 lamp, 3 room)`, from their numbers by kind. */
export function formatNamed(counts: Readonly<Record<string, number>>): string {
  const kinds = Object.entries(counts).map(([kind, count]) => `${formatNumber(count)} ${kind}`);
  const total = Object.values(counts).reduce((sum, count) => sum + count, 0);
  return formatCount(total, "named agent") + (total > 0 ? ` (${kinds.join(", ")})` : "");
}

/** The contents of a snapshot: its named agents, states and messages. A mesh of kinds alone has no states to mention. */
export function formatContents(
  named: Readonly<Record<string, number>> | undefined,
  states: number,
  messages: number,
): string {
  return present([
    named && formatNamed(named),
    (named === undefined || states > 0) && `${formatNumber(states)} states`,
    `${formatNumber(messages)} messages`,
  ]).join(", ");
}

/** The text, cut to `most` characters with an ellipsis. */
export function shortened(text: string, most: number): string {
  return text.length > most ? `${text.slice(0, most - 1)}…` : text;
}

/** The texts among parts that may be left out, written as `condition && text`. */
export function present(parts: readonly (string | false | undefined)[]): string[] {
  return parts.filter((part) => typeof part === "string");
}
