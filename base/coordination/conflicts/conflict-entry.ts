/**
 * The entry types of the conflict log. The log is append-only: the current state of a conflict, its quarantined data or
 * an inbox item is given by the latest entry about it.
 */
import type {
  ConflictDetail,
  ConflictPriority,
  ResolutionMethod,
  ResolutionStrategy,
} from "./conflict.ts";

/** The immutable record of a conflict. */
export interface ConflictRecord extends Omit<ConflictDetail, "conflictingData"> {
  readonly conflictId: string;
  /** ms since the epoch by the mesh's clock: when the turn ended in conflict. */
  readonly atMs: number;
  /** Address of the agent that reported it. */
  readonly agent: string;
  /** Id of the message that was being handled. */
  readonly messageId: string;
  /** The message's sender; absent if it came from outside the mesh. */
  readonly source?: string;
  /** How the message arrived. */
  readonly via: "tell" | "ask" | "operation" | "signal";
  readonly priority: ConflictPriority;
  /** Deadline for resolving it, ms since the epoch; absent if there is none. */
  readonly dueMs?: number;
  /** Id of the message that caused it. */
  readonly causationId: string;
  /** The mesh's Lamport stamp of the turn, or the one that the agent gave. */
  readonly lamport: number;
  /** Id of the operation that the message belonged to. */
  readonly operationId?: string;
  readonly strategy: ResolutionStrategy;
  /** SHA-256 of the serialized quarantined data; absent if there is none. */
  readonly dataHash?: string;
  /** Why details or data are missing, if they are. */
  readonly missing?: string;
  /** Further conflicts that this record counts: they occurred faster than their details could be reported. */
  readonly alsoUnnamed?: number;
}

/** A conflict's current state. */
export type ConflictState = "open" | "review" | "resolved";

export const CONFLICT_STATES: readonly ConflictState[] = Object.freeze([
  "open",
  "review",
  "resolved",
]);

/** What was done about a conflict, or that it needs human review. */
export interface Resolution {
  readonly conflictId: string;
  readonly atMs: number;
  readonly state: ConflictState;
  readonly method: ResolutionMethod;
  /** `mesh`, or the operator. */
  readonly by: string;
  /** One sentence. */
  readonly outcome: string;
  /** The value that was chosen, if any. */
  readonly value?: unknown;
  /** What the strategy did and found, step by step. */
  readonly steps: readonly ResolutionStep[];
}

/** One step of a strategy. */
export interface ResolutionStep {
  readonly step: string;
  readonly found: string;
}

/** What became of quarantined data. */
export interface QuarantineNote {
  readonly conflictId: string;
  readonly atMs: number;
  readonly state: "released" | "discarded" | "evicted";
  readonly by: string;
  readonly outcome: string;
}

/** An event in the human inbox: a new question, or an update to one. */
export interface InboxNote {
  readonly itemId: string;
  readonly atMs: number;
  readonly act: "opened" | "approved" | "denied" | "closed" | "commented" | "reminded" | "overdue";
  readonly by: string;
  /** What is asked, why, or the comment. */
  readonly text: string;
  /** For `opened`: the kind of question, its subject, and the answer's deadline in ms since the epoch. */
  readonly kind?: string;
  readonly about?: unknown;
  readonly deadlineMs?: number;
}

/** The outcome of a finished operation. Times are ms of the mesh clock. */
export interface OperationEntry {
  readonly operationId: string;
  readonly verb: string;
  readonly strategy: string;
  readonly createdMs: number;
  /** T; absent if the operation was to run as soon as possible. */
  readonly arrivalMs?: number;
  readonly endedMs: number;
  /** `reported` if all sectors sent their final report. */
  readonly end: string;
  /** Agents selected, then how many of them were READY, acted at T, were in CONFLICT, failed, or were skipped. */
  readonly selected: number;
  readonly ready: number;
  readonly acted: number;
  readonly conflict: number;
  readonly failed: number;
  readonly skipped: number;
}

/** An entry of the log. */
export type LogEntry =
  | { readonly kind: "genesis"; readonly logId: string; readonly atMs: number }
  | { readonly kind: "conflict"; readonly record: ConflictRecord }
  | { readonly kind: "resolution"; readonly resolution: Resolution }
  | { readonly kind: "quarantine"; readonly note: QuarantineNote }
  | { readonly kind: "inbox"; readonly note: InboxNote }
  /** Only in a store that several nodes share. */
  | { readonly kind: "operation"; readonly operation: OperationEntry }
  /** Also only in a shared store: an operator's action, as recorded by the console. */
  | { readonly kind: "audit"; readonly entry: unknown }
  /** The preceding `entries` entries were written unsigned, and were adopted as they were. */
  | { readonly kind: "taken-over"; readonly atMs: number; readonly entries: number }
  /** Conflicts of which only the count is known, because the log was unwritable and its buffer full. */
  | { readonly kind: "gap"; readonly atMs: number; readonly lost: number; readonly reason: string };
/** The `kind` of a {@link LogEntry}. */
export type EntryKind = LogEntry["kind"];
