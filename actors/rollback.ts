import { isRefusal } from "../api/actor/refusal.ts";
import { asResult } from "../api/actor/result.ts";
import { FRAME_TYPE, FrameKind, frameKind } from "../mailbox/frame.ts";
import { SLOT_FRAME } from "../mailbox/layout.ts";
import type { Dispatcher } from "../runtime/dispatch/dispatcher.ts";
import type { AgentCell } from "./cell.ts";

/**
 * Drops what the open turn of an agent with `snapshot` has changed, without a restart: its state, and the timers,
 * children, `become` and `stop` of that turn, and its durable sends that have not left. `endTurn` settles the turn's
 * message.
 */
export function rollBackTurn(
  { agents, outbox }: Dispatcher,
  cell: AgentCell,
  endTurn: () => void,
): void {
  outbox.dropDurable(cell);
  const { more } = cell;
  const { effects, nextBehavior } = more;
  if (effects !== undefined) {
    cell.behavior = effects.behavior;
    more.timers?.endAfter(effects.lastTimer);
    for (const child of agents.childrenOf(cell.self))
      if (effects.children.includes(child)) agents.stopIndex(child, "stopped");
  }
  more.stopping = false;
  // A pending reload must convert the state that is rolled back to, not the one that is dropped.
  delete more.nextBehavior;
  endTurn();
  if (!agents.checkpoints.isCurrent(cell)) agents.reloadState(cell);
  if (nextBehavior === undefined) return;
  more.nextBehavior = nextBehavior;
  if (!cell.busy) agents.swap.late(cell);
}

/**
 * Sends what a turn has deferred, now that its handler has `returned`. First it does whatever could still fail the
 * turn, and throws what that throws. Returns the slot of the prepared snapshot, for the caller to commit or discard; 0
 * if none.
 */
export function confirmTurn(dispatcher: Dispatcher, cell: AgentCell, returned: unknown): number {
  const { view, agents, answers, operations, outbox } = dispatcher;
  const { slot, more } = cell;
  let snapshot = 0;
  // A turn that has stashed its message neither answers nor saves.
  if (cell.behavior.snapshot !== undefined && more.stash?.at(-1) !== slot) {
    const kind = frameKind(view.custody.words[slot + SLOT_FRAME + FRAME_TYPE]);
    const isOperation = kind === FrameKind.OPERATION;
    if (kind !== FrameKind.SIGNAL && !isRefusal(returned)) {
      const result = asResult(returned);
      const isAnswered = isOperation
        ? operations.respondentOf(slot, cell.self, result) >= 0
        : kind === FrameKind.ASK;
      if (isAnswered) answers.copyOf(result.state === 1 ? result.value : result.conflict);
    }
    if (!isOperation || !operations.onlyLooks(slot)) snapshot = agents.checkpoints.prepare(cell);
  }
  if (more.sends !== undefined) outbox.flush(more.sends);
  return snapshot;
}
