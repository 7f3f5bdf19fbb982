import { hashOf } from "../../actors/thread/names.ts";
import type { TimerId } from "../../actors/thread/timer-wheel.ts";
import { keyOfName } from "../../base/api/named/name.ts";
import type { RunningStep } from "../../base/api/named/steps.ts";
import type { KindEntry } from "./catalog.ts";
import type { Subscribers } from "./events/subscribers.ts";
import type { TicketBook } from "./idempotency/ticket-book.ts";
import type { MemoryBudget } from "./loading/memory-budget.ts";
import type { KeptRuns } from "./runs/stored/kept-runs.ts";
import { type ImportStage, NO_SCHEDULE, type ScheduleTable } from "./schedules/schedule-table.ts";
import { type FirstField, firstFieldsOf } from "./state/first-fields.ts";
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

/** The fields that other modules read from a transaction whose action is awaiting a promise. */
interface Awaiting {
  readonly isOver: boolean;
  readonly cell: { readonly alive: boolean };
  readonly run: { readonly running: ReadonlySet<RunningStep> | undefined } | undefined;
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
  /** `hashOf(name)`, as a signed 32-bit integer. */
  readonly hash: number;
  /** Undefined if the kinds' module no longer exports the kind; the agent is then only saved and unloaded. */
  readonly kind: KindEntry | undefined;
  readonly #codec: StateCodec;
  readonly #parts: ActivationParts;
  /**
   * True once the fields below are valid. Until then the agent's latest record is its snapshot, or else in the store.
   */
  isLoaded = false;
  /** The whole record after the last action; undefined for an agent that is new or destroyed. */
  record: Buffer | undefined = undefined;
  /** The bytes to use as the agent's snapshot: `record`, or only the record's header if the store has the rest. */
  snapshot: Buffer | undefined = undefined;
  revision = 0;
  /** The revision that the store has in the kind's current version; −1 if that is not known. */
  storedRevision = -1;
  /**
   * The committed state with change tracking, if the state is large and has been used. Always set if {@link record} has
   * patches.
   */
  tracked: TrackedState | undefined = undefined;
  /** The agent's unsaved changes to table rows. Undefined if the agent has never had a row in any table. */
  rows: PendingRows | undefined = undefined;
  /** The JSON of the agent's committed index fields; undefined if it has not been computed. */
  fields: string | undefined = undefined;
  /** Private data of the `ListHost`: what the watched queries of this kind last saw of this agent. */
  listing: object | undefined = undefined;
  /**
   * In-memory copies of the agent's internal tables of subscribers, tickets and runs. Each is loaded when first needed.
   */
  subscribers: Subscribers | undefined = undefined;
  /** A book from the record cache stays text until a client calls: see `TicketBook.toText`. */
  tickets: TicketBook | string | undefined = undefined;
  runs: KeptRuns | undefined = undefined;
  /** The committed schedule, if its calls are stored as rows. */
  longSchedule: ScheduleTable | undefined = undefined;
  /** When its earliest scheduled call is due, ms since the epoch. */
  dueMs: number = Number.POSITIVE_INFINITY;
  /**
   * Makes the next action commit `record` even if nothing changed, for example a first state that `state()` would not
   * reproduce.
   */
  mustCommit = false;
  /** `record` was migrated, or has got new fields, and is not committed yet, so no read or watch may expose it. */
  isMigrated = false;
  /** An action has succeeded, but nothing was committed or stored: the agent is stored when it is unloaded. */
  isUnsaved = false;
  /** The number of the cycle that last wrote this agent's snapshot to the journal. */
  writtenIn = 0;
  /** When a call last began or ended, ms of the mesh clock. */
  usedMs: number;
  /** The action of its latest call. */
  latestAction: string | undefined = undefined;
  /** When the agent got its row, ms of the mesh clock; 0 if that was before this worker started. */
  boundMs = 0;
  /** The agent will be unloaded as soon as it is saved, unless a call comes first. */
  isLeaving = false;
  /** A `prepare` has finished and its `act` has not run yet. The prepared result may refer to the live state. */
  isPrepared = false;
  /** Its calls wait as if it had no row, so that it can be unloaded. See `Directory.requeue`. */
  isRequeued = false;
  /** The timer for `dueMs`; 0 for none. */
  timer: TimerId = 0;
  /** When the agent was sent a call to run its due schedule, ms; 0 if no such call is pending. */
  wokenMs = 0;
  /** The transaction of its latest scheduled call or run. */
  scheduledRun: { readonly isOver: boolean } | undefined = undefined;
  awaiting: Awaiting | undefined = undefined;
  /** False if the agent is known to have no rows in the table `#steps`. */
  mayHaveSteps = true;
  #local: Record<string, unknown> | undefined = undefined;
  #firstFields: readonly FirstField[] | undefined = undefined;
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

