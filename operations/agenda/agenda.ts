import type { OperationRequestFacts } from "../../actors/sending/shared-payloads.ts";
import { MeshError, MeshStoppedError } from "../../api/actor/errors.ts";
import type { MeshEvents } from "../../api/mesh/mesh-events.ts";
import type { Peers } from "../../api/mesh/peers.ts";
import { defined } from "../../coordination/primitives/values.ts";
import { wallNowMs, wallOffsetMs } from "../../platform/clock.ts";
import { logFailure } from "../../platform/log-failure.ts";
import { pauseOn } from "../../platform/promises.ts";
import type { CallOptions } from "../orchestrator/open-operations.ts";
import { OperationEntry, type OperationResult } from "../orchestrator/operation-entry.ts";
import { STOPPED_BUT_STORED } from "../orchestrator/operation-ports.ts";
import type { RecoveredAttempt } from "../orchestrator/operation-record.ts";
import { differenceOf } from "../orchestrator/operation-request.ts";
import type { Orchestrator } from "../orchestrator/orchestrator.ts";
import type { OrchestratorPorts } from "../orchestrator/orchestrator-ports.ts";
import {
  type AgendaRecord,
  askedOf,
  decodeItem,
  encodeItem,
  isRecord,
  loadsAgents,
} from "./agenda-record.ts";
import { AgendaStore } from "./agenda-store.ts";
import { CatchUp } from "./catch-up.ts";
import { type KeepingPorts, RecordKeeping } from "./record-keeping.ts";
import { RecordSender, type Turn } from "./record-sender.ts";
import { type CheckedSchedule, Schedules } from "./schedules.ts";
import { SelectionSurveys } from "./selection-survey.ts";
import { checkNewEvent, recordOfCall, type TimedCall } from "./timed-call.ts";
import { type Waiting, WaitingLine } from "./waiting-line.ts";

/** An operation begins this long before its agents need it, ms. On several nodes, that outlasts the loss of the orchestrator's node. */
const MARGIN_MS = 2_000;
const NODES_MARGIN_MS = 60_000;
/** The operating mode at the call judges an operation whose T is at most this far away, ms. */
const NEAR_MS = 60_000;
/** The longest timer, ms. */
const MAX_WAIT_MS = 86_400_000;
/** Delay before the other nodes are asked again whether they have an operation, ms. */
const AGAIN_MS = 250;

/** The reason with which an operation's callers on this node are sent to the node that leads now. */
export const RESIGNED: MeshError = new MeshError(
  "MESH_NODE_SILENT",
  "this node no longer has the orchestrator's role",
);

/** What the agenda needs from the other nodes. */
export interface AgendaNodes {
  /** Has the orchestrator's node run a call, and follows it from there. */
  submit(record: AgendaRecord, options: CallOptions): Promise<OperationResult>;
  /** Whether this node is sure to have the orchestrator's role at this moment. */
  readonly hasRole: boolean;
  /** The encoded items in the shared store. */
  items(): Uint8Array[];
}

/** What a process has got from the one before it. */
export interface Inheritance {
  /** Encoded items that the keeper does not have: those of a mesh snapshot, or of the journal of what was a single node. */
  readonly items: readonly Uint8Array[];
  /** What the journal has of the attempts that had begun. */
  readonly attempts: readonly RecoveredAttempt[];
}

/** Dependencies of {@link Agenda}. */
export interface AgendaPorts extends OrchestratorPorts {
  readonly orchestrator: Orchestrator;
  readonly peers: Pick<Peers, "hasOperation">;
  readonly schedules: readonly CheckedSchedule[];
  /** Whether no operation may begin: the mesh is frozen, halted or stopping. */
  isHeld(): boolean;
  onEnded(event: MeshEvents["operationEnded"]): void;
  onNeverSent: KeepingPorts["onNeverSent"];
  raise(text: string): void;
}

/**
 * Keeps the operations whose T is ahead as records on main, and begins each shortly before its T. No worker knows of a record, and
 * its agents, routes and tree are looked at when it begins. On several nodes, only the agenda of the orchestrator's node leads.
 */
