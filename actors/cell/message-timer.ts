import { isDeepStrictEqual } from "node:util";
import {
  NO_TIMER,
  type TimerId,
  type TimerTarget,
  type TimerWheel,
} from "../thread/timer-wheel.ts";

/** A timer that is this late is still on time, because the wheel is no more exact, ms. */
const WHEEL_TICK_MS = 1;

/** A periodic timer may be this share of its period late. Waking a thread costs more than many turns. */
const SLACK_SHARE = 1 / 100;
/** Timers share wakeups at multiples of these, ms. Most periods are multiples of their step, so each firing is equally late. */
const STEPS_MS = [50, 20, 10, 5, 2];

/** The timers of an agent, as one of them sees them. */
export interface TimerOwner {
  readonly cell: { readonly self: number; readonly turn: number };
  readonly wheel: TimerWheel;
  /** The number of its latest timer. */
  readonly last: number;
  /** Sends the message of a timer that is due. */
  send(timer: MessageTimer): void;
}

/** One timer of `once`, `every` or `idle`. It is its own target in the wheel, so that a firing looks nothing up. */
export class MessageTimer implements TimerTarget {
  id: TimerId = NO_TIMER;
  /** The sequence number of its latest message; NaN before the first. */
  sequence: number = Number.NaN;
  /** That message has not had its turn yet, or is stashed. */
  isWaiting = false;
  /** On the mesh clock, ms. */
  dueMs: number = Number.NaN;
  /** `dueMs` was set during the current freeze, so the thaw does not postpone it. */
  isSetInFreeze = false;
  readonly timers: TimerOwner;
  /** Its agent's row. */
  readonly agent: number;
  readonly key: number;
  readonly message: unknown;
  /** 0 for a one-shot timer. */
  readonly periodMs: number;
  /** The turn that started it; NaN when none did, or when code outside that turn has moved it. */
  turn: number;
  /** `init` or `restore` has started it. */
  readonly isOfHook: boolean;
  /** Its agent's next timer: see `timer-set.ts`. */
  next: MessageTimer | undefined = undefined;

  constructor(
    timers: TimerOwner,
    key: number,
    message: unknown,
    periodMs: number,
    isOfHook: boolean,
  ) {
    this.timers = timers;
    this.agent = timers.cell.self;
    this.key = key;
    this.message = message;
    this.periodMs = periodMs;
    this.turn = timers.cell.turn;
    this.isOfHook = isOfHook;
  }

  get hasFired(): boolean {
    return !Number.isNaN(this.sequence);
  }

  /** Whether it is a one-shot timer that has delivered its message. */
  get isSpent(): boolean {
    return this.periodMs === 0 && !this.isWaiting && this.hasFired;
  }

  /** Whether it is of the same type as `other`, and has an equal message. */
  repeats(other: MessageTimer): boolean {
    return (
      this.periodMs > 0 === other.periodMs > 0 && isDeepStrictEqual(this.message, other.message)
    );
  }

  /** `dueMs` is a time of the mesh clock. */
  schedule(dueMs: number): void {
    this.dueMs = dueMs;
    this.id = this.timers.wheel.schedule(wakeupMs(dueMs, this.periodMs), this, 0);
  }

  /** Follows the wheel, which a freeze of `pausedMs` has postponed. A periodic timer returns to its earlier beat. */
  onThaw(pausedMs: number): void {
    if (this.periodMs === 0 && !this.isSetInFreeze) this.dueMs += pausedMs;
    this.isSetInFreeze = false;
  }

  /** Counts whole periods from the due time, so that the timer does not drift and missed periods are skipped. */
  onTimer(_data: number, nowMs: number): void {
    const { dueMs, periodMs } = this;
    const lateMs = nowMs - WHEEL_TICK_MS - dueMs;
    if (periodMs > 0) this.schedule(dueMs + periodMs * Math.max(1, Math.ceil(lateMs / periodMs)));
    if (!this.isWaiting) this.timers.send(this);
  }
}

/** When a timer that is due at `dueMs` fires, ms. */
function wakeupMs(dueMs: number, periodMs: number): number {
  for (const stepMs of STEPS_MS)
    if (stepMs <= periodMs * SLACK_SHARE) return Math.ceil(dueMs / stepMs) * stepMs;
  return dueMs;
}
