import type { KindContext } from "../../../api/named/kind-context.ts";
import type { ScheduleEntry } from "../../schedules/schedule-table.ts";
import type { StateCodec } from "../../state/state-codec.ts";
import type { Transaction } from "../../transaction.ts";
import type { Entry, IdRange, StoredRun } from "../stored/records.ts";
import { ChangeLog } from "./change-log.ts";
import type { CorrectedRun } from "./first-changes.ts";
import { reserveId, ScheduleIds, withReservedIds } from "./schedule-ids.ts";
import { StepChanges } from "./step-changes.ts";
import type { StepTracer } from "./step-tracer.ts";

/** Where a step was called. */
export interface StepSite {
  readonly ctx: KindContext;
  /** The entries of the enclosing steps. */
  readonly outer: readonly Entry[];
  readonly tracer: StepTracer;
}

/** What this directory needs of a `Wait`. */
export interface StepWait {
  readonly operation: { readonly site?: StepSite };
  readonly entry: Entry | undefined;
  deliver: (() => void) | undefined;
  /** Whether the transaction has the changes of the entry's `failures`. */
  hasRepeatedFailures: boolean;
  /** How many parts of the entry's `changes` it has. */
  repeatedParts: number;
  /** Set until a failed step would have started, in a replay. It is called instead of the operation's `start`. */
  onStart: (() => void) | undefined;
  reject(error: unknown): void;
}

/** What this directory needs of a `Run`. */
export interface SteppingRun {
  readonly transaction: Transaction;
  readonly codec: StateCodec;
  readonly events: CorrectedRun["events"];
  readonly stored: StoredRun | undefined;
  bytes: number;
  allIn(step: Entry): Set<Entry>;
  touch(entry: Entry): void;
  stateMark(): readonly unknown[];
  start(wait: StepWait): void;
  later(delayMs: number, onTimer: () => void): () => void;
}

/** What the steps of one attempt of a run change in its transaction. The other files know it as their `run`. */
export class RunChanges {
  readonly run: SteppingRun;
  readonly transaction: Transaction;
  readonly codec: StateCodec;
  /** Undefined until the first step begins. */
  changes: StepChanges | undefined = undefined;
  /** For each ended attempt whose code has not returned: its step, followed by the enclosing steps. */
  abandoned: Set<readonly Entry[]> | undefined = undefined;
  #changeLog: ChangeLog | undefined;
  #scheduleIds: ScheduleIds | undefined;

  constructor(run: SteppingRun) {
    this.run = run;
    this.transaction = run.transaction;
    this.codec = run.codec;
  }

  get events(): SteppingRun["events"] {
    return this.run.events;
  }

  get stored(): StoredRun | undefined {
    return this.run.stored;
  }

  get bytes(): number {
    return this.run.bytes;
  }

  set bytes(bytes: number) {
    this.run.bytes = bytes;
  }

  get changeLog(): ChangeLog {
    this.#changeLog ??= new ChangeLog(this);
    return this.#changeLog;
  }

  /** Undefined unless the run was resumed. */
  get scheduleIds(): ScheduleIds | undefined {
    const { codec, stored, transaction } = this;
    this.#scheduleIds ??=
      stored && new ScheduleIds(codec, stored, transaction.activation.schedule.lastId);
    return this.#scheduleIds;
  }

  allIn(step: Entry): Set<Entry> {
    return this.run.allIn(step);
  }

  touch(entry: Entry): void {
    this.run.touch(entry);
  }

  stateMark(): readonly unknown[] {
    return this.run.stateMark();
  }

  /** {@link changes}, which this creates for the first step. */
  changesAt({ tracer }: StepSite): StepChanges {
    this.changes ??= new StepChanges(this.transaction, this.codec, tracer);
    return this.changes;
  }

  /** The id for a new scheduled call. A step that runs again gets its first ones. */
  scheduleIdFor(call: ScheduleEntry): number {
    const step = this.changes?.currentStep;
    const id = this.scheduleIds?.forNew(call, step) ?? call.id;
    if (step !== undefined && reserveId(step, id)) this.touch(step);
    return id;
  }

  /**
   * Keeps the ids that these steps of a failed run have scheduled from other actions, in the transaction `last`. Returns
   * the record's `scheduleIds`.
   */
  reserveScheduleIds(last: Transaction, entries: readonly Entry[]): readonly IdRange[] | undefined {
    const schedule = last.newSchedule ?? last.activation.schedule;
    const earlier = this.stored?.record.scheduleIds;
    const ranges = withReservedIds(this.codec, earlier, entries, schedule.lastId);
    const lastId = ranges?.at(-1)?.[1] ?? 0;
    if (lastId > schedule.lastId) last.newSchedule = { ...schedule, lastId };
    return ranges;
  }

  /** Call it for an entry whose operation starts again in the run's next attempt. */
  onRolledBack(entry: Entry): void {
    if (entry.failures !== undefined) this.changeLog.setFailures(entry, undefined);
  }

  /** Call it when an attempt ends before its code has returned. `entries` are its step and the enclosing ones. */
  onAbandoned(entries: readonly Entry[]): void {
    this.abandoned = (this.abandoned ?? new Set()).add(entries);
  }

  /** Call it when an attempt's code has returned. */
  onReturned(entries: readonly Entry[]): void {
    this.abandoned?.delete(entries);
  }
}
