import { setMaxListeners } from "node:events";
import type { ControlSender } from "../../actors/messaging/control-sender.ts";
import { MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { MeshEvents } from "../../base/api/mesh/mesh-events.ts";
import type { MeshListeners } from "../../base/api/mesh/mesh-listeners.ts";
import type { ScheduleStatus } from "../../base/api/mesh/open-operations-api.ts";
import type { Peers } from "../../base/api/mesh/peers.ts";
import { wallNowMs, wallOffsetMs } from "../../base/platform/clock.ts";
import { logFailure } from "../../base/platform/log-failure.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import type { CallOptions } from "../orchestrator/open-operations.ts";
import { OperationEntry, type OperationResult } from "../orchestrator/operation-entry.ts";
import { STOPPED_BUT_STORED } from "../orchestrator/operation-ports.ts";
import type { RecoveredAttempt } from "../orchestrator/operation-record.ts";
import type { Orchestrator } from "../orchestrator/orchestrator.ts";
import type { OrchestratorPorts } from "../orchestrator/orchestrator-ports.ts";
import { type AgendaNodes, RESIGNED } from "./agenda-nodes.ts";
import {
  type AgendaRecord,
  askedOf,
  decodeItem,
  dueDateOf,
  encodeItem,
  isKeyOfMark,
  isMark,
  isRecord,
  loadsAgents,
  recordBefore,
} from "./agenda-record.ts";
import { AgendaStore } from "./agenda-store.ts";
import { CatchUp } from "./catch-up.ts";
import { DeviceWithdrawals } from "./device-withdrawals.ts";
import { IMMINENT_MS, InheritedOccurrences } from "./inherited-occurrences.ts";
import { OccurrenceEnds } from "./occurrence-ends.ts";
import { OccurrenceKeeping } from "./occurrence-keeping.ts";
import { type CheckedSchedule, Occurrences } from "./occurrences.ts";
import { entriesOf } from "./record-entries.ts";
import { type KeepingPorts, RecordKeeping } from "./record-keeping.ts";
import { NEAR_MS, RecordRunner } from "./record-runner.ts";
import { RecordSender } from "./record-sender.ts";
import { Schedules } from "./schedules.ts";
import { SelectionSurveys } from "./selection-survey.ts";
import { checkNewOperation, recordOfCall, type TimedCall } from "./timed-call.ts";
import { type Waiting, WaitingLine } from "./waiting-line.ts";

/** An operation begins this long before its agents need it, ms. On several nodes, that outlasts the loss of the orchestrator's node. */
const MARGIN_MS = 2_000;
const NODES_MARGIN_MS = 60_000;
/** The longest timer, ms. */
const MAX_WAIT_MS = 86_400_000;
/** Delay before the other nodes are asked again whether they have an operation, ms. */
const AGAIN_MS = 250;
/** The interval at which a stop looks whether an occurrence has ended, ms. */
const POLL_MS = 10;

/** What a process has got from the one before it. */
export interface Inheritance {
  /** Encoded items that the keeper does not have: those of a mesh snapshot, or of the journal of what was a single node. */
  readonly items: readonly Uint8Array[];
  /** What the journal has of the attempts that had begun. */
  readonly attempts: readonly RecoveredAttempt[];
  /** The records of the attempts that are not resumed, because no agent has acted on them: see `recordBefore`. */
  readonly unsent: readonly AgendaRecord[];
}

/** Dependencies of {@link Agenda}. */
export interface AgendaPorts extends OrchestratorPorts {
  readonly orchestrator: Orchestrator;
  readonly peers: Pick<Peers, "hasOperation">;
  readonly schedules: readonly CheckedSchedule[];
  /** Whether no operation may begin: the mesh is frozen, halted or stopping. */
  isHeld(): boolean;
  /** Whether the mesh has begun to stop. */
  isStopping(): boolean;
  readonly requests: ControlSender;
  readonly listeners: MeshListeners;
  /** Gets each `operationEnded` at once, also one that waits for the app's first listener. */
  observe(event: MeshEvents["operationEnded"]): void;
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
  readonly catchUp: CatchUp;
  readonly #schedules: Schedules;
  readonly #occurrences: Occurrences;
  readonly #ends: OccurrenceEnds;
  readonly #occurrenceKeeping: OccurrenceKeeping;
  readonly #withdrawals: DeviceWithdrawals;
  readonly #inheritedOccurrences: InheritedOccurrences;
  readonly #runner: RecordRunner;
  /** A new one each time that this node begins to lead. Undefined while it does not lead. */
  #term: AbortController | undefined;
  /** See {@link start}; undefined before that. */
  #inherited: Inheritance | undefined;
  /** The stored records of which the other nodes have yet to say whether they have begun. */
  #claims = 0;
  #offsetMs = 0;
  #wasHeld = false;
  #wasSettling = false;
  #isWoken = false;
  #cancelTimer = (): void => {};

  constructor(ports: AgendaPorts) {
    const { thread, orchestrator, listeners, observe } = ports;
    const { clock } = thread.ports;
    const base = {
      ...ports,
      store: this.store,
      nodes: () => this.nodes,
      term: () => this.#term?.signal,
      hasLeft: () => ports.isStopping() && this.nodes?.hasRole === false,
      wake: () => this.wake(),
    };
    this.#ports = ports;
    this.#surveys = new SelectionSurveys(ports);
    const sender = new RecordSender(orchestrator, clock);
    const line = new WaitingLine(clock, this.#surveys);
    const ends = new OccurrenceEnds({ ...base, clock });
    const catchUp = new CatchUp({ ...base, sender, onNoAct: (record) => ends.noAct(record) });
    const withdrawals = new DeviceWithdrawals(base);
    const occurrences = new Occurrences({ ...base, withdrawals });
    const parts = {
      ...base,
      sender,
      line,
      catchUp,
      ends,
      withdrawals,
      occurrences,
      schedules: () => this.#schedules,
    };
    const occurrenceKeeping = new OccurrenceKeeping(parts);
    const keeping = new RecordKeeping({
      ...parts,
      occurrenceKeeping,
      isLeading: () => this.isLeading,
      reopen: (record) => this.#adopt(record),
      onEnded: (event) => {
        observe(event);
        listeners.emit("operationEnded", event);
      },
    });
    const inherited = new InheritedOccurrences({ ...parts, keeping: occurrenceKeeping });
    const issue = (record: AgendaRecord): void => this.#adopt(record);
    const schedules = new Schedules(ports.schedules, {
      ...parts,
      keeping: occurrenceKeeping,
      inherited,
      issue,
    });
    const sendMissed = (): void => this.sendMissed();
    this.#runner = new RecordRunner({ ...parts, keeping, inherited, schedules, sendMissed });
    this.sender = sender;
    this.line = line;
    this.keeping = keeping;
    this.catchUp = catchUp;
    this.#ends = ends;
    this.#occurrenceKeeping = occurrenceKeeping;
    this.#withdrawals = withdrawals;
    this.#occurrences = occurrences;
    this.#inheritedOccurrences = inherited;
    this.#schedules = schedules;
    ports.open.observer = keeping;
    ports.open.declared = this;
    listeners.onEndListener = () => this.wake();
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

  /** Whether the operating mode at its call judges a record. */
  isNear({ request }: AgendaRecord): boolean {
    return request.dateMs - this.#nowMs <= NEAR_MS;
  }

  /** Throws unless a record's call may begin a new operation on this node: see `checkNewOperation`. */
  checkNew(record: AgendaRecord): void {
    if (this.nodes !== undefined && !this.isLeading) throw RESIGNED;
    checkNewOperation(record, this.store.recordOf(record.request), this.#nowMs);
  }

  /** Stores the record of an admitted call, and runs it in its turn. Throws what its selection or its size would make it throw. */
  accept(
    entry: OperationEntry,
    record: AgendaRecord,
    { onProgress }: CallOptions,
  ): Promise<OperationResult> {
    const { thread } = this.#ports;
    entry.controller.signal.throwIfAborted();
    if (!this.isLeading) throw this.nodes === undefined ? new MeshStoppedError() : RESIGNED;
    this.#surveys.of(record);
    this.store.add(record, this.#nowMs);
    if (record.isDelay)
      entry.known = {
        ...entry.known,
        arrivalMs: record.request.dateMs - wallOffsetMs(thread.ports.clock),
      };
    return this.#runner.run(entry, record, onProgress);
  }

  /** Lets the agents that are back catch up. Call it before any operation begins, which would otherwise overtake that. */
  sendMissed(): void {
    if (!this.#isHeld() && !this.#schedules.isSettling) this.catchUp.sendDue();
  }

  /** Whether this release has a schedule with that name. */
  declares(schedule: string): boolean {
    return this.#schedules.get(schedule) !== undefined;
  }

  /** Throws InvalidOptionError if a schedule's selection or payload is wrong. Call it when the workers have published the kinds. */
  checkSchedules(): void {
    for (const schedule of this.#ports.schedules) this.#occurrences.check(schedule);
  }

  /** See `Operations.schedules`. */
  schedules(): readonly ScheduleStatus[] {
    const items = this.isLeading
      ? this.store.items
      : this.nodes?.items(isKeyOfMark).map(decodeItem);
    return this.#schedules.statusOf(items?.filter(isMark) ?? []);
  }

  /** See `Operations.resetSchedule`. Call it on the node that leads. */
  async resetSchedule(name: string): Promise<void> {
    if (!this.isLeading) throw this.nodes === undefined ? new MeshStoppedError() : RESIGNED;
    await this.#schedules.reset(name);
    await this.store.keeper?.written();
  }

  /** Call it once, when the mesh runs and has resumed its operations. */
  start(inherited: Inheritance): void {
    this.#inherited = inherited;
    this.#ends.start();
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
    this.#inherited = { items: [], attempts: [], unsent: [] };
    this.#term = new AbortController();
    // Each schedule may wait for its payload.
    setMaxListeners(0, this.#term.signal);
    for (const bytes of items) store.adopt(decodeItem(bytes), bytes.length);
    for (const item of inherited.items.map(decodeItem))
      if (!store.put(item) && isRecord(item))
        raise(
          `the operation ${item.request.id} is too large for this mesh to store, and does not run`,
        );
    for (const { messageId, request } of inherited.unsent) {
      // Another node may have led meanwhile.
      const record = store.recordOf(request)?.hadOtherNodes
        ? undefined
        : recordBefore(store.items, messageId);
      if (record?.schedule !== undefined) store.put(record);
    }
    this.#ends.begin();
    this.#withdrawals.begin();
    this.#inheritedOccurrences.begin();
    for (const record of store.records) this.catchUp.adopt(record);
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
    }
    this.#schedules.begin();
    keeping.review();
    this.#check();
  }

  /** Makes a record wait that has no caller. */
  #adopt(record: AgendaRecord): void {
    const { open, selector } = this.#ports;
    const begin = (): void => {
      const entry = OperationEntry.resumed(record.request.id, askedOf(record), "waiting");
      const { payload } = this.#ports.schedules.find(({ name }) => name === record.schedule) ?? {};
      if (typeof payload !== "function") entry.plannedPayload = payload;
      // Its end is reported by `operationEnded`.
      open.run(entry, undefined, () => this.#runner.run(entry, record)).catch(() => {});
    };
    // An occurrence is stored as begun before any node gets it.
    if (this.nodes === undefined || record.schedule !== undefined) begin();
    else void this.#claim(record, begin);
    // Devices that the mesh has not listed yet would be told T only shortly before it.
    if (record.all === undefined && (this.nodes === undefined || record.schedule !== undefined))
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
    this.#term?.abort(error);
    this.#term = undefined;
    this.#cancelTimer();
    for (const record of this.store.records)
      if (record.schedule !== undefined) this.#occurrenceKeeping.detachUnsent(record, error);
    this.line.abandon(({ entry }) => (entry.isStored ? ifStored : error));
    this.catchUp.abandon(error);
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

  /**
   * Before this node gives up its role: resolves when the occurrences that are about to act have ended, or at `endMs` of the mesh clock.
   * Its successor could not tell whether they have acted.
   */
  async finishImminent(endMs: number): Promise<void> {
    const { later, thread } = this.#ports;
    const imminent = this.store.records.filter(
      (record) =>
        record.schedule !== undefined && Math.abs(dueDateOf(record) - this.#nowMs) <= IMMINENT_MS,
    );
    const isRunning = (record: AgendaRecord): boolean =>
      entriesOf(this.#ports.open, record).some(({ phase }) => phase === "running");
    while (imminent.some(isRunning) && thread.ports.clock.nowMs() < endMs)
      await pauseOn(later, POLL_MS);
  }

  /** Call it about once a second. */
  tick(): void {
    const { thread } = this.#ports;
    if (!this.isLeading) return;
    this.#surveys.forget();
    this.keeping.prune(this.#nowMs);
    this.keeping.noteSkipsSoFar();
    this.#ends.flush();
    this.#withdrawals.tick();
    this.#reviewOccurrences();
    if (this.#wasHeld || wallOffsetMs(thread.ports.clock) !== this.#offsetMs) this.wake();
    this.sendMissed();
    const isHeld = (): boolean => this.#isHeld() || this.#schedules.isSettling;
    const failed = logFailure(
      thread.ports.log,
      "warn",
      "could not list the agents that have yet to catch up",
    );
    if (this.nodes !== undefined) this.catchUp.sendDueOnAllNodes(isHeld).catch(failed);
    if (!isHeld()) this.catchUp.loadMissing(isHeld).catch(failed);
  }

  /** A stop ends operations that the next start resumes. */
  #reviewOccurrences(): void {
    if (!this.#ports.isStopping()) this.#schedules.review();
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
    this.#ends.flush();
    const { isSettling } = this.#schedules;
    if (this.#wasSettling && !isSettling) this.#reviewOccurrences();
    this.#wasSettling = isSettling;
    const refillMs = this.#schedules.refill(nowMs, this.#isHeld());
    this.keeping.prune(nowMs);
    // The order of T needs all records.
    this.#wasHeld = this.#isHeld() || this.#claims > 0 || isSettling;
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
