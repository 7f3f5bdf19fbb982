import type { AgentCell } from "./cell.ts";
import type { Dispatcher } from "./dispatcher.ts";

/**
 * Drops what the open turn of an agent with `snapshot` has changed, without a restart: its state, and the timers,
 * children, `become` and `stop` of that turn. `endTurn` settles the turn's message. Messages already sent stay sent.
 */
export function rollBackTurn({ agents }: Dispatcher, cell: AgentCell, endTurn: () => void): void {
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
