/** Sends webhook notifications: signed, with an idempotency key, retried with backoff, from a bounded queue. */
import type { ThreadPorts } from "../../../actors/thread/context.ts";
import { type BackOff, backOffMs, retryAfterMs } from "../../../platform/back-off.ts";
import { HttpPool, originOf } from "../../../platform/http/http-pool.ts";
import { withCollections } from "../../../platform/json-collections.ts";
import { type Signer, webhookHeaders } from "../shared/request-signature.ts";

/** The webhook endpoint. */
export interface NoticeTarget {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly sign: Signer | undefined;
}

/** Maximum notifications in flight. Further ones are dropped and logged. */
const MAX_NOTICES = 1000;
const ATTEMPTS = 10;
const BACK_OFF: BackOff = { firstMs: 500, mostMs: 60_000 };
const TIMEOUT_MS = 10_000;

/** JSON has no bigints, but a question can contain any value. */
function withBigints(name: string, value: unknown): unknown {
  return typeof value === "bigint" ? `${value}n` : withCollections(name, value);
}

type NoticePorts = Pick<ThreadPorts, "clock" | "random" | "log">;

/** The notification queue of one sender. */
export class WebhookNotices {
  readonly #target: NoticeTarget;
  readonly #ports: NoticePorts;
  readonly #pool = new HttpPool({ connections: 4, maxResponseBytes: 65_536 });
  readonly #waits = new Set<NodeJS.Timeout>();
  #inFlight = 0;
  #closed = false;

  constructor(target: NoticeTarget, ports: NoticePorts) {
    this.#target = target;
    this.#ports = ports;
  }

  /** Sends a notification. The receiver can deduplicate by `id`. */
  send(id: string, notice: unknown): void {
    if (this.#inFlight >= MAX_NOTICES) {
      this.#ports.log.warn({ notice: id }, `dropped: ${MAX_NOTICES} notices are already in flight`);
      return;
    }
    this.#inFlight++;
    this.#attempt(id, JSON.stringify(notice, withBigints), 1);
  }

  /** Abandons the notifications in flight. */
  async close(): Promise<void> {
    this.#closed = true;
    for (const wait of this.#waits) clearTimeout(wait);
    this.#waits.clear();
    await this.#pool.close();
  }

  async #attempt(id: string, body: string, attempt: number): Promise<void> {
    const { clock, random, log } = this.#ports;
    const { url } = this.#target;
    let why: string;
    let askedMs: number | undefined;
    try {
      const headers = webhookHeaders(this.#target, id, clock.nowMs(), body);
      const request = { method: "POST", url, body, timeoutMs: TIMEOUT_MS, headers } as const;
      const { status, retryAfter } = await this.#pool.send(request);
      if (status >= 200 && status < 300) {
        this.#inFlight--;
        return;
      }
      why = `status ${status}`;
      askedMs = retryAfterMs(retryAfter, clock.nowMs());
    } catch (error) {
      why = (error as Error).message || String((error as NodeJS.ErrnoException).code);
    }
    if (this.#closed) return;
    if (attempt >= ATTEMPTS) {
      this.#inFlight--;
      log.warn({ notice: id, why, to: originOf(url) }, "the webhook notice could not be delivered");
      return;
    }
    const delayMs = askedMs ?? backOffMs(BACK_OFF, attempt, random.next());
    const retry = (): void => {
      this.#waits.delete(wait);
      this.#attempt(id, body, attempt + 1);
    };
    const wait = setTimeout(retry, Math.min(BACK_OFF.mostMs, delayMs)).unref();
    this.#waits.add(wait);
  }
}
