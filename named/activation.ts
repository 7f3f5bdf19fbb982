import { hashOf } from "../actors/thread/names.ts";
import type { TimerId } from "../actors/thread/timer-wheel.ts";
import { keyOfName } from "../api/named/name.ts";
import type { RunningStep } from "../api/named/steps.ts";
import type { KindEntry } from "./catalog.ts";
import type { Subscribers } from "./events/subscribers.ts";
import type { TicketBook } from "./idempotency/ticket-book.ts";
import type { MemoryBudget } from "./loading/memory-budget.ts";
import type { KeptRuns } from "./runs/kept-runs.ts";
import { NO_SCHEDULE, type ScheduleTable } from "./schedules/schedule-table.ts";
import { hasSchedule, readHead, scheduleIn, stateAt } from "./state/record.ts";
import { copyFlat } from "./state/shapes.ts";
import type { StateCodec } from "./state/state-codec.ts";
import { TRACKED_FROM_BYTES, TrackedState } from "./state/tracked-state.ts";
import type { TreeCache } from "./state/tree-cache.ts";
import type { PendingRows } from "./tables/pending-rows.ts";

/** Marks a state that has not been decoded from the record. A state may be any value, undefined included. */
const UNDECODED = Symbol("undecoded");

/** Between actions, a state with a longer record is kept only as bytes, or within the limit of the `TreeCache`. */
const MAX_COPIED_BYTES = 16 * 1024;

/** What `inspect` prints for an agent whose state is still in the store. */
export const NOT_LOADED = "(not loaded)";

/** What others need of a transaction whose action awaits something. */
interface Awaiting {
  readonly isOver: boolean;
  readonly cell: { readonly alive: boolean };
  readonly run: { readonly running: ReadonlySet<RunningStep> } | undefined;
}

/** What the activations of one worker share. */
export interface ActivationParts {
  readonly codec: StateCodec;
  readonly trees: TreeCache;
  readonly memory: MemoryBudget;
}

/** A named agent in memory: the runtime's state of its row, from its first call until it is unloaded or restarted. */
export class Activation {
  readonly row: number;
  readonly name: string;
  readonly key: string;
  /** `hashOf(name)`, as a signed word. */
  readonly hash: number;
  /** Undefined if the module no longer exports it; the agent is then only saved and unloaded. */
  readonly kind: KindEntry | undefined;
  readonly #codec: StateCodec;
  readonly #parts: ActivationParts;
  /** The fields below are valid. Until then the agent's latest record is its snapshot, or else in the store. */
  isLoaded = false;
  /** The record as of the last action, with its body; undefined for an agent that is new or destroyed. */
  record: Buffer | undefined = undefined;
  /** What the row's snapshot is or would be: `record`, or its header if the body is in the store. */
  snapshot: Buffer | undefined = undefined;
  revision = 0;
  /** The revision whose state the store has, in the kind's version; −1 if it is not known. */
  storedRevision = -1;
  /** The committed state, if it is large and has been used. A patched {@link record} always has it. */
  tracked: TrackedState | undefined = undefined;
  /** Undefined if it has never had a row in any table. */
  rows: PendingRows | undefined = undefined;
  /** The JSON of its committed index fields, if it is known. */
  fields: string | undefined = undefined;
  /** Belongs to the `ListHost`: what its kind's watched queries have seen of it. */
  listing: object | undefined = undefined;
  /** What three of the runtime's tables hold, once it has been needed. */
  subscribers: Subscribers | undefined = undefined;
  tickets: TicketBook | undefined = undefined;
  runs: KeptRuns | undefined = undefined;
  /** The committed schedule, if its calls are stored as rows. */
  longSchedule: ScheduleTable | undefined = undefined;
  /** When its earliest scheduled call is due, ms since the epoch. */
  dueMs: number = Number.POSITIVE_INFINITY;
  /** The next action commits `record` even if it changes nothing, as for a first state that could not be made again. */
  mustCommit = false;
  /** `record` was migrated and is not committed yet, so nothing may show it. */
  isMigrated = false;
  /** An action has succeeded, but nothing was committed or stored: the agent is stored when it is unloaded. */
  isUnsaved = false;
  /** The cycle that last gave the journal its snapshot. */
  writtenIn = 0;
  /** When a call last began or ended, ms of the mesh clock. */
  usedMs: number;
  /** When it got its row, ms of the mesh clock; 0 if that was before this worker started. */
  boundMs = 0;
  /** Above 0, it is not unloaded. */
  pins = 0;
  /** It is unloaded once it is saved, unless a call comes first. */
  isLeaving = false;
  /** The result of a `prepare`, which may refer to the live state, waits for its `act`. */
  isPrepared = false;
  /** The timer for `dueMs`; 0 for none. */
  timer: TimerId = 0;
  /** When it was last sent a wake call that it has not handled yet, ms; 0 for never. */
  wokenMs = 0;
  /** The transaction of its latest scheduled call or run. */
  scheduledRun: { readonly isOver: boolean } | undefined = undefined;
  awaiting: Awaiting | undefined = undefined;
  /** False if it is known to have no step rows of release 0.2.0. */
  mayHaveSteps = true;
  #local: Record<string, unknown> | undefined = undefined;
  #state: unknown = UNDECODED;
  #schedule: ScheduleTable | undefined = undefined;