  /** Whether the agent was destroyed. An agent that has only been read has no record either, but its revision is 0. */
  get isDestroyed(): boolean {
    return this.record === undefined && this.revision > 0;
  }

  /** The fields of the agent's first state. Reading them may overwrite the codec's scratch buffer. Needs a `kind`. */
  get firstFields(): readonly FirstField[] {
    this.#firstFields ??= firstFieldsOf(this.#codec, this.kind as KindEntry, this.key);
    return this.#firstFields;
  }

  set firstFields(fields: readonly FirstField[]) {
    this.#firstFields = fields;
  }

  /** The object behind `ctx.local`, created on first use. */
  get local(): Record<string, unknown> {
    this.#local ??= {};
    return this.#local;
  }

  set local(local: Record<string, unknown>) {
    this.#local = local;
  }

  /**
   * Whether a successful call has created the agent. A failed first call leaves a `record`, but does not create the
   * agent.
   */
  get exists(): boolean {
    if (this.record === undefined || this.isAbsent) return false;
    return this.snapshot === undefined ? this.isUnsaved : !readHead(this.snapshot).isDestroyed;
  }

  /**
   * Whether the agent does not exist, and has a record only to store runs: a failed first run, or a run that destroyed
   * it.
   */
  get isAbsent(): boolean {
    if (this.rows === undefined || this.record === undefined || !this.hasSchedule) return false;
    return this.schedule.absentAt === this.revision;
  }

  /** Set while the agent has rows that an import has staged, which its next turn has to deal with first. */
  get importStage(): ImportStage | undefined {
    if (this.rows === undefined || this.record === undefined || !this.hasSchedule) return undefined;
    return this.schedule.importStage;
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

  /**
   * Whether the state is so large that copying and comparing it is cheaper than decoding and encoding it. Needs a
   * `record`.
   */
  get isLarge(): boolean {
    const record = this.record as Buffer;
    return record.length - stateAt(record) > TRACKED_FROM_BYTES;
  }

  /**
   * Returns {@link tracked}, and creates it first if the state is large. A state with `mustCommit` is not tracked,
   * because it has no revision yet. Needs a `record`.
   */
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
   * Replaces the live state with an equal copy, so that a finished action cannot change it through references that it
   * kept. Pass `isPending` if the action's commit has to wait, so that {@link record} does not contain the new state
   * yet.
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

  /** Whether the record has a schedule. Cheaper than decoding {@link schedule}. Needs a `record`. */
  get hasSchedule(): boolean {
    return hasSchedule(this.record as Buffer);
  }

  /** The encoded {@link schedule}, as the record contains it. */
  get scheduleBytes(): Uint8Array {
    return scheduleIn(this.record as Buffer);
  }

  /** Copies from the previous activation the fields that must survive a restart of the agent. */
  continueFrom({ dueMs, timer, boundMs, isRequeued }: Activation): void {
    Object.assign(this, { dueMs, timer, boundMs, isRequeued });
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
