/** Whether an agent may run now. Every way to run a turn asks here. */
import { isOver } from "../../base/coordination/registry/agent-state.ts";
import { FROZEN_MARKS, RouteMark } from "../../base/coordination/routing/routes.ts";
import type { AgentCell } from "../cell/cell.ts";
import { needsGeneralPath } from "../cell/cell-extras.ts";
import type { ThreadView } from "../thread/memory.ts";

// Copies, because V8 reads an imported binding again at each use.
const FROZEN = FROZEN_MARKS;
const { REVOKED } = RouteMark;

/** False while the agent is suspended in a turn, frozen, restarting or gone. `marks` are the routes' marks by row. */
export function mayRun(cell: AgentCell | undefined, marks: Uint16Array): cell is AgentCell {
  return cell !== undefined && !cell.busy && cell.alive && (marks[cell.self] & FROZEN) === 0;
}

/**
 * {@link mayRun} for a message that bypasses the mailbox. Nothing may apply that would make a message from the mailbox
 * wait or be turned away: the agent has not stopped, its keys are valid, and it is not slowed for its sends.
 */
export function mayRunAtOnce(
  cell: AgentCell | undefined,
  { routes: { marks }, registry, gauge }: ThreadView,
): cell is AgentCell {
  return (
    mayRun(cell, marks) &&
    !isOver(registry.state[cell.self]) &&
    (marks[cell.self] & REVOKED) === 0 &&
    gauge.delayedUntilMs[cell.self] === 0 &&
    !needsGeneralPath(cell)
  );
}
