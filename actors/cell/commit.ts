import type { TellOptions } from "../../base/api/actor/context.ts";
import type { Conflict, ConflictDetail } from "../../base/api/actor/result.ts";

/** The options of a durable call that may take the fast path, which knows them by identity. */
export const DURABLE_CALL: TellOptions = { durable: true };

/** A message that leaves if its turn commits. Nothing else refers to `message`. */
export interface PendingSend {
  readonly target: number;
  readonly message: unknown;
  /** Undefined for the defaults, which take the fast path. */
  readonly options: TellOptions | undefined;
  /** Encoded size. */
  readonly bytes: number;
  /** The message is an array without other properties: see `declareTuple`. */
  readonly isTuple: boolean;
}

/** What a turn returns to requeue its message. The agent first handles `first`, if any, which it sends to itself. */
export class Postponed {
  readonly first: unknown;

  constructor(first?: unknown) {
    this.first = first;
  }
}

/** What a turn returns to answer CONFLICT if it has already counted and logged that conflict. */
export class ReportedConflict implements Conflict {
  readonly state = -1;
  readonly conflict: ConflictDetail;

  constructor(conflict: ConflictDetail) {
    this.conflict = conflict;
  }
}

/** Learns in which cycle a commit's snapshot became the agent's newest. */
export interface SnapshotListener {
  /** `state` is the agent's. */
  onSnapshot(state: unknown): void;
}

/**
 * What a turn returns to have its effects applied together: the snapshot, the sends, the answer and the end of its
 * message share a cycle. The handler must have checked that they can be encoded and are within their limits.
 */
export class Commit {
  /** What any other handler would return. */
  readonly answer: unknown;
  /** The agent's new snapshot; undefined keeps the present one. It must not change until the turn has ended. */
  readonly snapshot: Uint8Array | undefined;
  /** Undefined once they have been sent. */
  sends: readonly PendingSend[] | undefined;
  /** Those that were sent without a record against repeats, which they need only if the turn stays open. */
  unrecorded: PendingSend[] | undefined = undefined;
  /** The journal gets the snapshot at once, and the answer waits until everything so far is on disk. */
  readonly isDurable: boolean;
  readonly listener: SnapshotListener | undefined;

  constructor(
    answer: unknown,
    snapshot: Uint8Array | undefined,
    sends: readonly PendingSend[] | undefined,
    isDurable: boolean,
    listener: SnapshotListener | undefined,
  ) {
    this.answer = answer;
    this.snapshot = snapshot;
    this.sends = sends;
    this.isDurable = isDurable;
    this.listener = listener;
  }
}
