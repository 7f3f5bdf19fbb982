/**
 * Finds out which of an agent's code has called its `ctx`. There is one `ctx`, but while a turn awaits, the continuations
 * of `later` and the callbacks of sockets run too, and their work is not that turn's.
 *
 * A turn that begins while a `later` is open runs in an async scope, which all its continuations inherit. So at most one
 * open `later` has no scope, and a continuation without a scope is taken for that one's. Agents that never overlap pay nothing.
 *
 * That is a guess: a loop that `init` has started looks the same, and a queued job looks like the code that starts it.
 * No runtime can tell those apart, so add no further cases. `docs/later.md` gives users a rule that needs no guess.
 */

import { STARTING } from "../../coordination/registry/agent-state.ts";
import { CONTROL_CURRENT } from "../../mailbox/layout.ts";
import { currentScope, isInCallback } from "../../platform/async-context.ts";
import type { AgentCell } from "./cell.ts";
import type { OpenLater, TurnScope } from "./open-laters.ts";
import { warnOncePerBehavior } from "./warn-once.ts";

const ENVELOPE_OUTSIDE_TURN =
  "ctx.envelope was read outside a turn by an agent that has had several promises of later() open, so it may be another " +
  "message's. Read envelope and signal in the handler and pass them on, and let a callback or a queued job tell its agent";

/**
 * - `handler`: the synchronous part of a turn, or a hook that makes the state.
 * - `awaited`: probably the open turn, after an `await`. An asynchronous callback looks the same.
 * - `later`: a continuation of an open `later`.
 * - `callback`: any other code.
 */
export type Caller = "handler" | "awaited" | "later" | "callback";

/** The code that is calling the cell's `ctx`. */
export function callerOf(cell: AgentCell): Caller {
  const { busy, slot, self } = cell;
  if (slot !== 0 && !busy) return "handler";
  if (runningLater(cell) !== undefined) return "later";
  if (slot !== 0) return isCallback(cell) && !isInOwnScope(cell) ? "callback" : "awaited";
  const { control, registry } = cell.host.thread.view;
  const isHook = busy || registry.state[self] === STARTING || control[CONTROL_CURRENT] === self + 1;
  return isHook ? "handler" : "callback";
}

/** Whether the calling code is, or is taken for, that of the cell's turn or hook. A rollback undoes only such work. */
export function isOfTurn(caller: Caller): boolean {
  return caller === "handler" || caller === "awaited";
}

/** The open `later` whose continuation is calling the cell's `ctx`, if any. */
export function runningLater(cell: AgentCell): OpenLater | undefined {
  const laters = cell.extras?.laters;
  if (laters === undefined || (cell.slot !== 0 && !cell.busy)) return undefined;
  const scope = currentScope() as TurnScope | undefined;
  if (scope !== undefined) return scope.later?.cell === cell ? scope.later : undefined;
  return isCallback(cell) ? undefined : laters.unscoped;
}

/**
 * When a sleep of the calling code must end, ms of the mesh clock; Infinity for never. The deadline of a `later` without
 * a scope is not used, because it would also end a loop that `init` has started.
 */
export function deadlineOfCaller(cell: AgentCell): number {
  const later = runningLater(cell);
  if (later === undefined) return cell.deadlineMs;
  return later.scope === undefined ? Number.POSITIVE_INFINITY : later.deadlineMs;
}

/** Whether a callback is calling that may belong to an open `later`, and not to the suspended turn. */
export function mayBeOfLater(cell: AgentCell): boolean {
  return cell.busy && cell.extras?.laters !== undefined && !isInOwnScope(cell) && isCallback(cell);
}

/** Call when `ctx.envelope` is read in an agent that has had two laters open. */
export function warnIfOutsideTurn(cell: AgentCell): void {
  if (!isOfTurn(callerOf(cell))) warnOncePerBehavior(cell, ENVELOPE_OUTSIDE_TURN);
}

/** Whether a continuation of `later` is calling while another message's turn is open. */
export function isBesideTurn(cell: AgentCell): boolean {
  return cell.slot !== 0 && runningLater(cell) !== undefined;
}

/** Runs `work` as if the cell's suspended turn were not open, so that the turn neither holds it back nor undoes it. */
export function besideTurn<Result>(cell: AgentCell, work: () => Result): Result {
  const { slot, more } = cell;
  const { sends } = more;
  cell.slot = 0;
  more.sends = undefined;
  try {
    return work();
  } finally {
    cell.slot = slot;
    more.sends = sends;
  }
}

/** Another agent's handler can call a callback too, for example through a shared emitter. */
function isCallback(cell: AgentCell): boolean {
  return cell.host.thread.view.control[CONTROL_CURRENT] !== 0 || isInCallback();
}

function isInOwnScope({ extras }: AgentCell): boolean {
  return extras?.scope !== undefined && extras.scope === currentScope();
}

/** Logs work that a turn's end has undone, although it may not have been that turn's. */
export function logUndone(
  cell: AgentCell,
  what: "events" | "timers" | "durable messages",
  count: number,
): void {
  if (count === 0) return;
  const text =
    `${what} were dropped with a turn that did not commit, and may have been a callback's; ` +
    "let a callback tell its agent, and do the work in receive";
  cell.log.warn({ count }, text);
}
