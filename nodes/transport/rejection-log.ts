import type { Clock } from "../../api/actor/ports.ts";
import type { Refusal } from "../../api/mesh/trust-api.ts";

/** Minimum interval between incidents for one reason, ms, so that a flood of forgeries is not a flood of incidents. */
const QUIET_MS = 60_000;

interface Told {
  readonly atMs: number;
  /** Rejections since then that have not been reported. */
  more: number;
}

/** Reports rejected messages between nodes: each reason at once, then at most once a minute with a count. */
export class RejectionLog {
  readonly #clock: Clock;
  readonly #tell: (sentence: string) => void;
  readonly #told = new Map<Refusal, Told>();

  constructor(clock: Clock, tell: (sentence: string) => void) {
    this.#clock = clock;
    this.#tell = tell;
  }

  /** `about` is the subject or name of the rejected message. */
  add(refusal: Refusal, about: string): void {
    const nowMs = this.#clock.nowMs();
    const told = this.#told.get(refusal);
    if (told !== undefined && nowMs - told.atMs < QUIET_MS) {
      told.more++;
      return;
    }
    const more = told?.more ? `; ${told.more} more of that reason since the last incident` : "";
    this.#told.set(refusal, { atMs: nowMs, more: 0 });
    this.#tell(
      `something that no node of this mesh has said was refused: ${refusal}, ${about}${more}`,
    );
  }
}
