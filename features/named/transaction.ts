import type { AgentCell } from "../../actors/cell/cell.ts";
import type { PendingSend } from "../../actors/cell/commit.ts";
import { originIdAt } from "../../actors/messaging/envelope.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Call } from "../../base/api/named/call.ts";
import type { RunningStep } from "../../base/api/named/steps.ts";
import type { Activation } from "./activation.ts";
import type { CallHeader } from "./calls/call-header.ts";
import type { KindEntry } from "./catalog.ts";
import type { EventChanges, VolatileEvents } from "./events/subscribers.ts";
import type { RunCall } from "./runs/stored/records.ts";
import {
  onClock,
  originIdOf,
  type ScheduleEntry,
  type ScheduleTable,
} from "./schedules/schedule-table.ts";
import { stateAt } from "./state/record.ts";
import type { StateCodec } from "./state/state-codec.ts";
import type { StateChange, TrackedState } from "./state/tracked-state.ts";
import type { ByteString } from "./stores/ordered-keys.ts";
import { sizeOfWrite } from "./stores/row-writes.ts";
import type { RowWrites } from "./tables/pending-rows.ts";
import type { TableReads } from "./tables/table-reads.ts";
import { scheduleClock } from "./thread.ts";
import { ActionWaits } from "./turns/action-waits.ts";
import type { TurnAnswer } from "./turns/turn-result.ts";
import { digestOf } from "./users.ts";

/** Maximum one-way messages that one action sends, because the journal's ring buffer needs room for all at once. */
const MAX_SENDS = 10_000;
/** Maximum bytes of an action's one-way calls and tells, including the caller's address in each call. */
const MAX_SEND_BYTES = 4 * 1024 * 1024;
/** Maximum bytes of large arguments, which travel through the store, in one action's one-way calls. */
const MAX_LARGE_SEND_BYTES = 64 * 1024 * 1024;
/** Limit on the rows that one action writes, bytes. */
const MAX_ROW_BYTES = 16 * 1024 * 1024;
/**
 * Allowance above `MAX_ROW_BYTES`, so that a run can store an argument of the maximum size with its key and a few small
 * rows.
 */
const SPARE_ROW_BYTES = 64 * 1024;

/** A change of a transaction other than of its state. */
export type Change =
  | { readonly type: "row"; readonly key: ByteString; readonly value: Uint8Array | undefined }
  | { readonly type: "send"; readonly send: PendingSend }
  | { readonly type: "schedule"; readonly before: ScheduleTable; readonly after: ScheduleTable }
  | {
      readonly type: "event";
      readonly name: string;
      readonly value: Uint8Array;
      /** Ms since the epoch. */
      readonly atMs: number | undefined;
      /** The ids of its subscribers; undefined for all. */
      readonly to: string[] | undefined;
    }
  | { readonly type: "destroy" };

/** What the end of a turn and its deadline need of a `Run`. */
export interface RunHandle {
  readonly running: ReadonlySet<RunningStep> | undefined;
  readonly hasEffects: boolean;
  readonly history: { readonly holdsEffect: boolean };
  readonly hasLongWait: boolean;
  readonly cancellation: { readonly isDelivered: boolean };
  /** Callbacks for the action's changes, which detect changes that are made inside a step. */
  readonly changes:
    | {
        onChange(change: Change): void;
        onStateAccess(): void;
        onRowRead(key: ByteString, value: Uint8Array | undefined): void;
      }
    | undefined;
  /** The run had failed, and its caller has sent the call again. */
  readonly isRepeat: boolean;
  readonly stored: { readonly call: Pick<RunCall, "originId" | "input"> } | undefined;
  /** The id for a new scheduled call in a replay. Undefined if it is the schedule's next one. */
  nextScheduleId(): number | undefined;
}

/** Commits rows while an action awaits: see `Committer.commitDuring`. */
export interface SideCommitter {
  commitDuring(during: Transaction, change: (side: Transaction) => void): Promise<void>;
}

