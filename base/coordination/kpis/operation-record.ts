/** The record of a finished operation, from which the KPIs are computed. */

const KINDS = ["scatter-gather", "cascade", "broadcast", "ask", "delegate"] as const;

/** The kinds of operation, addressed to many agents or to any suitable one. */
export type OperationKind = (typeof KINDS)[number];

/** The outcome of one operation. Numbers are agent counts unless their name ends in Ms. */
export interface OperationRecord {
  /** When it ended, ms of the mesh clock. */
  readonly endedMs: number;
  readonly kind: OperationKind;
  /** Whether it reached its quorum; ignored for kinds without a quorum. */
  readonly achieved: boolean;
  /** READY, CONFLICT and TRANSIT together. */
  readonly addressed: number;
  readonly ready: number;
  readonly conflict: number;
  readonly transit: number;
  /** Selected and not addressed. Default 0. */
  readonly skipped?: number;
  /** Addressed agents that had a T to be READY by. */
  readonly timed: number;
  /** Timed agents that were READY by T or within the window after it. */
  readonly hits: number;
  /** Timed agents that were READY within 50 ms of T, before or after. */
  readonly within50: number;
  /** Timed agents that were READY and did not report when they acted. The accuracy leaves them out. Default 0. */
  readonly unreported?: number;
  readonly elapsedMs: number;
  /** From the start until the quorum was READY; undefined when it never was. */
  readonly quorumMs?: number | undefined;
  /** The wait for a T that the caller chose, which a cascade's latency leaves out. Default 0. */
  readonly plannedWaitMs?: number;
}

/** Validates and returns the record. Throws a RangeError that names any invalid field. */
export function checkRecord(record: OperationRecord): OperationRecord {
  if (!KINDS.includes(record.kind))
    throw new RangeError(`kind: expected one of ${KINDS.join(", ")}, got ${record.kind}`);
  const { addressed, timed, quorumMs } = record;
  atMost("endedMs", record.endedMs, Number.MAX_VALUE);
  atMost("elapsedMs", record.elapsedMs, Number.MAX_VALUE);
  if (quorumMs !== undefined) atMost("quorumMs", quorumMs, Number.MAX_VALUE);
  atMost("addressed", addressed, Number.MAX_SAFE_INTEGER);
  atMost("skipped", record.skipped ?? 0, Number.MAX_SAFE_INTEGER);
  atMost("ready", record.ready, addressed);
  atMost("conflict", record.conflict, addressed);
  const counted = record.ready + record.conflict + record.transit;
  if (counted !== addressed)
    throw new RangeError(
      `addressed: expected ready, conflict and transit together, ${counted}, got ${addressed}`,
    );
  atMost("transit", record.transit, addressed);
  atMost("timed", timed, addressed);
  atMost("hits", record.hits, timed);
  atMost("within50", record.within50, timed);
  atMost("unreported", record.unreported ?? 0, timed - record.within50);
  return record;
}

function atMost(field: string, value: number, max: number): void {
  if (value >= 0 && value <= max) return;
  throw new RangeError(`${field}: expected a number from 0 to ${max}, got ${value}`);
}
