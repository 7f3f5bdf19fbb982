import type { ThreadContext } from "../../actors/thread/context.ts";
import { MeshError, MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { MeshEvents } from "../../base/api/mesh/mesh-events.ts";
import { wallNowMs } from "../../base/platform/clock.ts";
import { aheadMsOf } from "../../mailbox/operation-frame.ts";
import type { Gather } from "../orchestrator/gather.ts";
import {
  codeOf,
  type OpenOperations,
  type OperationObserver,
  type Outcome,
} from "../orchestrator/open-operations.ts";
import type { OperationEntry } from "../orchestrator/operation-entry.ts";
import { changes } from "../orchestrator/operation-plan.ts";
import type { RecoveredAttempt } from "../orchestrator/operation-record.ts";
import type { ReachedAgents } from "../orchestrator/reached-agents.ts";
import type { ScatterGather } from "../orchestrator/scatter-gather.ts";
import type { Selector } from "../orchestrator/selection.ts";
import type { Skip } from "../orchestrator/skips.ts";
import { type AgendaRecord, askedOf, expiryOf } from "./agenda-record.ts";
import type { AgendaStore } from "./agenda-store.ts";
import type { CatchUp } from "./catch-up.ts";
import { MissingSet } from "./missing-set.ts";
import type { OccurrenceKeeping } from "./occurrence-keeping.ts";
import { entriesOf } from "./record-entries.ts";
import type { Schedules } from "./schedules.ts";
import { newMessageId } from "./timed-call.ts";
import type { Waiting, WaitingLine } from "./waiting-line.ts";

/** The reason with which an operation is withdrawn so that it can wait again. */
const RECALLED = new MeshError(
  "MESH_MODE",
  "the mesh was halted or frozen before the operation's T; operations shows whether it waits again",
);

/** Dependencies of {@link RecordKeeping}. */
export interface KeepingPorts {
  readonly thread: ThreadContext;
  readonly gathers: ScatterGather;
  readonly open: OpenOperations;
  readonly reached: ReachedAgents;
  readonly selector: Selector;
  readonly store: AgendaStore;
  readonly line: WaitingLine;
  readonly catchUp: CatchUp;
  readonly occurrenceKeeping: OccurrenceKeeping;
  schedules(): Pick<Schedules, "needs" | "reconsider">;
  isLeading(): boolean;
  isPaused(): boolean;
  /** Makes a record wait that has no entry. */
  reopen(record: AgendaRecord): void;
  wake(): void;
  onEnded(event: MeshEvents["operationEnded"]): void;
  /** Called when an operation has ended as a record, so that no sector has heard of it. */
  onNeverSent(waiting: Waiting, error: Error): void;
  raise(text: string): void;
}

/**
 * Keeps each record in step with its operation, whether this process has begun that or resumed it.
 *
 *     waiting ── sent ──▶ begun ── window or 24 hours over ──▶ removed
 *        ▲ └── cancel ──▶ cancelled ◀── cancel ──┘│
 *        └────── halted before any act ───────────┘
 */
export class RecordKeeping implements OperationObserver {
  readonly #ports: KeepingPorts;
  /** The skipped rows of each first pass that have been noted as missing, with their agents' names then. They may have caught up since. */
  readonly #noted = new WeakMap<OperationEntry, Map<number, string | undefined>>();

  constructor(ports: KeepingPorts) {
    this.#ports = ports;
  }

  #recordOf({ isRecorded, asked: { request } }: OperationEntry): AgendaRecord | undefined {
    return isRecorded && request !== undefined ? this.#ports.store.recordOf(request) : undefined;
  }

  /** Whether a record's operation is open on this node. */
  isOpen(record: AgendaRecord): boolean {
    return entriesOf(this.#ports.open, record).length > 0;
  }

  markBegun(record: AgendaRecord): void {
    const { store } = this.#ports;
    const current = store.recordOf(record.request);
    if (current?.phase !== "waiting") return;
    // One that only reads is not journaled, and can run again.
    const mayHaveActs = current.schedule !== undefined && changes(askedOf(current));
    store.put({ ...current, phase: "begun", ...(mayHaveActs && { mayHaveActs }) });
  }

  /** Takes over what the journal has of an operation that the previous process had begun. */
  onRecovered(attempt: RecoveredAttempt): void {
    const { store, catchUp, reached } = this.#ports;
    for (const row of attempt.reached) reached.note(row, attempt.dueMs);
    const record = store.recordOf(attempt.request);
    if (record === undefined) return;
    this.markBegun(record);
    if (record.options.catchUp !== true) return;
    for (const entry of entriesOf(this.#ports.open, record))
      if (entry.asked.kind === "scatter-gather" && entry.known.messageId !== record.messageId)
        entry.isJoinable = false;
    const isNoted = record.hasEarlyCatchUp && attempt.messageId === record.messageId;
    catchUp.note(record, attempt.sent, isNoted ? [] : attempt.skipped);
    if (attempt.counts !== undefined) catchUp.noteCounts(record, attempt.counts);
  }

  onSent(entry: OperationEntry, gather: Gather): void {
    const { line, catchUp, wake } = this.#ports;
    // A sector does not know of the classes that a cascade has yet to run.
    if (entry.asked.request?.strategy !== "priority-first" && line.release(entry)) wake();
    const record = this.#recordOf(entry);
    // A call of `all` that loads its agents stays a waiting record until they have acted.
    if (record === undefined || record.all?.isRemote === false) return;
    if (record.schedule !== undefined) {
      this.#ports.schedules().reconsider(record.schedule);
      wake();
    }
    // In the cycle of the running operation's own record, so that no crash separates the two.
    this.markBegun(record);
    if (record.options.catchUp !== true) return;
    if (entry.phase === "catching-up") catchUp.onPassSent(record);
    const skipped = this.#unnoted(entry, gather.request?.shut ?? []);
    catchUp.note(record, entry.isResumed ? this.#resumedRows(entry, record, gather) : [], skipped);
  }

  /**
   * The agents that a resumed pass is for. If agents began to catch up while it was open, the skips that were noted
   * then are no news, because those agents may have caught up since.
   */
  #resumedRows(entry: OperationEntry, record: AgendaRecord, gather: Gather): number[] {
    const { gathers, selector } = this.#ports;
    const isEarly = record.hasEarlyCatchUp && gather.plan.facts.messageId === record.messageId;
    const stored = record.notedSkips && MissingSet.from(record.notedSkips);
    const wasNoted = (row: number): boolean => stored?.has(row, selector.nameAt(row)) ?? true;
    const skipped = isEarly ? gathers.unreported.skippedSoFar(gather).filter(wasNoted) : [];
    const noted = new Set(this.#unnoted(entry, skipped));
    return [...gather.rows()].filter((row) => !noted.has(row));
  }

  /** Those of an entry's skipped agents that are news. */
  #unnoted(entry: OperationEntry, skipped: Iterable<number>): number[] {
    if (entry.phase === "catching-up") return [...skipped];
    const noted = this.#noted.get(entry) ?? new Map();
    this.#noted.set(entry, noted);
    const rows = [...skipped].filter((row) => !noted.has(row));
    for (const row of rows) noted.set(row, this.#ports.selector.nameAt(row));
    return rows;
  }

  /** Lets the agents catch up that open passes have skipped. One silent agent can keep a pass open for the whole window. */
  noteSkipsSoFar(): void {
    const { open, gathers, store, catchUp } = this.#ports;
    for (const entry of open.entries) {
      const record =
        entry.catchesUp && entry.gathers.length > 0 ? this.#recordOf(entry) : undefined;
      if (record?.phase !== "begun" || entry.phase !== "running") continue;
      // The journal could not tell its later classes from the passes of catching up.
      if (record.request.strategy === "priority-first" || entry.controller.signal.aborted) continue;
      const skipped = entry.gathers.flatMap((gather) => gathers.unreported.skippedSoFar(gather));
      const news = this.#unnoted(entry, skipped);
      catchUp.note(record, [], news);
      const current = store.recordOf(record.request) as AgendaRecord;
      if (current.missing === undefined) continue;
      const isStored = current.hasEarlyCatchUp && news.length === 0;
      if (isStored || this.#storeNoted(entry, current)) entry.missing = catchUp.beginEarly(record);
    }
  }

  /** Stores that agents catch up early, and which skips of the open pass have been noted. False if nothing fits. */
  #storeNoted(entry: OperationEntry, record: AgendaRecord): boolean {
    const { store, thread } = this.#ports;
    const noted = new MissingSet();
    for (const [row, name] of this.#noted.get(entry) ?? []) noted.add(row, name);
    const early = { ...record, hasEarlyCatchUp: true, notedSkips: undefined } as const;
    const notedSkips = noted.encode(thread.view.topology.agents);
    return store.put({ ...early, notedSkips }) || store.put(early);
  }

  onGathered(entry: OperationEntry, skips: readonly Skip[]): void {
    // While the journal has the attempt, so that no restart forgets which agents it has reached.
    this.#ports.catchUp.dropOvertaken();
    const record = this.#recordOf(entry);
    if (record === undefined) return;
    this.markBegun(record);
    if (record.options.catchUp !== true) return;
    const skipped = skips.map(({ agent }) => agent);
    this.#ports.catchUp.note(record, [], this.#unnoted(entry, skipped));
  }

  onEnding(entry: OperationEntry, outcome: Outcome): void {
    const { store, line, catchUp, occurrenceKeeping, isLeading, reopen } = this.#ports;
    line.release(entry);
    const { aborted } = entry.controller.signal;
    const error = "error" in outcome ? outcome.error : undefined;
    // The next start continues with it.
    if (!isLeading() || (error instanceof MeshStoppedError && !aborted)) return;
    const record = this.#recordOf(entry) ?? this.#rememberUnrecorded(entry);
    if (record === undefined || (entry.phase === "catching-up" && !aborted)) return;
    // Another node has it, and is followed.
    const isElsewhere = entry.phase === "recovering" && codeOf(outcome) === "MESH_NOTHING_LEFT";
    if (occurrenceKeeping.isWithdrawn(record) || (isElsewhere && record.schedule !== undefined))
      return;
    if (this.mayWaitAgain(entry, error)) {
      reopen(this.putBack(entry, record));
      return;
    }
    const hasActs = entry.ready > 0 || record.request.dateMs <= this.#nowMs;
    if (aborted) catchUp.drop(record);
    else if ("result" in outcome)
      catchUp.noteCounts(record, {
        selected: outcome.result.selected,
        acted: outcome.result.ready,
      });
    const ended = {
      ...(store.recordOf(record.request) as AgendaRecord),
      ...(aborted && { missing: undefined }),
      notedSkips: undefined,
    };
    const isNeeded =
      record.isRemembered || record.schedule !== undefined || ended.missing !== undefined;
    // A signal may be that of the program's shutdown, so only `cancel` keeps a plan from issuing the operation again.
    const isFree = aborted && !hasActs && !entry.isWithdrawn && record.schedule === undefined;
    if (!isNeeded || isFree) store.remove(record);
    else store.put({ ...ended, phase: entry.isWithdrawn ? "cancelled" : "begun" });
    if (entry.phase === "waiting" && "error" in outcome)
      this.#ports.onNeverSent({ entry, record }, outcome.error);
    if (!entry.isJoinable) return;
    if (record.schedule === undefined) this.#report(entry, record, outcome);
    else
      occurrenceKeeping.end(
        record,
        aborted && entry.isWithdrawn ? { error: entry.controller.signal.reason } : outcome,
      );
  }

  /** An operation that was stored without a record may be issued again too. */
  #rememberUnrecorded(entry: OperationEntry): AgendaRecord | undefined {
    const { payload, verb, request } = entry.asked;
    const { id, dateMs } = request ?? {};
    if (!entry.isResumed || !request || id === undefined || dateMs === undefined) return undefined;
    if (request.options !== undefined) return undefined;
    const record: AgendaRecord = {
      request: { ...request, id, dateMs },
      messageId: id,
      windowMs: 0,
      calledMs: dateMs,
      operation: { payload, verb },
      options: {},
      isDelay: false,
      isRemembered: true,
      phase: "begun",
    };
    return this.#ports.store.put(record) ? record : undefined;
  }

  #report(
    entry: OperationEntry,
    { request: { id, dateMs } }: AgendaRecord,
    outcome: Outcome,
  ): void {
    const { onEnded, raise } = this.#ports;
    const hasNoCaller = entry.isResumed && !entry.controller.signal.aborted;
    if ("error" in outcome && hasNoCaller)
      raise(`the operation ${id} has failed: ${outcome.error.message}`);
    onEnded({ id, arrivalMs: dateMs, ...outcome });
  }

  written(): Promise<void> | undefined {
    return this.#ports.store.keeper?.written();
  }

  onEnded(entry: OperationEntry): void {
    if (!entry.isRecorded || !this.#ports.isLeading()) return;
    // At once, so that the list has the missing agents when the caller gets the result.
    this.review();
    this.#ports.wake();
  }

  /** See {@link CatchUp.review}. */
  review(): number {
    return this.#ports.catchUp.review((record) => this.isOpen(record));
  }

  /** Withdraws those of the begun records that `isMeant` accepts whose acts are still ahead. They wait again if no agent has acted. */
  recall(isMeant: (record: AgendaRecord) => boolean = () => true): void {
    const { gathers, open, thread } = this.#ports;
    const nowMs = thread.refreshClock();
    const isAhead = ({ plan }: Gather): boolean => plan.arrivalMs - aheadMsOf(plan.flags) > nowMs;
    for (const entry of open.entries) {
      const record = entry.phase === "running" ? this.#recordOf(entry) : undefined;
      if (record !== undefined && isMeant(record) && entry.gathers.every(isAhead))
        for (const gather of entry.gathers) gathers.withdraw(gather, RECALLED);
    }
  }

  /** Whether an operation that has failed with `error` was only halted or frozen, and has made no agent act. */
  mayWaitAgain(entry: OperationEntry, error: unknown): boolean {
    const { isLeading, isPaused } = this.#ports;
    if (entry.controller.signal.aborted || !isLeading() || entry.ready > 0) return false;
    const isFrozen = (error as MeshError | undefined)?.code === "MESH_FROZEN" && isPaused();
    return error === RECALLED || (isFrozen && entry.gathers.length === 0);
  }

  /** Makes a record wait again whose operation has made no agent act. */
  putBack(entry: OperationEntry, record: AgendaRecord): AgendaRecord {
    const { store, line, catchUp, thread } = this.#ports;
    line.release(entry);
    catchUp.drop(record);
    entry.gathers.length = 0;
    entry.missing = undefined;
    this.#noted.delete(entry);
    // Devices and nodes have seen the earlier message withdrawn.
    const messageId = newMessageId(thread);
    const waiting: AgendaRecord = {
      ...record,
      messageId,
      phase: "waiting",
      missing: undefined,
      hasEarlyCatchUp: undefined,
      notedSkips: undefined,
      mayHaveActs: undefined,
    };
    store.put(waiting);
    return waiting;
  }

  /** Removes the records that are no longer needed at `nowMs`, ms since the epoch. */
  prune(nowMs: number): void {
    const { store, schedules, catchUp } = this.#ports;
    for (const record of store.records) {
      if (record.phase === "waiting" || expiryOf(record) > nowMs) continue;
      if (schedules().needs(record) || this.isOpen(record)) continue;
      catchUp.drop(record);
      store.remove(record);
    }
  }

  get #nowMs(): number {
    return wallNowMs(this.#ports.thread.ports.clock);
  }
}
