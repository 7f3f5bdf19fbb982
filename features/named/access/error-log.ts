import { describeError, summaryOf } from "../../../base/api/actor/error-details.ts";
import type { Clock, Log } from "../../../base/api/actor/ports.ts";
import { withoutSecrets } from "../../../base/api/secrets/error-copy.ts";

/**
 * In each time window, at most one error is logged per topic (kind, action and error code), for at most `MAX_TOPICS`
 * topics.
 */
const WINDOW_MS = 10_000;
const MAX_TOPICS = 20;

/** Logs the errors that users can cause at will, at a limited rate. */
export class ErrorLog {
  readonly #ports: { readonly log: Log; readonly clock: Clock };
  readonly #topics = new Set<string>();
  #windowEndMs = Number.NEGATIVE_INFINITY;
  #omitted = 0;

  constructor(ports: { readonly log: Log; readonly clock: Clock }) {
    this.#ports = ports;
  }

  /**
   * Logs a warning with the error's stack. Its field `omitted` counts the errors skipped since the previous warning.
   */
  add(text: string, kind: string | undefined, key: unknown, action: unknown, error: unknown): void {
    const nowMs = this.#ports.clock.nowMs();
    if (nowMs >= this.#windowEndMs) {
      this.#windowEndMs = nowMs + WINDOW_MS;
      this.#topics.clear();
    }
    const topic = `${kind} ${action} ${Object(error).code ?? Object(error).name}`;
    if (this.#topics.has(topic) || this.#topics.size === MAX_TOPICS) {
      this.#omitted++;
      return;
    }
    this.#topics.add(topic);
    const details = describeError(withoutSecrets(error));
    const actor = kind && `${kind}:${key ?? "*"}`;
    const fields = { actor, action, error: summaryOf(details), stack: details.stack };
    this.#ports.log.warn({ ...fields, omitted: this.#omitted }, text);
    this.#omitted = 0;
  }
}
