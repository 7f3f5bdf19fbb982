import type { AgentCell } from "../../../actors/cell/cell.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { FrameKind } from "../../../mailbox/frame.ts";
import { isDetached } from "../caller-ties.ts";
import { type NamedThread, pause, retryDelayMs } from "../thread.ts";

const STORE = "the store";

/** Whether the agent's present turn is that of a one-way or scheduled call. */
export function isOneWay({ view }: NamedThread, { slot }: AgentCell): boolean {
  return view.custody.kindOf(slot) === FrameKind.TELL;
}

/**
 * Whether the agent's current turn waits for a failing store or disk instead of failing. It does if it has no caller,
 * or is a run.
 */
export function waitsOutOutages(thread: NamedThread, cell: AgentCell): boolean {
  return isDetached(cell) || isOneWay(thread, cell);
}

/**
 * Runs `work` on the store during a turn. During an outage, `work` is retried if the turn {@link waitsOutOutages}, and
 * otherwise rejects.
 */
export async function fromStore<T>(
  thread: NamedThread,
  cell: AgentCell,
  work: () => Promise<T>,
): Promise<T> {
  const { slot } = cell;
  const before = cell.extras?.waitsFor;
  cell.waitsFor(STORE);
  try {
    for (let failures = 0; ; failures++) {
      try {
        return await work();
      } catch (error) {
        const isOutage = error instanceof MeshError && error.code === "MESH_STORE";
        if (!isOutage || !cell.alive || !waitsOutOutages(thread, cell)) throw error;
        cell.waitsFor(error.message);
        await pause(thread, retryDelayMs(failures));
      }
    }
  } finally {
    if (cell.extras && cell.slot === slot)
      cell.extras.waitsFor = before === STORE ? undefined : before;
  }
}
