/**
 * The timers and children that `init` or `restore` starts when it replaces the state of a running agent, at a rollback or a
 * reload. The incarnation continues, so they would double those that it has already.
 */
import type { AgentCell } from "../cell/cell.ts";
import type { CellTable } from "../cell/cell-table.ts";
import type { IdleTimer } from "../cell/idle-timer.ts";
import { endStartTells } from "./start-tells.ts";

/** A point in an agent's life: the number of its latest timer, its idle timer, and the latest sequence number of its thread. */
export interface StartMark {
  readonly timer: number;
  readonly idle: IdleTimer | undefined;
  readonly sequence: number;
}

/** Call before the hook runs. */
export function markStarts({ ownTimers, host }: AgentCell): StartMark {
  return {
    timer: ownTimers?.last ?? 0,
    idle: ownTimers?.idleTimer,
    sequence: host.thread.sequence,
  };
}

/**
 * Call when the hook has returned its state. If it has spawned children since `mark`, stops those of earlier hooks, and any
 * other child that it has spawned again. Timers follow `CellTimers.replace`.
 *
 * `sameBy` says which children count as the same. Another version of a module has other behavior objects, so a reload
 * compares names, and all children without one are alike.
 */
export function replaceEarlierStarts(
  cells: CellTable,
  cell: AgentCell,
  mark: StartMark,
  sameBy: "behavior" | "name",
): void {
  endStartTells(cell);
  cell.ownTimers?.replace(mark.timer);
  const children = childrenOf(cells, cell);
  const spawned = children.filter((child) => isAfter(child, mark) && isOfHook(child));
  if (spawned.length === 0) return;
  const keyOf = ({ origin, extras }: AgentCell): unknown =>
    sameBy === "name" ? extras?.childName : origin;
  const keys = new Set(spawned.map(keyOf));
  const isReplaced = (child: AgentCell): boolean => isOfHook(child) || keys.has(keyOf(child));
  for (const child of children)
    if (!isAfter(child, mark) && isReplaced(child)) stop(cells, cell, child);
}

/** Ends the timers and children that a hook has started since `mark`, because its state is not used. */
export function undoStarts(cells: CellTable, cell: AgentCell, mark: StartMark): void {
  endStartTells(cell);
  cell.ownTimers?.endAfter(mark.timer, mark.idle);
  stopHookChildren(cells, cell, mark, markStarts(cell));
}

/** Stops the children that hooks have spawned between two marks. */
export function stopHookChildren(
  cells: CellTable,
  cell: AgentCell,
  from: StartMark,
  to: StartMark,
): void {
  for (const child of childrenOf(cells, cell))
    if (isOfHook(child) && isAfter(child, from) && !isAfter(child, to)) stop(cells, cell, child);
}

function childrenOf(cells: CellTable, { self }: AgentCell): AgentCell[] {
  return cells.children.youngestFirst(self).flatMap((row) => cells.cellOf(row) ?? []);
}

function isAfter({ self, host }: AgentCell, { sequence }: StartMark): boolean {
  return host.thread.view.registry.bornAfter[self] > sequence;
}

function isOfHook({ bornIn }: AgentCell): boolean {
  return Number.isNaN(bornIn);
}

/** As at a restart, the parent gets no `terminated`, on which it might spawn the child once more. */
function stop(cells: CellTable, parent: AgentCell, child: AgentCell): void {
  if (cells.cellOf(child.self) !== child) return;
  parent.unwatch(child.ownRef);
  parent.host.stopChild(parent, child.ownRef);
}