  constructor(
    row: number,
    name: string,
    kind: KindEntry | undefined,
    parts: ActivationParts,
    nowMs: number,
  ) {
    this.row = row;
    this.name = name;
    this.key = keyOfName(name);
    this.hash = hashOf(name) | 0;
    this.kind = kind;
    this.#codec = parts.codec;
    this.#parts = parts;
    this.usedMs = nowMs;
    parts.memory.noteAgent();
  }

  /** False for an agent that has only been read, which has no record after a restart either. */
  get isDestroyed(): boolean {
    return this.record === undefined && this.revision > 0;
  }

  /** `ctx.local` */
  get local(): Record<string, unknown> {
    this.#local ??= {};
    return this.#local;
  }

  set local(local: Record<string, unknown>) {
    this.#local = local;
  }

  /** Whether a call has created it. One that failed leaves a `record`, but has not. */
  get exists(): boolean {
    if (this.record === undefined || this.isAbsent) return false;
    return this.snapshot === undefined ? this.isUnsaved : !readHead(this.snapshot).isDestroyed;
  }

  /** Whether it has a record only to keep runs: a first one that has failed, or one that has destroyed it. */
  get isAbsent(): boolean {
    if (this.rows === undefined || this.record === undefined || !this.hasSchedule) return false;
    return this.schedule.absentAt === this.revision;
  }

  /** The live state, which the running action may have changed. Needs a `record`. */
  get state(): unknown {
    if (this.#state === UNDECODED)
      this.#state = this.track() === undefined ? this.committedState() : this.tracked?.copy();
    return this.#state;
  }

  set state(state: unknown) {
    this.#state = state;
  }

  /** A copy of the committed state. Needs a `record`. */
  committedState(): unknown {
    if (this.tracked !== undefined) return this.tracked.decode();
    const record = this.record as Buffer;
    return this.#codec.decode(record.subarray(stateAt(record)));
  }

  /** Whether its state is better copied and compared than decoded and encoded. Needs a `record`. */
  get isLarge(): boolean {
    const record = this.record as Buffer;
    return record.length - stateAt(record) > TRACKED_FROM_BYTES;
  }

  /** {@link tracked}, made if the state is large. One that has to be committed has no revision yet. Needs a `record`. */
  track(): TrackedState | undefined {
    if (this.tracked !== undefined || this.mustCommit || !this.isLarge) return this.tracked;
    const { record, revision, storedRevision } = this;
    this.tracked = new TrackedState(
      this.#codec,
      this.#parts.trees,
      record as Buffer,
      revision,
      storedRevision,
    );
    return this.tracked;
  }

  /** Whether `value` is the live state itself. */
  isLiveState(value: unknown): boolean {
    return this.#state === value;
  }

  /**
   * Replaces the live state by an equal one, so that the references that a finished action has kept change nothing.
   * `isPending` if its commit has to wait, so that {@link record} does not have it yet.
   */
  detachState(isPending: boolean): void {
    const state = this.#state;
    if (typeof state !== "object" || state === null) return;
    const mayCopy = isPending || (this.record as Buffer).length <= MAX_COPIED_BYTES;
    const copy = mayCopy && this.tracked === undefined ? copyFlat(state) : undefined;
    if (copy !== undefined) this.#state = copy;
    else if (isPending) this.#state = this.#codec.clone(state);
    else this.rollBack();
  }

  /** The committed schedule. Needs a `record`. */
  get schedule(): ScheduleTable {
    if (this.longSchedule !== undefined) return this.longSchedule;
    if (this.#schedule === undefined) {
      const bytes = this.scheduleBytes;
      this.#schedule =
        bytes.length === 0 ? NO_SCHEDULE : (this.#codec.decode(bytes) as ScheduleTable);
    }
    return this.#schedule;
  }

  /** Cheaper than a look at {@link schedule}. Needs a `record`. */
  get hasSchedule(): boolean {
    return hasSchedule(this.record as Buffer);
  }

  /** What the record has of {@link schedule}. */
  get scheduleBytes(): Uint8Array {
    return scheduleIn(this.record as Buffer);
  }

  /** Keeps what must outlive a restart of the agent, until its record is loaded again. */
  continueFrom({ dueMs, timer, pins, boundMs }: Activation): void {
    Object.assign(this, { dueMs, timer, pins, boundMs });
  }

  /** Replaces the record. The live state is kept: see {@link rollBack}. */
  setRecord(record: Buffer | undefined, tracked?: TrackedState): void {
    this.#parts.memory.noteGrowth((record?.length ?? 0) - (this.record?.length ?? 0));
    this.record = record;
    this.tracked = tracked;
    this.#schedule = undefined;
    if (record !== undefined) return;
    this.longSchedule = undefined;
    this.tickets = undefined;
    this.runs = undefined;
    this.rollBack();
  }

  /** Drops the live state; it is decoded from the record when it is next needed. */
  rollBack(): void {
    this.#state = UNDECODED;
    this.tracked?.detach();
  }
}

// `inspect` shows the user's state.
Object.defineProperty(Activation.prototype, Symbol.for("nodejs.util.inspect.custom"), {
  value(this: Activation): unknown {
    if (this.record !== undefined) return this.state;
    return this.isLoaded ? "(none: the next call starts with a new state)" : NOT_LOADED;
  },
});
