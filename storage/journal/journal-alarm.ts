import type { Log } from "../../base/api/actor/ports.ts";
import type { Incident } from "../../base/api/services/incident-api.ts";
import { systemClock } from "../../base/platform/clock.ts";

/** Time without a failure after which the disk counts as recovered, ms. A nearly full disk fails intermittently. */
const STEADY_MS = 5_000;

/** Reports an unwritable journal: one incident and log line when the failure starts, and one line when it ends. */
export class JournalAlarm {
  readonly #log: Log;
  readonly #onIncident: (incident: Incident) => void;
  #isRaised = false;
  #steady: NodeJS.Timeout | undefined;

  constructor(log: Log, onIncident: (incident: Incident) => void) {
    this.#log = log;
    this.#onIncident = onIncident;
  }

  /** A write has failed; the writer retries every `retryMs`. */
  failing({ code, message }: Error & { readonly code: string }, retryMs: number): void {
    clearTimeout(this.#steady);
    if (this.#isRaised) return;
    this.#isRaised = true;
    this.#log.error({ code, error: message }, "the journal cannot be written");
    this.#raise(`${code}: ${message}`, "retry", retryMs);
  }

  /** A write has succeeded after a failure. */
  recovered(): void {
    clearTimeout(this.#steady);
    this.#steady = setTimeout(() => {
      this.#isRaised = false;
      this.#log.info({}, "the journal can be written again");
    }, STEADY_MS).unref();
  }

  /** The writer's thread has crashed and will not be restarted. */
  crashed({ message }: Error): void {
    clearTimeout(this.#steady);
    const text = "the journal writer has exited: durable messages are refused";
    this.#log.error({ error: message }, text);
    this.#raise(`${text} (${message})`, "stop", 0);
  }

  /** The mesh has stopped; `unsaved` is the error of a stop that could not save everything. */
  close(unsaved: Error | undefined): void {
    clearTimeout(this.#steady);
    if (unsaved !== undefined)
      this.#log.error({ error: unsaved.message }, "the mesh stopped without saving everything");
  }

  #raise(error: string, decision: Incident["decision"], delayMs: number): void {
    this.#onIncident({ atMs: systemClock.nowMs(), subject: "journal", error, decision, delayMs });
  }
}
