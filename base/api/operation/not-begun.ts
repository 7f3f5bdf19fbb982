/** How an agent hands a task back that it has not begun, so that the task returns to the queue. */
import { isRefusal, RefusalError } from "../actor/refusal.ts";

const CODE = "MESH_NOT_BEGUN";

/** What an agent says when it hands a task back. */
export interface NotBegun {
  /** The delay that its server has asked for, ms. */
  readonly retryAfterMs?: number | undefined;
}

/** The refusal that hands a task back. Use it only for a message whose envelope has `isTask`. */
export function notBegun(why: string, retryAfterMs?: number): RefusalError {
  const data = Number.isFinite(retryAfterMs) ? { retryAfterMs } : undefined;
  return new RefusalError(CODE, why, undefined, data);
}

/** What the agent said, if `error` hands a task back; otherwise undefined. */
export function notBegunIn(error: unknown): NotBegun | undefined {
  return isRefusal(error) && error.code === CODE ? Object(error.data) : undefined;
}