export class Agenda {
  /** Undefined on a mesh of one node. */
  nodes: AgendaNodes | undefined;
  readonly store: AgendaStore = new AgendaStore();
  readonly sender: RecordSender;
  readonly line: WaitingLine;
  readonly keeping: RecordKeeping;
  readonly #ports: AgendaPorts;
  readonly #surveys: SelectionSurveys;
  readonly #catchUp: CatchUp;
  readonly #schedules: Schedules;
  /** Changes whenever this node begins or ceases to lead. Undefined while it does not lead. */
  #term: object | undefined;
  /** See {@link start}; undefined before that. */
  #inherited: Inheritance | undefined;
  /** The stored records of which the other nodes have yet to say whether they have begun. */
  #claims = 0;
  #offsetMs = 0;
  #wasHeld = false;
  #isWoken = false;
  #cancelTimer = (): void => {};

  constructor(ports: AgendaPorts) {
    const { thread, orchestrator, schedules, raise } = ports;
    const { store } = this;
    this.#ports = ports;
    this.#surveys = new SelectionSurveys(ports);
    this.sender = new RecordSender(orchestrator, thread.ports.clock);
    this.line = new WaitingLine(thread.ports.clock, this.#surveys);
    this.#catchUp = new CatchUp({ ...ports, store, sender: this.sender, wake: () => this.wake() });
    this.#schedules = new Schedules(schedules, {
      ...ports,
      store,
      issue: (record) => this.#issue(record),
      raise: (name, error) =>
        raise(`the schedule ${name} has failed, and is asked again in an hour: ${error}`),
    });
    this.keeping = new RecordKeeping({
      ...ports,
      store,
      line: this.line,
      catchUp: this.#catchUp,
      schedules: this.#schedules,
      isLeading: () => this.isLeading,
      reopen: (record) => this.#adopt(record),
      wake: () => this.wake(),
    });
    ports.open.observer = this.keeping;
  }

  /** Whether this node begins records. */
  get isLeading(): boolean {
    return this.#term !== undefined;
  }

  get #nowMs(): number {
    return wallNowMs(this.#ports.thread.ports.clock);
  }

  get #marginMs(): number {
    return this.nodes === undefined ? MARGIN_MS : NODES_MARGIN_MS;
  }

  #isHeld(): boolean {
    return !this.isLeading || this.#ports.isHeld() || this.nodes?.hasRole === false;
  }

  /** The record of a call; undefined if it needs none. Throws InvalidOptionError. */
  recordOf(call: TimedCall): AgendaRecord | undefined {
    return recordOfCall(call, { ...this.#ports, marginMs: this.#marginMs });
  }

  /** Runs the call of a record, or joins the operation with its id. */
  async call(
    record: AgendaRecord,
    { signal, timeoutMs, onProgress }: CallOptions,
  ): Promise<OperationResult> {
    const options = defined({ signal, timeoutMs, onProgress });
    signal?.throwIfAborted();
    if (!this.#ports.isRunning()) throw new MeshStoppedError();
    return this.nodes?.submit(record, options) ?? this.callHere(record, options);
  }

  /** Runs a record's call on the node that leads, or joins the operation with its id. */
  callHere(record: AgendaRecord, options: CallOptions): Promise<OperationResult> {
    const { open, selector } = this.#ports;
    const asked = askedOf(record);
    const { dateMs: _, ...undated } = record.request;
    const checkNew = (): void => {
      if (this.nodes !== undefined && !this.isLeading) throw RESIGNED;
      checkNewEvent(record, this.store.recordOf(record.request), this.#nowMs);
    };
    const request: OperationRequestFacts = record.isDelay ? undated : record.request;
    return open.call({ ...asked, request }, { ...options, checkNew }, async (entry) => {
      entry.asked = asked;
      const listed = record.all === undefined ? selector.refresh(record.options.select) : undefined;
      if (listed !== undefined) await listed;
      return this.#admit(entry, record, () => this.#accept(entry, record, options));
    });
  }

  /** Checks a new call's selection, and asks the operating mode if its T is near. */
  #admit<T>(entry: OperationEntry, record: AgendaRecord, work: () => Promise<T>): Promise<T> {
    const { dateMs, strategy } = record.request;
    const { selected } = this.#surveys.of(record);
    if (dateMs - this.#nowMs > NEAR_MS) return work();
    const request = {
      operation: strategy === undefined ? "scatter" : "cascade",
      agents: () => selected,
      priority: record.operation.priority ?? 1,
      scatters: strategy === undefined || strategy === "parallel",
      signal: entry.controller.signal,
      timeoutMs: record.options.timeoutMs,
    };
    return this.#ports.admit(request, work);
  }

  #accept(
    entry: OperationEntry,
    record: AgendaRecord,
    { onProgress }: CallOptions,
  ): Promise<OperationResult> {
    const { thread } = this.#ports;
    entry.controller.signal.throwIfAborted();
    if (!this.isLeading) throw this.nodes === undefined ? new MeshStoppedError() : RESIGNED;
    this.store.add(record, this.#nowMs);
    if (record.isDelay)
      entry.known = {
        ...entry.known,
        arrivalMs: record.request.dateMs - wallOffsetMs(thread.ports.clock),
      };
    return this.#run(entry, record, onProgress);
  }

  /** Waits for a record's turn and runs it. It waits again if the mesh is halted or frozen before any agent has acted. */
  async #run(
    entry: OperationEntry,
    first: AgendaRecord,
    onProgress?: CallOptions["onProgress"],
  ): Promise<OperationResult> {
    const { selector } = this.#ports;
    Object.assign(entry, { isRecorded: true, isStored: this.store.isStored(first) });
    for (let record = first; ; record = this.keeping.putBack(entry, record)) {
      entry.phase = "waiting";
      const turn = this.line.turn({ entry, record });
      this.wake();
      const hasWaited = await turn;
      try {
        const listed =
          record.all === undefined ? selector.refresh(record.options.select) : undefined;
        if (listed !== undefined) await listed;
        const dateMs = this.line.dateOf({ entry, record });
        const start = this.#startOf({ entry, record }, dateMs, hasWaited);
        return await this.sender.send({ entry, record, dateMs, start, onProgress });
      } catch (error) {
        if (!this.keeping.mayWaitAgain(entry, error)) throw error;
      }
    }
  }

  #startOf({ entry, record }: Waiting, dateMs: number, hasWaited: boolean): Turn["start"] {
    const leadMs = dateMs - this.#nowMs;
    const { catchesUp } = entry;
    this.sendMissed();
    return {
      messageId: record.messageId,
      // One busy worker would otherwise cost an event that has no caller who could repeat it.
      hasGate: !hasWaited && !entry.isResumed && !catchesUp && leadMs > 0 && leadMs <= NEAR_MS,
      // Acts do not wait for the disk, so the previous process may have run some that it has not stored.
      mayRepeat: entry.isResumed && leadMs <= (record.operation.aheadMs ?? 0),
      ...defined({ isBehind: catchesUp ? this.#catchUp.behindOf(record) : undefined }),
    };
  }

  /** Lets the agents that are back catch up. Call it before any operation begins, which would otherwise overtake that. */
  sendMissed(): void {
    if (!this.#isHeld()) this.#catchUp.sendDue();
  }

  /** Throws InvalidOptionError if a schedule's selection is unknown. Call it when the workers have published the kinds. */
  checkSchedules(): void {
    const { schedules, selector } = this.#ports;
    for (const { call } of schedules)
      selector.checkSpelling(call.options.select, call.operation.requiresCapabilities ?? []);
  }

  /** Call it once, when the mesh runs and has resumed its operations. */
  start(inherited: Inheritance): void {
    this.#inherited = inherited;
  }

  /** Whether it can {@link lead}. */
  get hasStarted(): boolean {
    return this.#inherited !== undefined;
  }

  /** The encoded items, for a mesh snapshot. */
  snapshot(): Uint8Array[] {
    if (this.isLeading) return this.store.lasting.map(encodeItem);
    return this.nodes?.items() ?? [];
  }

  /** Begins to lead, with the encoded items that the keeper has. */
  lead(items: readonly Uint8Array[]): void {
    const { store, keeping, line } = this;
    const { open, thread, raise } = this.#ports;
    const inherited = this.#inherited as Inheritance;
    this.#inherited = { items: [], attempts: [] };
    this.#term = {};
    for (const bytes of items) store.adopt(decodeItem(bytes), bytes.length);
    for (const item of inherited.items.map(decodeItem))
      if (!store.put(item) && isRecord(item))
        raise(
          `the operation ${item.request.id} is too large for this mesh to store, and does not run`,
        );
    this.#schedules.begin(this.#nowMs);
    for (const record of store.records) this.#catchUp.adopt(record);
    // On several nodes, another node may have led meanwhile, and know better.
    for (const attempt of inherited.attempts)
      if (this.nodes === undefined || open.entryOf(attempt.request.id ?? ""))
        keeping.onRecovered(attempt);
    for (const entry of open.entries) {
      const dateMs = (entry.known.dueMs ?? Infinity) + wallOffsetMs(thread.ports.clock);
      if (entry.phase === "recovering" && dateMs <= this.#nowMs) line.holdFor(entry, dateMs);
    }
    for (const record of store.records) {
      if (record.phase === "waiting" && keeping.isOpen(record)) keeping.markBegun(record);
      else if (record.phase === "waiting") this.#adopt(record);
      else if (this.#isOutdated(record)) keeping.withdraw(record);
    }
    keeping.review();
    this.#check();
  }

  /** Whether an occurrence has begun early, as for devices, and this release's schedule no longer makes it. */
  #isOutdated(record: AgendaRecord): boolean {
    const { schedule, phase, request } = record;
    if (schedule === undefined || phase !== "begun" || request.dateMs <= this.#nowMs) return false;
    const isSame = (made: AgendaRecord): boolean =>
      !differenceOf(askedOf(record), request.dateMs, askedOf(made));
    return !this.#schedules.makes(record, isSame);
  }

  #issue(occurrence: AgendaRecord): void {
    this.store.add(occurrence, this.#nowMs);
    this.#adopt(occurrence);
  }

  /** Makes a record wait that has no caller. */
  #adopt(record: AgendaRecord): void {
    const { open, selector } = this.#ports;
    const begin = (): void => {
      const entry = OperationEntry.resumed(record.request.id, askedOf(record), "waiting");
      // Its end is reported by `operationEnded`.
      open.run(entry, undefined, () => this.#run(entry, record)).catch(() => {});
    };
    if (this.nodes === undefined) begin();
    else void this.#claim(record, begin);
    // Devices that the mesh has not listed yet would be told T only shortly before it.
    if (record.all === undefined && this.nodes === undefined)
      selector.refresh(record.options.select)?.then(
        () => this.#resurvey(),
        () => {},
      );
  }

  #resurvey(): void {
    this.#surveys.forget();
    this.line.resurvey();
    this.wake();
  }

  /** Calls `begin` unless the previous orchestrator's node has begun the operation, and was lost before it stored that. */
  async #claim(record: AgendaRecord, begin: () => void): Promise<void> {
    const { peers, later, thread } = this.#ports;
    const { id } = record.request;
    const term = this.#term;
    this.#claims++;
    let hasBegun: boolean | undefined;
    while (hasBegun === undefined && this.#term === term) {
      try {
        hasBegun = await peers.hasOperation(record.messageId, id);
      } catch (error) {
        logFailure(thread.ports.log, "warn", "could not take over a waiting operation yet", {
          operation: id,
        })(error);
        await pauseOn(later, AGAIN_MS);
      }
    }
    this.#claims--;
    this.wake();
    if (this.#term !== term) return;
    if (hasBegun) this.keeping.markBegun(record);
    else begin();
  }

  /** Ceases to lead. The stored records stay, and the operations that have begun go on. */
  resign(): void {
    this.#leave(RESIGNED, RESIGNED);
  }

  /** Rejects the callers, because the mesh has stopped. The stored records stay. */
  abandon(): void {
    this.#leave(new MeshStoppedError(), new MeshStoppedError(STOPPED_BUT_STORED));
  }

  #leave(error: Error, ifStored: Error): void {
    this.#term = undefined;
    this.#cancelTimer();
    this.line.abandon(({ entry }) => (entry.isStored ? ifStored : error));
    this.#catchUp.abandon(error);
    this.store.clear();
  }

  /** Whether a program's operation waits whose T is not after `ms` of the mesh clock. Occurrences of schedules never end. */
  hasDueBy(ms: number): boolean {
    return this.line.waiting.some((waiting) => this.#isDueBy(waiting, ms));
  }

  #isDueBy(waiting: Waiting, ms: number): boolean {
    const dateMs = ms + wallOffsetMs(this.#ports.thread.ports.clock);
    return waiting.record.schedule === undefined && this.line.dateOf(waiting) <= dateMs;
  }

  /**
   * Before a stop whose deadline is `endMs` of the mesh clock: begins the operations that are due by then, and resolves when they
   * are sent. Undefined if there are none.
   */
  beginDueBy(endMs: number): Promise<void> | undefined {
    const { later, thread } = this.#ports;
    if (this.#isHeld() || this.nodes !== undefined) return undefined;
    const due = this.line.waiting.filter(
      (each) => this.#isDueBy(each, endMs) && !loadsAgents(each.record),
    );
    if (due.length === 0) return undefined;
    // The occurrences before them begin too, or they would come after them at the next start.
    const lastMs = this.line.dateOf(due[due.length - 1]);
    this.line.hurry((each) => !loadsAgents(each.record) && this.line.dateOf(each) <= lastMs);
    const isUnsent = ({ entry }: Waiting): boolean =>
      entry.phase === "waiting" && entry.running.size > 0;
    return (async () => {
      while (due.some(isUnsent) && thread.ports.clock.nowMs() < endMs) await pauseOn(later, 0);
    })();
  }

  /** Call it about once a second. */
  tick(): void {
    const { thread } = this.#ports;
    if (!this.isLeading) return;
    this.#surveys.forget();
    this.keeping.prune(this.#nowMs);
    this.keeping.noteSkipsSoFar();
    if (this.#wasHeld || wallOffsetMs(thread.ports.clock) !== this.#offsetMs) this.wake();
    this.sendMissed();
    if (this.nodes !== undefined)
      this.#catchUp
        .sendDueOnAllNodes(() => this.#isHeld())
        .catch(
          logFailure(
            thread.ports.log,
            "warn",
            "could not list the agents that have yet to catch up",
          ),
        );
  }

  /** Has the records looked at, once for all changes of this moment. */
  wake(): void {
    if (this.#isWoken) return;
    this.#isWoken = true;
    queueMicrotask(() => {
      this.#isWoken = false;
      this.#check();
    });
  }

  #check(): void {
    const { thread, later, isPaused } = this.#ports;
    if (!this.isLeading) return;
    const nowMs = this.#nowMs;
    const offsetMs = wallOffsetMs(thread.ports.clock);
    if (offsetMs !== this.#offsetMs) this.#schedules.reconsider();
    this.#offsetMs = offsetMs;
    this.keeping.prune(nowMs);
    const refillMs = this.#schedules.refill(nowMs);
    // The order of T needs all records.
    this.#wasHeld = this.#isHeld() || this.#claims > 0;
    if (isPaused()) this.keeping.recall(loadsAgents);
    this.keeping.noteSkipsSoFar();
    const reviewMs = this.keeping.review();
    this.sendMissed();
    const nextMs = Math.min(
      refillMs,
      reviewMs,
      this.line.advance(nowMs, this.#marginMs, this.#wasHeld),
    );
    this.#cancelTimer();
    if (nextMs !== Number.POSITIVE_INFINITY)
      this.#cancelTimer = later(Math.min(MAX_WAIT_MS, Math.ceil(nextMs - nowMs)), () =>
        this.wake(),
      );
  }
}