/** What one attempt of an action has changed and sent so far. */
export class Transaction {
  readonly activation: Activation;
  readonly kind: KindEntry;
  readonly cell: AgentCell;
  header: CallHeader | undefined = undefined;
  /** The action has had access to the state, and so may have changed it. */
  hasState = false;
  /** The action has had access to `ctx.local`, and so may have changed it. */
  hasLocal = false;
  /** Set when a large state commits: the tracked state and the change from which the new record was made. */
  tracked: TrackedState | undefined = undefined;
  stateChange: StateChange | undefined = undefined;
  /** Set at the commit if the state lacks other fields of `state()` than the record lists. */
  deletedFields: readonly string[] | undefined = undefined;
  isDestroying = false;
  /**
   * The transaction destroys the agent, but leaves a record that stores its `rowWrites` and `newSchedule`. The agent
   * still counts as not existing.
   */
  leavesAbsentRecord = false;
  /** The schedule as the action has changed it; undefined if it is unchanged. */
  newSchedule: ScheduleTable | undefined = undefined;
  /** When the action last scheduled a delay before it was a run, ms since the epoch. */
  delayStartMs: number | undefined = undefined;
  /** Set by the commit: the calls of {@link newSchedule} are stored as rows. */
  isScheduleLong = false;
  sends: PendingSend[] | undefined = undefined;
  /** The large arguments of {@link sends}, by id. Each value becomes undefined once the store has saved it. */
  largeArguments: Map<string, Uint8Array | undefined> | undefined = undefined;
  rowWrites: RowWrites | undefined = undefined;
  /** The record's new results of clients' calls (`recent-results.ts`); undefined if they are unchanged. */
  recentResults: Uint8Array | undefined = undefined;
  /** Undefined until the action reads a table outside its steps. */
  tableReads: TableReads | undefined = undefined;
  /** How many of the action and its steps are about to get the result of a read, or still react to one. */
  activeReaders = 0;
  /** Undefined until the action awaits something through `ctx`. */
  run: RunHandle | undefined = undefined;
  /** The encoded output of the action's `input` schema: see `runs/schema-output.ts`. */
  schemaOutput: Uint8Array | undefined = undefined;
  /** The JSON of the index fields of the state that this transaction commits. */
  fields: string | undefined = undefined;
  /** The operation's call, if the action runs as part of an operation. */
  operation: Call | undefined = undefined;
  /** The digest of the arguments, if the caller has chosen an idempotency key. */
  argumentsDigest: string | undefined = undefined;
  /** The caller is a run, and the reply must tell that run that this call changed nothing. */
  isUnchangedCall = false;
  /** Set if the call gets the stored result of an earlier copy: whether that copy's action caught its cancellation. */
  wasFirstCopyCancelled: boolean | undefined = undefined;
  events: EventChanges | undefined = undefined;
  /**
   * The volatile events emitted so far. They do not count as a change, so a call that has only read needs no commit for
   * them.
   */
  volatile: VolatileEvents | undefined = undefined;
  /** A call that runs in a new transaction if this one fails. */
  fallback: Call | undefined = undefined;
  /** What the turn answers if the transaction commits. */
  answer: TurnAnswer = undefined;
  /** The action has returned or thrown. */
  isOver = false;
  /** For a stream: aborts when the stream is cancelled, during any of its steps. */
  signal: AbortSignal | undefined = undefined;
  /** The step runs the `finally` of a cancelled stream. */
  isCleaningUp = false;
  /** The action's name, for incidents. */
  action = "";
  /** For a scheduled call: its entry, and whether it may have run before. */
  scheduled: { readonly call: ScheduleEntry; readonly mayRepeat: boolean } | undefined = undefined;
  /** Set once the action has assigned `ctx.progress`. Its `end` must be called at the commit or rollback. */
  progress: { end(transaction: Transaction): void } | undefined = undefined;
  /** Runs in the cycle that commits the transaction. */
  onCommit: (() => void) | undefined = undefined;
  /** The turn has ended while the action still runs, and may still refer to the live state. */
  isAbandoned = false;
  #waits: ActionWaits | undefined = undefined;
  #isCounted = false;
  #endSample: (() => void) | undefined = undefined;
  #sendBytes = 0;
  #rowBytes = 0;
  /** Created only when {@link ended} is first read; null once the action has ended. */
  #ending: AbortController | null | undefined = undefined;

  constructor(activation: Activation, kind: KindEntry, cell: AgentCell) {
    this.activation = activation;
    this.kind = kind;
    this.cell = cell;
  }

