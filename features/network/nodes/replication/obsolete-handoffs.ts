import { logFailure } from "../../../../base/platform/log-failure.ts";
import type { NodeParts } from "../node-parts.ts";
import { sectorOfPart } from "./handoff-state.ts";

/** Minimum interval between two deletions, ms. Sectors usually arrive many at a time. */
const INTERVAL_MS = 500;

/** Dependencies of {@link ObsoleteHandoffs}. */
export interface ObsoleteHandoffsPorts extends NodeParts<"bus" | "leases" | "clock" | "log"> {
  /** Whether this node holds the sector, continues it from its own journal, and is not storing a handoff of it. */
  readonly isSettled: (sector: number) => boolean;
}

/** Deletes the handoffs that sectors have started from. They would keep the states of agents that are erased later. */
export class ObsoleteHandoffs {
  readonly #ports: ObsoleteHandoffsPorts;
  #isDue = false;
  /** Infinity during a deletion. */
  #nextMs = Number.NEGATIVE_INFINITY;

  constructor(ports: ObsoleteHandoffsPorts) {
    this.#ports = ports;
  }

  /** Call it when a handoff may have become obsolete. */
  schedule(): void {
    this.#isDue = true;
  }

  /** Called several times per lease. */
  poll(): void {
    const { bus, leases, clock, log, isSettled } = this.#ports;
    const isLeased = (): boolean => clock.nowMs() < leases.validUntilMs;
    if (!this.#isDue || clock.nowMs() < this.#nextMs || !isLeased() || !bus.discardKept) return;
    this.#isDue = false;
    this.#nextMs = Number.POSITIVE_INFINITY;
    // Without a valid lease, the listed value may be the handoff of a later holder.
    const isObsolete = (name: string): boolean => {
      if (isLeased()) return isSettled(sectorOfPart(name));
      this.schedule();
      return false;
    };
    bus
      .discardKept(isObsolete)
      .catch((error) => {
        this.schedule();
        logFailure(log, "info", "could not delete old handoffs yet")(error);
      })
      .finally(() => {
        this.#nextMs = clock.nowMs() + INTERVAL_MS;
      });
  }
}
