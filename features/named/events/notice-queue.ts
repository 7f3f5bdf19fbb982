import { BatchQueue } from "../../../base/platform/batch-queue.ts";
import { type Posted, sizeOf } from "./notices.ts";

/** Limit on the notices that wait for one receiver, bytes. */
export const MAX_WAITING_BYTES: number = 64 * 1024 * 1024;

/**
 * Sends notices in order, one batch at a time. Notices over the limit, or that cannot be sent, are dropped: the
 * receiver detects the gap and resumes.
 */
export class NoticeQueue extends BatchQueue<Posted> {
  constructor(batchBytes: number, send: (batch: readonly Posted[]) => Promise<unknown>) {
    super(send, { maxWeight: batchBytes, weigh: ({ agent, notice }) => sizeOf(agent, notice) });
  }

  add(posted: Posted): void {
    if (this.weight < MAX_WAITING_BYTES) this.push(posted);
  }
}
