import type { Clock } from "../../../../base/api/actor/ports.ts";
import type { Refusal } from "../../../../base/api/services/trust-api.ts";
import type { SignedBusPorts } from "./signed-bus.ts";

/** Minimum interval between incidents for one reason, ms, so that a flood of forgeries is not a flood of incidents. */
const QUIET_MS = 60_000;

interface Reported {
  readonly atMs: number;
  /** Rejections since then that have not been reported. */
  suppressed: number;
}

/** Reports rejected messages between nodes: each reason at once, then at most once a minute with a count. */
export function rejectionLog(
  clock: Clock,
  report: (text: string) => void,
): SignedBusPorts["onRefused"] {
  const byReason = new Map<Refusal, Reported>();

  return function add(refusal: Refusal, about: string): void {
    const nowMs = clock.nowMs();
    const reported = byReason.get(refusal);
    if (reported !== undefined && nowMs - reported.atMs < QUIET_MS) {
      reported.suppressed++;
      return;
    }
    const suppressed = reported?.suppressed
      ? `; ${reported.suppressed} more for this reason since the last incident`
      : "";
    byReason.set(refusal, { atMs: nowMs, suppressed: 0 });
    report(`rejected a message that no node of this mesh sent: ${refusal}, ${about}${suppressed}`);
  };
}
