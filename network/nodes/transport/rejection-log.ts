import type { Clock } from "../../../api/actor/ports.ts";
import type { Refusal } from "../../../api/services/trust-api.ts";

/** Minimum interval between incidents for one reason, ms, so that a flood of forgeries is not a flood of incidents. */
const QUIET_MS = 60_000;

interface Reported {
  readonly atMs: number;
  /** Rejections since then that have not been reported. */
  suppressed: number;
}

/** Reports rejected messages between nodes: each reason at once, then at most once a minute with a count. */
export class RejectionLog {
  readonly #clock: Clock;
  readonly #report: (text: string) => void;
  readonly #reported = new Map<Refusal, Reported>();

  constructor(clock: Clock, report: (text: string) => void) {
    this.#clock = clock;
    this.#report = report;
  }

  /** `about` is the subject or name of the rejected message. */
  add(refusal: Refusal, about: string): void {
    const nowMs = this.#clock.nowMs();
    const reported = this.#reported.get(refusal);
    if (reported !== undefined && nowMs - reported.atMs < QUIET_MS) {
      reported.suppressed++;
      return;
    }
    const suppressed = reported?.suppressed
      ? `; ${reported.suppressed} more for this reason since the last incident`
      : "";
    this.#reported.set(refusal, { atMs: nowMs, suppressed: 0 });
    this.#report(
      `rejected a message that no node of this mesh sent: ${refusal}, ${about}${suppressed}`,
    );
  }
}