  get waits(): ActionWaits {
    this.#waits ??= new ActionWaits();
    return this.#waits;
  }

  /** The schedule as this transaction sees it, with delays converted to dates by the current wall clock. */
  get schedule(): ScheduleTable {
    this.checkOpen();
    const table = this.newSchedule ?? this.activation.schedule;
    return onClock(table, scheduleClock(this.cell.host.thread));
  }

  set schedule(table: ScheduleTable) {
    this.run?.changes?.onChange({
      type: "schedule",
      before: this.newSchedule ?? this.activation.schedule,
      after: table,
    });
    this.newSchedule = table;
  }

  /**
   * An id of the call that stays the same for every delivery of its message, and every attempt of a scheduled call or
   * run.
   */
  get originId(): string {
    const { run, scheduled, activation, cell } = this;
    if (run?.stored !== undefined) return run.stored.call.originId;
    if (scheduled !== undefined) return originIdOf(activation.name, scheduled.call);
    const { operation, messageId } = cell.envelope;
    return operation === undefined ? originIdAt(cell.host.thread.view, cell.slot) : messageId;
  }

  /** Whether the action's signal has aborted for a reason other than the caller's timeout. */
  get isAborted(): boolean {
    const signal = this.signal ?? this.cell.extras?.controller?.signal;
    if (signal?.aborted !== true) return false;
    return (
      this.signal !== undefined ||
      this.#waits?.isPastDeadline ||
      signal.reason?.code !== "MESH_DEADLINE"
    );
  }

  /** Adds to {@link onCommit}. */
  whenCommitted(then: () => void): void {
    const earlier = this.onCommit;
    // V8 puts a function that is assigned straight to a property into its old generation, with all that it refers to.
    const both = (): void => {
      earlier?.();
      then();
    };
    this.onCommit = both;
  }

  /** Whether the action has ended; for a stream, its last step. */
  get hasEnded(): boolean {
    return this.#ending === null;
  }

