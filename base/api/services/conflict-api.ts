import type {
  ConflictPriority,
  ConflictType,
  ResolutionMethod,
} from "../../coordination/conflicts/conflict.ts";
import type {
  ConflictRecord,
  ConflictState,
  QuarantineNote,
  Resolution,
  ResolutionStep,
} from "../../coordination/conflicts/conflict-entry.ts";
import type { ConflictDetail } from "../actor/result.ts";
import type {
  Conflict,
  ConflictFilter,
  ConflictHistory,
  LogExpectation,
  Verification,
} from "./conflict-log.ts";

export type {
  Conflict as RecordedConflict,
  ConflictFilter,
  ConflictHistory,
  ConflictPriority,
  ConflictRecord,
  ConflictState,
  ConflictType,
  LogExpectation,
  QuarantineNote,
  Resolution,
  ResolutionMethod,
  ResolutionStep,
  Verification,
};

/** Events of `mesh.conflicts.on`. */
export interface ConflictEvents {
  /** A conflict is durably on disk (in memory, without a data directory). */
  recorded: ConflictRecord;
  /** A conflict was escalated: at priority 3 to the sector's coordinator, at 4 to the orchestrator too. */
  escalated: { readonly record: ConflictRecord; readonly to: string };
  /** A resolution entry was added, or the conflict now waits for a person. */
  resolution: Resolution;
  /** A conflict is still open after its deadline. */
  overdue: ConflictRecord;
}

/** How many conflicts there are, and how far the log is behind. */
export interface ConflictCounts {
  /** Conflicts reported by agents since the mesh started. */
  readonly told: number;
  /** Log entries of all kinds written since the mesh started. */
  readonly recorded: number;
  /** Entries that wait to be written. */
  readonly waiting: number;
  /** Conflicts whose details were dropped and whose count is not in the log yet. */
  readonly lost: number;
  /** Conflicts queued for automatic resolution. */
  readonly queued: number;
  /** Escalated since the mesh started. */
  readonly escalated: number;
}

/** Options of `resolve`. */
export interface ResolveOptions {
  /** Default: the one that was suggested when the conflict was recorded. */
  readonly method?: ResolutionMethod;
  /** Resolves the conflict manually with this value; no strategy runs. */
  readonly value?: unknown;
  /** Resolves the conflict manually with this description of the outcome. */
  readonly outcome?: string;
  /** The person who resolves it. Default `operator`. */
  readonly by?: string;
}

/**
 * The conflicts of a mesh. Records are kept permanently, and the last resolution entry gives a conflict's state.
 *
 * - A record that is too long or cannot be encoded loses first its message, then its details, and says so in `missing`.
 *   So does a detail nested over 200 levels deep or of the wrong type. A person then decides instead of a strategy.
 * - Four strategies run at a time, most urgent first, plus four more for priorities 3 and 4. Up to 10,000 conflicts
 *   queue in memory and the rest in the log.
 * - No strategy starts automatically while the mesh is frozen or the log is unreadable, below priority 2 in
 *   DEGRADED_MODERATE, below 3 in DEGRADED_SEVERE, or in EMERGENCY. `resolve` runs one in any mode, and its messages
 *   have priority 3.
 * - Open conflicts are queued again at the next start on the same data directory.
 * - A conflict has one open review at a time. Approval accepts the received value and denial keeps the expected one,
 *   also if the process ends at that moment. Resolving the conflict otherwise closes the review.
 */
export interface Conflicts {
  /** Newest first; at most 100 by default. */
  list(filter?: ConflictFilter): Promise<readonly Conflict[]>;
  /** How many conflicts match, whatever the filter's `limit`. */
  total(filter?: ConflictFilter): Promise<number>;
  /** A conflict and its history; undefined for an unknown id. */
  get(conflictId: string): Promise<ConflictHistory | undefined>;
  /**
   * Runs a strategy or applies the operator's decision, and appends the outcome to the log. Concurrent calls run one at
   * a time. Rejects with MESH_NO_CONFLICT for an unknown id, and with MESH_DECIDED if the conflict is already resolved, except:
   *
   * - The method `HUMAN_REVIEW` without an outcome or value puts a resolved conflict into the inbox again.
   * - An outcome, a value or a chosen method replaces a resolution that the mesh has made automatically.
   */
  resolve(conflictId: string, options?: ResolveOptions): Promise<Resolution>;
  /** Verifies the log's hash chain up to its last signature, and reports where it was altered. */
  verify(expected?: LogExpectation): Promise<Verification>;
  counts(): ConflictCounts;
  /** Resolves when all conflicts known so far are recorded. */
  settled(): Promise<void>;
  on<E extends keyof ConflictEvents>(
    event: E,
    listener: (detail: ConflictEvents[E]) => void,
  ): () => void;
}

/**
 * A list entry for quarantined data.
 *
 * The quarantine holds a detail's `conflictingData`, by default the message, up to 10,000 items and 128 MiB. Only data
 * of resolved conflicts is evicted, oldest first. Otherwise new data is not held, and its record says so.
 */
