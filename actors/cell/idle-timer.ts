import { MessageTimer } from "./message-timer.ts";

/** In place of a turn's number, for a call that no rollback undoes. */
export const NO_ROLLBACK = -1;

/** A message with more levels than this counts as another one, so that a cycle ends the comparison. */
const MAX_COMPARED_DEPTH = 8;

/**
 * The timer of `idle`. A call that postpones it changes only `dueMs`. The wheel wakes it at its former time, and it then waits
 * for the rest.
 */
export class IdleTimer extends MessageTimer {
  /** The turn number of the latest call. */
  turnNumber: number = NO_ROLLBACK;
  /** The agent's idle timer before that turn, to which a rollback returns. It is this timer, if the turn has only moved it. */
  earlier: IdleTimer | undefined = undefined;
  /** When `earlier` was due before that turn, ms. */
  earlierDueMs: number = Number.NaN;

  /** Records how to undo a call. `replaced` is the agent's idle timer before that call, and has not been moved yet. */
  recordCall(turnNumber: number, replaced: IdleTimer | undefined): void {
    if (replaced === undefined || turnNumber === NO_ROLLBACK) this.earlier = undefined;
    else if (replaced.turnNumber === turnNumber) {
      this.earlier = replaced.earlier;
      this.earlierDueMs = replaced.earlierDueMs;
    } else {
      this.earlier = replaced;
      this.earlierDueMs = replaced.dueMs;
    }
    // Otherwise each timer would keep all its predecessors in memory.
    if (replaced !== undefined && replaced !== this) replaced.earlier = undefined;
    this.turnNumber = turnNumber;
  }

  /** Whether a call with `message` can move this timer. A hook's timer is not moved, because the next hook would end it. */
  isMovable(message: unknown): boolean {
    return !this.hasFired && !this.isOfHook && isSameData(this.message, message, 0);
  }

  /** `dueMs` is a time of the mesh clock. Returns true if the wheel has changed. */
  moveTo(dueMs: number, isFrozen: boolean): boolean {
    this.isSetInFreeze = isFrozen;
    // The thaw would postpone its place in the wheel, possibly beyond `dueMs`.
    if (dueMs >= this.dueMs && !isFrozen) {
      this.dueMs = dueMs;
      return false;
    }
    this.timers.wheel.cancel(this.id);
    this.schedule(dueMs);
    return true;
  }

  override onThaw(pausedMs: number): void {
    super.onThaw(pausedMs);
    this.earlierDueMs += pausedMs;
  }

  override onTimer(data: number, nowMs: number): void {
    if (this.dueMs > nowMs) this.schedule(this.dueMs);
    else super.onTimer(data, nowMs);
  }
}

/** Whether both are the same primitive, or arrays or plain objects of such data. Any other object differs from its copy. */
function isSameData(copy: unknown, given: unknown, depth: number): boolean {
  if (typeof copy !== "object" || copy === null) return Object.is(copy, given);
  if (typeof given !== "object" || given === null || depth === MAX_COMPARED_DEPTH) return false;
  if (Array.isArray(copy)) {
    if (!Array.isArray(given) || given.length !== copy.length) return false;
    for (let i = 0; i < copy.length; i++)
      if (!isSameData(copy[i], given[i], depth + 1)) return false;
    return true;
  }
  if (!isPlainObject(copy) || !isPlainObject(given)) return false;
  let surplusKeys = 0;
  for (const key in given) {
    if (!(key in copy) || !isSameData(copy[key], given[key], depth + 1)) return false;
    surplusKeys--;
  }
  for (const _ in copy) surplusKeys++;
  return surplusKeys === 0;
}

function isPlainObject(value: object): value is Record<string, unknown> {
  return Object.getPrototypeOf(value) === Object.prototype;
}