  /** Aborts when the action ends; for a stream, after its last step. Throws MESH_ACTION_ENDED if it has ended. */
  get ended(): AbortSignal {
    if (this.#ending === null) throw this.endedError();
    this.#ending ??= new AbortController();
    return this.#ending.signal;
  }

  /** Counts the call of `action`, once however many steps it has. */
  count(): void {
    if (this.#isCounted) return;
    this.#isCounted = true;
    this.#endSample = this.kind.counters.get(this.action)?.begin(this.cell.host.thread);
  }

  /** Records the call's duration, if it is sampled. */
  endSample(): void {
    this.#endSample?.();
    this.#endSample = undefined;
  }

  /** Marks the action, or the step of a stream, as over. */
  close(): void {
    this.isOver = true;
    this.endSample();
    if (this.activation.awaiting === this) this.activation.awaiting = undefined;
    // Otherwise the agent would keep a finished or suspended run in memory.
    if (this.activation.scheduledRun === this) this.activation.scheduledRun = undefined;
    if (this.signal === undefined) this.end();
  }

  /** Cancels the work that the action has left running. */
  end(): void {
    const ending = this.#ending;
    this.#ending = null;
    ending?.abort(this.endedError());
  }

  /**
   * Resets the transaction for the next step of a stream. `hasState` stays set, because the generator may have kept a
   * reference to the state.
   */
  reopen(): void {
    this.isOver = false;
    this.isDestroying = false;
    this.tracked = undefined;
    this.stateChange = undefined;
    this.deletedFields = undefined;
    this.newSchedule = undefined;
    this.sends = undefined;
    this.largeArguments = undefined;
    this.events = undefined;
    this.volatile = undefined;
    this.#sendBytes = 0;
    this.rowWrites = undefined;
    this.#rowBytes = 0;
  }

  /** Notes the end of a wait that was counted in `waits.open`. */
  endWait(): void {
    this.waits.open--;
    this.waits.extendTo(this.cell.host.thread.nowMs);
  }

  /** Whether the action has changed, sent and emitted nothing so far. */
  isUnchanged(codec: StateCodec): boolean {
    const change =
      this.newSchedule ?? this.sends ?? this.rowWrites ?? this.events ?? this.recentResults;
    return !this.isDestroying && change === undefined && !this.hasChangedState(codec);
  }

  /**
   * Whether the action {@link isUnchanged}, and also had no indirect effect: no interruption, open wait, or run with
   * effects.
   */
  hasOnlyRead(codec: StateCodec): boolean {
    if (this.kind.interrupts?.has(this.action)) return false;
    if (this.run?.history.holdsEffect) return false;
    return !this.#waits?.open && this.run?.hasEffects !== true && this.isUnchanged(codec);
  }

  /** Whether the live state differs from the committed one. */
  hasChangedState(codec: StateCodec): boolean {
    const { record, tracked } = this.activation;
    if (!this.hasState) return false;
    if (record === undefined) return true;
    try {
      const { state } = this.activation;
      if (tracked !== undefined) return tracked.differs(state);
      return !codec.equals(codec.encode(state, "state"), record, stateAt(record));
    } catch {
      return true;
    }
  }

  /** Queues a one-way call or tell for the commit. Throws MESH_SEND_LIMIT beyond 10,000 messages or 4 MiB. */
  addSend(send: PendingSend): void {
    if (this.sends?.length === MAX_SENDS || this.#sendBytes + send.bytes > MAX_SEND_BYTES) {
      const limit = `${MAX_SENDS} one-way calls, or ${MAX_SEND_BYTES} bytes in all`;
      const text = `an action of ${this.activation.name} exceeded its limit of ${limit}; continue in a scheduled call`;
      throw new MeshError("MESH_SEND_LIMIT", text);
    }
    this.run?.changes?.onChange({ type: "send", send });
    this.#sendBytes += send.bytes;
    if (this.sends === undefined) this.sends = [send];
    else this.sends.push(send);
  }

  /** Keeps a one-way call's arguments for the commit, and returns their id. Throws MESH_SEND_LIMIT beyond 64 MiB. */
  addLargeArguments(bytes: Uint8Array): string {
    const { activation, originId, sends } = this;
    const all = this.largeArguments ?? new Map<string, Uint8Array | undefined>();
    const total = [...all.values()].reduce((sum, each) => sum + (each?.length ?? 0), bytes.length);
    if (total > MAX_LARGE_SEND_BYTES) {
      const text = `the one-way calls of an action of ${activation.name} exceeded their limit of ${MAX_LARGE_SEND_BYTES} bytes of large arguments; continue in a scheduled call`;
      throw new MeshError("MESH_SEND_LIMIT", text);
    }
    // The id is deterministic, because a repeated turn recognizes its earlier sends by their bytes.
    const place = [activation.name, activation.revision, originId, sends?.length];
    const id = digestOf(JSON.stringify([...place, digestOf(bytes)]));
    this.largeArguments = all.set(id, bytes);
    return id;
  }

  /** Records a row's new value or its deletion, to be applied at the commit. Throws MESH_TABLE_LIMIT beyond 16 MiB. */
  writeRow(key: ByteString, value: Uint8Array | undefined): void {
    const writes = this.rowWrites ?? new Map();
    const replaced = writes.has(key) ? sizeOfWrite(key, writes.get(key)) : 0;
    const bytes = this.#rowBytes - replaced + sizeOfWrite(key, value);
    if (bytes > MAX_ROW_BYTES + SPARE_ROW_BYTES) {
      const text = `an action of ${this.activation.name} exceeded its limit of ${MAX_ROW_BYTES} bytes written to its tables; continue in a scheduled call`;
      throw new MeshError("MESH_TABLE_LIMIT", text);
    }
    this.run?.changes?.onChange({ type: "row", key, value });
    this.#rowBytes = bytes;
    this.rowWrites = writes.set(key, value);
  }

  /** Throws MESH_ACTION_ENDED once the action has ended: a later change would belong to no transaction. */
  checkOpen(): void {
    if (this.isOver || !this.cell.alive) throw this.endedError();
  }

  /** The MESH_ACTION_ENDED error, for a use of `ctx` after the action has ended. */
  endedError(): MeshError {
    const text = `the action of ${this.activation.name} has ended, so its ctx can no longer be used; await its work, or use ctx.schedule`;
    return new MeshError("MESH_ACTION_ENDED", text);
  }
}
