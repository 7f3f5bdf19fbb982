/** Sends webhook notifications: signed, with an idempotency key, retried with backoff, from a bounded queue. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ThreadPorts } from "../../../../actors/thread/context.ts";
import { type BackOff, backOffMs } from "../../../../base/platform/back-off.ts";
import { originOf } from "../../../../base/platform/http/http-pool.ts";
import { withCollections } from "../../../../base/platform/json-collections.ts";
import type { WebhookTarget } from "../shared/request-signature.ts";
import { WebhookClient } from "../shared/webhook-client.ts";

/** Maximum notifications in flight. Further ones are dropped and logged. */
const MAX_NOTICES = 1000;
const ATTEMPTS = 10;
const BACK_OFF: BackOff = { firstMs: 500, mostMs: 60_000 };

/** JSON has no bigints, but a question can contain any value. */
function withBigints(name: string, value: unknown): unknown {
  return typeof value === "bigint" ? `${value}n` : withCollections(name, value);
}

type NoticePorts = Pick<ThreadPorts, "clock" | "random" | "log">;

/** The notification queue of one sender. */
export class WebhookNotices {
  readonly #target: WebhookTarget;
  readonly #ports: NoticePorts;
  readonly #client: WebhookClient;
  #inFlight = 0;
  #closed = false;

  constructor(target: WebhookTarget, ports: NoticePorts) {
    this.#target = target;
    this.#ports = ports;
    this.#client = new WebhookClient(target, ports.clock);
  }

  /** Sends a notification. The receiver can deduplicate by `id`. */
  send(id: string, notice: unknown): void {
    if (this.#inFlight >= MAX_NOTICES) {
      this.#ports.log.warn({ notice: id }, `dropped: ${MAX_NOTICES} notices are already in flight`);
      return;
    }
    const body = JSON.stringify(notice, withBigints);
    this.#inFlight++;
    void this.#deliver(id, body).finally(() => this.#inFlight--);
  }

  /** Abandons the notifications in flight. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#client.close();
  }

  async #deliver(id: string, body: string): Promise<void> {
    const { random, log } = this.#ports;
    const { url } = this.#target;
    let why = "";
    for (let attempt = 1; attempt <= ATTEMPTS && !this.#closed; attempt++) {
      const failure = await this.#client.post(id, body);
      if (failure === undefined) return;
      why = failure.why;
      const delayMs = Math.min(
        BACK_OFF.mostMs,
        failure.retryAfterMs ?? backOffMs(BACK_OFF, attempt, random.next()),
      );
      if (attempt < ATTEMPTS) await sleep(delayMs, undefined, { ref: false });
    }
    if (!this.#closed)
      log.warn({ notice: id, why, to: originOf(url) }, "the webhook notice could not be delivered");
  }
}