export interface QuarantinedItem {
  readonly conflictId: string;
  readonly atMs: number;
  /** The size of the serialized data, bytes. */
  readonly bytes: number;
}

/** A quarantined item with its data. */
export interface QuarantinedData extends QuarantinedItem {
  /** Only for a named agent, a device or a service, whose conflict's values are not in the log. */
  readonly detail?: ConflictDetail;
  readonly value: unknown;
  /** The agent that reported the conflict; `messageId` is the message that it was handling. */
  readonly agent: string;
  readonly messageId: string;
}

/** The result of a release. */
export interface Release {
  readonly conflictId: string;
  /** `accepted`: the message was sent to the agent again. `handed-out`: the value was returned to the caller. */
  readonly delivery: "accepted" | "handed-out" | "refused";
  readonly value: unknown;
}

/** Conflicting data that is withheld from the mesh until a decision is made. */
export interface Quarantine {
  /** Newest first; at most 100 by default. */
  list(limit?: number): Promise<readonly QuarantinedItem[]>;
  /** Undefined when nothing is held for this conflict. */
  show(conflictId: string): Promise<QuarantinedData | undefined>;
  /**
   * Releases the data. `to: "agent"` (the default if the data is the message itself) sends it to the agent again; `to:
   * "caller"` returns it. The data stays quarantined if the send is refused. MESH_NOT_QUARANTINED if nothing is held.
   *
   * The agent gets a new message. With a data directory it is durable, and the data is dropped once it is on disk: a
   * crash in between leaves both, never neither.
   */
  release(
    conflictId: string,
    options?: { readonly to?: "agent" | "caller"; readonly by?: string },
  ): Promise<Release>;
  /** Deletes the data and keeps the record. False if nothing was held. */
  discard(
    conflictId: string,
    options?: { readonly by?: string; readonly reason?: string },
  ): Promise<boolean>;
  /** Items and bytes held now, and items turned away because the quarantine was full of unresolved conflicts. */
  counts(): { readonly held: number; readonly bytes: number; readonly turnedAway: number };
}

/** A question in the human inbox. */
export interface InboxItem {
  readonly itemId: string;
  /** `conflict-review`, `approval`, … */
  readonly kind: string;
  readonly text: string;
  readonly about: unknown;
  readonly openedMs: number;
  /** ms since the epoch; absent if there is no deadline. */
  readonly deadlineMs?: number;
  /** `closed`: the matter was settled in another way. */
  readonly state: "open" | "approved" | "denied" | "closed";
  readonly decidedBy?: string;
  readonly decidedMs?: number;
  readonly overdue: boolean;
  readonly comments: readonly {
    readonly atMs: number;
    readonly by: string;
    readonly text: string;
  }[];
}

/** The comment given with the decision; empty if there was none. Earlier comments are only discussion. */
export function decidingComment({ comments, decidedBy, decidedMs }: InboxItem): string {
  const last = comments.at(-1);
  return last !== undefined && last.atMs === decidedMs && last.by === decidedBy ? last.text : "";
}

/** A new question. */
export interface Question {
  readonly kind: string;
  readonly text: string;
  readonly about?: unknown;
  /** Time to decide, ms from now. Default: unlimited. */
  readonly withinMs?: number;
  /** Idempotency key: opening a question with the same id again returns the existing item. */
  readonly itemId?: string;
}

/** Events of `mesh.inbox.on`. */
export interface InboxEvents {
  opened: InboxItem;
  decided: InboxItem;
  /** Three quarters of the item's time have passed. */
  reminder: InboxItem;
  overdue: InboxItem;
}

/**
 * Questions to people. Asking does not block: wait for the answer by the item's id.
 *
 * A question that is overdue can still be decided.
 */
export interface HumanInbox {
  /** Open items, earliest deadline first. `all` includes decided items. `here` lists only this node's items. */
  list(options?: {
    readonly all?: boolean;
    readonly here?: boolean;
  }): Promise<readonly InboxItem[]>;
  show(itemId: string): Promise<InboxItem | undefined>;
  /** Resolves when the question is recorded. MESH_INBOX_FULL when 10,000 are open. */
  open(question: Question): Promise<InboxItem>;
  /** Decides an item. MESH_NO_ITEM for an unknown id, MESH_DECIDED if it is already decided. */
  approve(itemId: string, options?: Decision): Promise<InboxItem>;
  deny(itemId: string, options?: Decision): Promise<InboxItem>;
  /** Closes a question whose answer is no longer needed. Rejects like {@link approve}. */
  close(itemId: string, decision: Decision): Promise<InboxItem>;
  comment(itemId: string, text: string, options?: { readonly by?: string }): Promise<InboxItem>;
  /** Resolves when the item is decided; this also works after a restart. Rejects for an unknown id. */
  decision(itemId: string): Promise<InboxItem>;
  on<E extends keyof InboxEvents>(event: E, listener: (item: InboxEvents[E]) => void): () => void;
}

/** Who decides, and why. */
export interface Decision {
  readonly by?: string;
  readonly comment?: string;
}
