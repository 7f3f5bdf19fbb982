/** The times of an operation that depend on its T. */

import type { OperationTimes } from "../../actors/thread/wave-gate.ts";
import type { CutClasses } from "../../base/api/mesh/cut.ts";

/** What limits an operation, ms. The two times are of the mesh clock, and do not move with T. */
export interface TimeLimits {
  /** How long it lasts after T. */
  readonly afterMs: number;
  /** The end of its timeout. */
  readonly closeByMs: number;
  /** The end of its time to live. */
  readonly expiresMs: number;
}

/** A T that was given as a date: the wall clock's offset with which it was converted, ms, and the limits. */
export interface DatedTime extends TimeLimits {
  readonly wallOffsetMs: number;
}

/** The times of an operation whose T is `arrivalMs`, or 0 for none. */
export function timesAt(arrivalMs: number, limits: TimeLimits): OperationTimes {
  const { afterMs, closeByMs, expiresMs } = limits;
  const closeMs = arrivalMs === 0 ? closeByMs : Math.min(arrivalMs + afterMs, closeByMs);
  return { arrivalMs, closeMs, deadlineMs: Math.min(closeMs, expiresMs) };
}

/** The remaining phases with their times shifted by `byMs`, for another clock. A date becomes a fixed time. */
export function laterClasses(next: CutClasses, byMs: number): CutClasses {
  const { at, expiresMs } = next;
  return {
    ...next,
    at:
      at.kind === "time"
        ? { kind: "time", atMs: at.atMs + byMs, ...(at.orLater && { orLater: true }) }
        : at,
    expiresMs: expiresMs === null ? null : expiresMs + byMs,
  };
}
