import type { AgentCell } from "../cell/cell.ts";

/**
 * Whether a tell that leaves `cell` now is marked: its turn is, or it may show what a crash would undo. A named agent decides
 * that for each action.
 */
export function marksTells(
  cell: AgentCell,
  flush: { isAheadOfDisk(agent: number): boolean } | undefined,
): boolean {
  return cell.isMarked || (flush?.isAheadOfDisk(cell.self) === true && !cell.isNamed);
}
