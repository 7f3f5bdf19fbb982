/** A turn normally ends with its caller's timeout or abort. These functions let a named agent's turn outlive both. */

import type { AgentCell } from "../../actors/cell/cell.ts";
import { deadlineOf } from "../../actors/cell/current-message.ts";

/** If the open turn's caller aborts, `onAbort` is called instead of aborting the turn's signal. */
export function handleAbort(cell: AgentCell, onAbort: () => void): void {
  cell.more.onAbort = onAbort;
}

/** Makes the open turn outlive its message's deadline. */
export function detachTurn({ more, host }: AgentCell): void {
  more.isDetached = true;
  if (more.deadlineTimer) host.thread.wheel.cancel(more.deadlineTimer);
  more.deadlineTimer = 0;
}

/** Whether {@link detachTurn} was called for the open turn. */
export function isDetached({ extras }: AgentCell): boolean {
  return extras?.isDetached === true;
}

/** Whether the deadline of the open turn's message is still ahead, so that its caller waits. */
export function isAwaited({ host, slot }: AgentCell): boolean {
  const { view, ports } = host.thread;
  return deadlineOf(view, slot) > ports.clock.nowMs();
}
