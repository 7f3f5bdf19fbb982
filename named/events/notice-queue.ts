import { type Posted, sizeOf } from "./notices.ts";

/** Limit on the notices that wait for one receiver, bytes. */
const MAX_WAITING_BYTES = 64 * 1024 * 1024;

/** Sends notices in order, one batch at a time. It drops what exceeds its limit or cannot be sent: hubs repair that. */
export class NoticeQueue {
  readonly #send: (batch: readonly Posted[]) => Promise<unknown>;
  readonly #batchBytes: number;
  readonly #batches: { readonly notices: Posted[]; bytes: number }[] = [];
  #bytes = 0;
  #isSending = false;

  constructor(batchBytes: number, send: (batch: readonly Posted[]) => Promise<unknown>) {
    this.#batchBytes = batchBytes;
    this.#send = send;
  }

  add(posted: Posted): void {
    const bytes = sizeOf(posted.agent, posted.notice);
    if (this.#bytes + bytes > MAX_WAITING_BYTES) return;
    let batch = this.#batches.at(-1);
    if (batch === undefined || batch.bytes + bytes > this.#batchBytes) {
      batch = { notices: [], bytes: 0 };
      this.#batches.push(batch);
    }
    batch.notices.push(posted);
    batch.bytes += bytes;
    this.#bytes += bytes;
    if (!this.#isSending) void this.#run();
  }

  async #run(): Promise<void> {
    this.#isSending = true;
    // Lets the rest of this cycle join the first batch.
    await undefined;
    for (let batch = this.#batches.shift(); batch !== undefined; batch = this.#batches.shift()) {
      await this.#send(batch.notices).catch(() => {});
      this.#bytes -= batch.bytes;
    }
    this.#isSending = false;
  }
}
