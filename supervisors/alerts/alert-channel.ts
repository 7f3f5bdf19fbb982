import type { Log } from "../../base/api/actor/ports.ts";
import type { Alert, WebhookStatus } from "../../base/api/services/alert-api.ts";
import { type BackOff, backOffMs } from "../../base/platform/back-off.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";

/** The least time between two messages to one webhook, ms. */
const MIN_MESSAGE_GAP_MS = 10_000;
/** How long an alert waits for others of the same cause, ms. */
const GATHER_MS = 1000;
/** Alerts that wait for one webhook. Beyond that the oldest are dropped, and the next message counts them. */
const MAX_WAITING_ALERTS = 1000;
const RETRY: BackOff = { firstMs: MIN_MESSAGE_GAP_MS, mostMs: 60_000 };
/** The longest Retry-After that is obeyed, ms. */
const MAX_RETRY_AFTER_MS = 600_000;

/** Why a webhook has not accepted a message. */
export interface DeliveryFailure {
  readonly why: string;
  readonly retryAfterMs?: number | undefined;
  /** The same message would fail again. */
  readonly isRefused?: boolean;
}

/** The dependencies of {@link AlertChannel}. */
export interface AlertChannelPorts {
  readonly later: Scheduler;
  readonly log: Log;
  /** Makes one attempt, which has a time limit. Resolves to undefined if it has succeeded. Never rejects. */
  readonly post: (
    alerts: readonly Alert[],
    dropped: number,
  ) => Promise<DeliveryFailure | undefined>;
  readonly close: () => void;
}

interface Waiting {
  readonly alert: Alert;
  readonly onDelivered?: () => void;
  /** Set for an alert that is not retried. */
  readonly onTried?: () => void;
}

/** The alerts on their way to one webhook. Each message has all that wait, in their order. They are kept in memory only. */
export class AlertChannel {
  readonly #name: string;
  readonly #ports: AlertChannelPorts;
  #state: "idle" | "waiting" | "posting" | "closed" = "idle";
  #waiting: Waiting[] = [];
  #posting: Waiting[] = [];
  #dropped = 0;
  #failures = 0;
  #failure: string | undefined;
  #refusal: string | undefined;
  #cancelTimer: (() => void) | undefined;

  /** `name` stands for the webhook in logs and listings, because its URL is a secret. */
  constructor(name: string, ports: AlertChannelPorts) {
    this.#name = name;
    this.#ports = ports;
  }

  /** Queues an alert, which is retried until the webhook accepts or refuses it. */
  add(alert: Alert, onDelivered: () => void): void {
    this.#queue({ alert, onDelivered });
  }

  /** Puts an alert into the next message, and resolves when that has been tried. */
  tryOnce(alert: Alert): Promise<void> {
    return new Promise((onTried) => this.#queue({ alert, onTried }));
  }

  status(): WebhookStatus {
    const waiting = this.#waiting.length + this.#posting.length;
    return {
      name: this.#name,
      waiting,
      ...(this.#failure !== undefined && { failure: this.#failure }),
      ...(this.#refusal !== undefined && { refusal: this.#refusal }),
    };
  }

  /** Stops retrying, and logs the alerts that the webhook has not accepted. */
  close(): void {
    const unsent = [...this.#posting, ...this.#waiting];
    if (this.#state !== "closed" && unsent.length > 0)
      this.#ports.log.warn(
        {
          webhook: this.#name,
          why: this.#failure,
          alerts: unsent.map(({ alert }) => `${alert.state}: ${alert.text}`),
        },
        "the mesh stops before a webhook has accepted these alerts",
      );
    this.#state = "closed";
    this.#failure = "the mesh has stopped";
    this.#cancelTimer?.();
    this.#ports.close();
    for (const { onTried } of unsent) onTried?.();
  }

  #queue(entry: Waiting): void {
    if (this.#state === "closed") return void entry.onTried?.();
    this.#waiting.push(entry);
    this.#dropOldest();
    if (this.#state === "idle") this.#wait(GATHER_MS);
  }

  #dropOldest(): void {
    const dropped = this.#waiting.splice(0, this.#waiting.length - MAX_WAITING_ALERTS);
    this.#dropped += dropped.length;
    for (const { onTried } of dropped) onTried?.();
  }

  #wait(delayMs: number): void {
    this.#state = "waiting";
    this.#cancelTimer = this.#ports.later(delayMs, () => {
      if (this.#waiting.length > 0) void this.#post();
      else this.#state = "idle";
    });
  }

  async #post(): Promise<void> {
    const [batch, dropped] = [this.#waiting, this.#dropped];
    this.#state = "posting";
    [this.#posting, this.#waiting] = [batch, []];
    const failure = await this.#ports.post(
      batch.map(({ alert }) => alert),
      dropped,
    );
    if (this.#state !== "posting") return;
    this.#posting = [];
    this.#failure = failure?.why;
    if (failure === undefined) this.#delivered(batch, dropped);
    else if (failure.isRefused) this.#refused(batch, failure);
    else this.#failed(batch, failure);
    for (const { onTried } of batch) onTried?.();
  }

  #delivered(batch: readonly Waiting[], dropped: number): void {
    this.#failures = 0;
    this.#dropped -= dropped;
    if (batch.some(({ onTried }) => onTried !== undefined)) this.#refusal = undefined;
    this.#wait(MIN_MESSAGE_GAP_MS);
    for (const { onDelivered } of batch) onDelivered?.();
  }

  /** A retry would hold back all later alerts. The next message counts these as dropped. */
  #refused(batch: readonly Waiting[], { why }: DeliveryFailure): void {
    this.#ports.log.warn({ webhook: this.#name, why }, "a webhook has refused a message of alerts");
    this.#failures = 0;
    this.#refusal = why;
    this.#dropped += batch.filter(({ onTried }) => onTried === undefined).length;
    this.#wait(MIN_MESSAGE_GAP_MS);
  }

  #failed(batch: readonly Waiting[], { why, retryAfterMs = 0 }: DeliveryFailure): void {
    if (this.#failures++ === 0)
      this.#ports.log.warn(
        { webhook: this.#name, why },
        "alerts could not be delivered, and are retried",
      );
    this.#waiting.unshift(...batch.filter(({ onTried }) => onTried === undefined));
    this.#dropOldest();
    const askedMs = Math.min(retryAfterMs, MAX_RETRY_AFTER_MS);
    this.#wait(Math.max(askedMs, backOffMs(RETRY, this.#failures)));
  }
}
