/**
 * Counts the promises of `later` that have not settled. They exist only in their worker's heap, so a stop waits for them, and
 * their loss is logged. Each thread's total is in shared memory, where main and the thread's successor read it.
 */
import { CONTROL_OPEN_LATERS } from "../../mailbox/layout.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { ThreadView } from "../thread/memory.ts";
import type { AgentCell } from "./cell.ts";

const LOST = "their results are lost, and their messages are not redelivered";

/** Counts a promise until it settles, or its incarnation ends. */
export function countLater(cell: AgentCell, promise: Promise<unknown>): void {
  const { more } = cell;
  const { control } = cell.host.thread.view;
  const onSettled = (): void => {
    if (!cell.alive) return;
    more.openLaters--;
    Atomics.sub(control, CONTROL_OPEN_LATERS, 1);
  };
  more.openLaters++;
  Atomics.add(control, CONTROL_OPEN_LATERS, 1);
  promise.then(onSettled, onSettled);
}

/** Logs the open promises of an incarnation that has ended, and no longer counts them. */
export function abandonLaters(cell: AgentCell, ending: string): void {
  const count = cell.extras?.openLaters ?? 0;
  if (count === 0) return;
  cell.more.openLaters = 0;
  Atomics.sub(cell.host.thread.view.control, CONTROL_OPEN_LATERS, count);
  cell.log.warn({ count }, `the agent was ${ending} with promises of later() open; ${LOST}`);
}

/** The same for the promises of a thread's dead predecessor. */
export function abandonPredecessorLaters({ view, ports }: ThreadContext): void {
  const count = Atomics.exchange(view.control, CONTROL_OPEN_LATERS, 0);
  if (count === 0) return;
  const fields = { worker: view.thread, count };
  ports.log.warn(fields, `the worker died with promises of later() open; ${LOST}`);
}

/** Whether any thread of this process has an open promise. */
export function hasOpenLaters({ threadDoubles }: ThreadView): boolean {
  return threadDoubles.some(({ buffer, byteOffset }) => {
    const control = new Int32Array(buffer, byteOffset, CONTROL_OPEN_LATERS + 1);
    return Atomics.load(control, CONTROL_OPEN_LATERS) > 0;
  });
}
