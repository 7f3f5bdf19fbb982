/**
 * The calls that go upwards between the parts of a thread. A part is handed the classes below it; whatever is built
 * after it, it reaches through {@link Hooks}. Each interface has one implementing class, so that calls stay monomorphic.
 */

import type { OperationEnvelope } from "../base/api/actor/context.ts";
import type { Receipt, WaitingReceipt } from "../base/api/actor/receipt.ts";
import type { ConflictDetail, Result } from "../base/api/actor/result.ts";
import type { FailureClass } from "../base/api/services/failure-api.ts";
import type { Incident } from "../base/api/services/incident-api.ts";
import type { WordMemory } from "../mailbox/copy.ts";
import type { Header } from "../mailbox/header.ts";
import type { DeadMark, MessageName } from "../mailbox/journal-entry.ts";
import type { InLane } from "../mailbox/lanes.ts";
import type { FrameMemory } from "../mailbox/ring.ts";
import type { PayloadCodec } from "../mailbox/values/payload.ts";
import type { AgentCell, CellHost } from "./cell/cell.ts";
import type { OriginWaits } from "./cell/origin-waits.ts";
import type { DeviceOperations } from "./messaging/device-operations.ts";
import type { Gateway } from "./messaging/gateway.ts";
import type { NamedRouter } from "./messaging/named-router.ts";
import type { OperationPart } from "./messaging/operation-part.ts";
import type { WriteAhead } from "./sending/write-ahead.ts";

/**
 * A thread's hooks. Each is bound once, after all parts are built, so a part must not read them in its constructor. A
 * part declares the ones it uses with `Pick`.
 */
export class Hooks {
  readonly cycle!: Cycle;
  readonly asks!: AskTable;
  readonly deadLetters!: DeadLetterSink;
  readonly inbox!: LocalDelivery;
  readonly lifecycle!: LifecycleHooks;
  readonly turns!: TurnHooks;
  readonly timings!: TurnTimings;
  readonly partIntake!: PartIntake;
  readonly operations!: OperationTurns;
  readonly conflicts!: ConflictSink;
  readonly supervisor!: SupervisorHooks;
  readonly roles!: RoleHooks;
  readonly freezeGate!: FreezeGate;
  readonly cellHost!: CellHost;
  /** Undefined on a mesh without a data directory. */
  readonly journal: JournalHooks | undefined = undefined;
  /** The route to other nodes; set only on main in a multi-node mesh. */
  readonly gateway: Gateway | undefined = undefined;
  /** The directory of named agents; set only on the workers of a mesh with kinds. */
  readonly named: NamedRouter | undefined = undefined;
  /** The operations of devices and services; set only on the workers of a mesh with remote kinds. */
  readonly devices: DeviceOperations | undefined = undefined;

  /** Sets hooks. Throws if one of them is already set. */
  bind(hooks: Partial<Omit<Hooks, "bind">>): void {
    for (const name of Object.keys(hooks) as (keyof Hooks)[])
      if (this[name] !== undefined) throw new Error(`the hook ${name} is already bound`);
    Object.assign(this, hooks);
  }
}

/** The thread's duty cycle. */
export interface Cycle {
  /** Atomically commits everything since the last commit, and publishes it to other threads. See `custody.ts`. */
  commitCycle(): void;
  /**
   * Commits between cycles, so that the readers of a handler that sends a lot after an `await` need not wait until it
   * yields. Does nothing within a cycle, where turns commit as a whole.
   */
  commitBetweenCycles(): void;
  /** Runs `work`, during which {@link commitBetweenCycles} does nothing. */
  withoutCommit<T>(work: () => T): T;
  /** Marks a message as finished in the open cycle; `handled` says that a turn handled it. */
  finish(slot: number, handled: boolean): void;
  /** Takes a bounded number of frames from each lane; returns how many in all. */
  drainLanes(): number;
  /** Takes what the other workers have sent so far, apart from urgent frames; returns the number of frames. */
  drainWorkers(): number;
}

/** This thread's pending asks. Implemented by `PendingAsks`. */
export interface AskTable {
  reject(id: number, error: unknown): boolean;
}

/** Takes messages that cannot be sent. Implemented by `DeadLetterRouter`. */
export interface DeadLetterSink {
  /**
   * Dead-letters a message that never reached custody; its payload is in the codec's scratch buffer. `isJournaled` says
   * that the journal has the message, or the turn that will send it again.
   */
  deadLetterUnsent(header: Header, length: number, code: number, isJournaled?: boolean): void;
  /** At shutdown: whether a message stays where it is, because the next start handles it. */
  isLeftToNextStart(entry: number): boolean;
  /** At shutdown: dead-letters a message in the overflow. */
  abandon(ref: number): void;
  /** Sends those to main while the lane has space. */
  retry(): void;
  /** Stored dead letters that have not been sent to main yet. */
  readonly waiting: number;
}

/** Delivers messages between the agents of one thread. Implemented by `Inbox`. */
export interface LocalDelivery {
  /** Counts and delivers a message that an agent of this thread has just put into custody. */
  acceptLocal(slot: number): void;
  /** Puts a message from an agent to itself at the front of its mailbox, if custody has space. */
  acceptFirst(agent: number, message: unknown): void;
  /** Puts a message in custody into its agent's mailbox, or dead-letters or forwards it. */
  deliver(slot: number): void;
  /**
   * Brings back an overflowed message that was taken from the agent's mailbox for a turn. Returns its slot; EMPTY if it
   * was cancelled meanwhile; FULL if it is in the mailbox again, and the agent waits for space.
   */
  load(agent: number, ref: number): number;
  /** A custody slot for a message that arrives; FULL if there is none. */
  allocate(frameBytes: number, isUrgent: boolean): number;
  /** Moves waiting messages out of custody to allocate a slot; FULL if none comes free. */
  evictFor(frameBytes: number): number;
}

/** Starts and stops agents. Implemented by `ActorLifecycle`. */
export interface LifecycleHooks {
  /** The dead-letter code for a message to a stopped agent. */
  readonly stoppedCode: number;
  /**
   * Ends the incarnation, if there is one, and begins the next with the same mailbox. A stored snapshot is restored;
   * `state` says `keep` to restore any snapshot, or `reset` to delete it. The promise, if any, is that of the start.
   */
  restart(agent: number, state?: "keep" | "reset"): Promise<void> | undefined;
}

/** Resumes and ends open turns. Implemented by `TurnRunner`. */
export interface TurnHooks {
  /** Calls `work` in this cycle, after the acts that are due and before the other turns. */
  runAfterActs(work: () => void): void;
  /** Runs the messages of the `RunNextQueue`, or moves them into their mailboxes. Returns the number of turns. */
  runQueued(): number;
  /** Queues an agent that has messages, if it can take a turn. */
  wake(agent: number): void;
  /** Keeps the cell's turn open until the promise settles, as if its handler had returned it. */
  suspend(cell: AgentCell, promise: PromiseLike<unknown>): void;
  /**
   * Called when a cell's last waiting send has gone out. The turn must end in the same cycle: a death in between would
   * redeliver its message and repeat its sends.
   */
  onSendsDone(cell: AgentCell): void;
  /** Consumes the message of a turn that will not complete. An asker gets the reason and what was `thrown`. */
  spend(cell: AgentCell, reason: string, thrown?: unknown): void;
  /**
   * Cuts off an open turn as its worker's death would. An ordinary message returns to the front of the mailbox for the
   * agent's next host, and an operation stays open. At shutdown, only the turns that the next start repeats are cut off.
   */
  cutOff(cell: AgentCell, isMeshEnd: boolean): void;
}

/** Learns how long agents take, to predict their arrivals. Implemented by `ArrivalPlanner`. */
export interface TurnTimings {
  /**
   * Learns from the message in `slot`, whose turn began at `sinceMs` and has just ended. An ask from outside that
   * did not queue is as good a sample as an operation. `wasCutShort` means that the caller's timeout or abort came
   * first, so the whole turn would have taken at least this long.
   */
  ended(agent: number, slot: number, sinceMs: number, wasCutShort: boolean): void;
  readonly selfReported: {
    /** A turn has called `ctx.measured`. */
    recordTurn(agent: number, measured: { rttMs: number; processingMs: number }): void;
  };
}

/** Takes the sectors' parts of operations. Implemented by `SectorCoordinator`. */
export interface PartIntake {
  /** Begins a sector's part: confirms it, and starts it as soon as its gate is open. */
  begin(slot: number): void;
  /** At shutdown: leaves journaled parts to the next start, which resumes them as after a crash. */
  leaveToJournal(): void;
  readonly slots: {
    /** Copies an operation's frame into custody and returns its slot; FULL when there is no space. */
    take(ring: FrameMemory, word: number, end: number, lane: InLane): number;
  };
}

/** The operations on this thread. All agents of a sector share one slot for an operation. Implemented by `PartTurns`. */
export interface OperationTurns {
  /** True when the slot holds an operation of which this thread has a part. */
  has(slot: number): boolean;
  /** Whether each agent simply takes one turn: no T, `act`, earlier attempt or journal entry. */
  isPlain(slot: number): boolean;
  /** The embargo (`mailbox/embargo.ts`) of the tells and events that a cell sends now. */
  embargoOf(cell: AgentCell): number;
  /** Whether the agent's turn of the operation is its `act`, after an earlier READY. */
  isActing(slot: number, agent: number): boolean;
  /** True if no turn is needed: its work was done elsewhere, or it is an `act` that was aborted after T. */
  isKnown(slot: number, agent: number): boolean;
  /** Whether the operation's outcomes are journaled. */
  isJournaled(slot: number): boolean;
  /** Whether the agent's turn is a hedged attempt on behalf of another agent. */
  isHedge(slot: number, agent: number): boolean;
  /** Whether the operation is read-only, so that the agent's state need not be saved. */
  isReadOnly(slot: number): boolean;
  /** Whether the agent was READY in time and may still act, after the deadline for other turns. */
  mayAct(slot: number, agent: number): boolean;
  /** The operation envelope for the agent's turn. */
  envelopeOf(slot: number, agent: number): OperationEnvelope & { readonly messageId: string };
  /** The agent in whose name `respond` sends this result; −1 when it is not sent. */
  respondentOf(slot: number, agent: number, result: Result): number;
  /** Sends the agent's answer or conflict to main, if it is wanted. Throws if it cannot be encoded. */
  respond(slot: number, agent: number, result: Result): void;
  /** An agent's turn of the operation in `slot` has ended: +1, −1, or 0 when its handler threw. */
  note(slot: number, agent: number, trinary: number): void;
  /** The fast path of `note`: an agent of a batch has acted at `atMs` of the mesh clock. */
  noteActed(slot: number, agent: number, atMs: number): void;
  /** The fast path of `respond` and `note`: an agent of an immediate operation is READY, without a value. */
  noteReady(slot: number, agent: number): void;
  /**
   * The message left a mailbox without a turn, or its turn gave up: it expired, or the agent ended or moved (`goesOn`).
   * The turn had waited `queuedMs` for the mesh's own connections.
   */
  skip(slot: number, agent: number, goesOn?: boolean, queuedMs?: number): void;
  /** The message could not be delivered to the agent, because its payload is corrupted or gone. */
  refuse(slot: number, agent: number, error: unknown): void;
  /** The number of the operation in `slot`, and that of its first attempt; undefined for any other message. */
  partIn(slot: number): OperationPart | undefined;
}

/** Reports conflicts to main. Implemented by `ConflictReporter`. */
export interface ConflictSink {
  /** Reports that the agent's turn for the message in `slot` ended in this conflict. */
  note(agent: number, slot: number, detail: ConflictDetail): void;
  /** The same for the named agent, device or service `name`. `message` is the call without its header. */
  noteCall(
    agent: number,
    slot: number,
    detail: ConflictDetail,
    call: { readonly name: string; readonly message: unknown },
  ): void;
  /** Reports a message that was refused before it was sent; `agent` is its target. */
  unsent(
    agent: number,
    source: number,
    via: "tell" | "ask",
    message: unknown,
    detail: ConflictDetail,
  ): void;
}

/** A fault of an agent, which becomes an incident. */
export interface DetectedFault {
  readonly agent: number;
  readonly text: string;
  readonly decision: Incident["decision"];
  readonly failure?: FailureClass | undefined;
  readonly escalated?: boolean;
}

/** Decides what happens to an agent that has failed or ended. Implemented by `SupervisionTree`. */
export interface SupervisorHooks {
  /** The agent's behavior threw. If that turn has been ended already, `message` is from {@link describeMessage}. */
  fail(cell: AgentCell, error: unknown, message?: string): void;
  /** The start of the message of the cell's open turn, for an incident; undefined if there is none to show. */
  describeMessage(cell: AgentCell): string | undefined;
  /** The agent stopped itself. */
  ended(cell: AgentCell): void;
  /** Reports a turn that was rolled back because its snapshot could not be saved. */
  rolledBack(cell: AgentCell, error: Error): void;
  /** Reports an agent that was stopped because its snapshot could not be restored. */
  restoreFailed(cell: AgentCell, error: unknown): void;
  /** Records an ask from this thread that the agent could have answered and did not. */
  silent(agent: number): void;
  /** Queues an incident for main about a fault detected in an agent. */
  reportIncident(fault: DetectedFault): void;
  /** Clears an agent's failure record at an operator's restart; its supervisor counts it as running. */
  clearFailures(agent: number): void;
  /** Sends main the incidents that wait. */
  report(): void;
  /** Quarantines an agent for a detected fault, until an operator restarts it. */
  quarantine(agent: number, text: string, failure: FailureClass): void;
}

/** The leads and coordinators of this thread's sectors. Implemented by `Roles`. */
export interface RoleHooks {
  /** An agent has started: elects a lead if its cluster has none. */
  started(agent: number): void;
  /** An agent has ended permanently. If it led its cluster, a new lead is elected and keeps the restart counts. */
  ended(agent: number): void;
  /**
   * The term in which this thread coordinates a sector. Reclaims the role from any other holder, because this thread
   * runs the agents and is evidently alive.
   */
  termOf(sector: number): number;
  /**
   * Has the fittest other lead of the sector adopt a failed cluster; false if there is none. Only supervision moves:
   * addresses, mailboxes and operations stay. The restart counts are reset, and adopted agents never make their adopter
   * fail.
   */
  adopt(cluster: number, why: string): boolean;
  /** Elects a cluster's fittest agent as its lead, preferably not the previous one; returns its position, or VACANT. */
  elect(cluster: number): number;
}

/** Liveness probes. Implemented by `Heartbeats`. */
export interface Probes {
  /** Probes one agent, if it has a `probe` and is up. */
  probe(agent: number): void;
}

/** Holds work back while the mesh is frozen. Implemented by `FreezeBarrier`. */
export interface FreezeGate {
  readonly isFrozen: boolean;
  /** Runs `continuation` now, or after the thaw if the thread is frozen. */
  whenRunning(continuation: () => void): void;
}

/** Hands the journal a worker's marked tells and events, together with its states. Implemented by `WorkerFlush`. */
export interface FlushHooks {
  /** True while stored agents take no turns: the last flush is incomplete, or the writer waits for that of another worker. */
  readonly holdsTurns: boolean;
  /** Makes the open cycle end with a flush. */
  request(): void;
  /** Notes that an agent may know something that is not on disk before the next flush is. */
  mark(agent: number): void;
  /** Whether an answer or event of the agent could show a change that a crash would undo. */
  isAheadOfDisk(agent: number): boolean;
  /** Marks an agent if the `sender` of its message, on any worker, is ahead of the disk. */
  inheritMark(agent: number, sender: number): void;
  /** Has the next flush journal the marked tell in `slot`, unless it is handled before. */
  addIfWaiting(slot: number): void;
  /** Whether `slot` has a marked tell that the journal lacks. */
  lacks(slot: number): boolean;
  /** Journals such a tell with the open cycle, because it leaves custody unhandled. Does nothing for any other message. */
  addSlot(slot: number): void;
  /** Journals the marked frame at `word` with the open cycle, and gives the frame its origin. */
  addFrame(memory: FrameMemory, word: number): void;
  /** The same for a header, whose `length` bytes of payload are at word `at` of `from`. */
  addPrepared(header: Header, from: Int32Array, at: number, length: number): void;
  /** Journals the record of a row's member with the open cycle, and deletes any state of that row. */
  addRecord(row: number, record: Uint8Array): void;
  /** See `actors/rehearsal/rehearsal.ts`. Returns the function that undoes the scene. */
  beginRehearsal(): () => void;
}

/** Notes the turns of recovered messages, so that one which ends the process is found. Implemented by `AttemptFile`. */
export interface AttemptHooks {
  /** Whether the message in `slot` has to wait for earlier turns to reach the disk. If so, the agent is requeued later. */
  delays(agent: number, slot: number): boolean;
  /** Call before the handler of the message in `slot`. */
  begin(agent: number, slot: number): void;
  /** Call when the agent's turn has ended, or has stored some progress. */
  end(agent: number): void;
  /** Keeps the attempt of the agent's turn open until the returned function is called. */
  outlastTurn(agent: number): () => void;
}

/** What main journals of the events of `ctx.emit`. Both kinds of entry wait for the checkpoint. Implemented by `EventEntries`. */
export interface EventJournalHooks {
  /** The share of their limit that the entries which wait for room take. */
  readonly fill: number;
  /** Journals an EVENT frame. It replaces one of the same name. */
  keep(frame: Uint8Array): void;
  /** Like `keep`, for events that may have ended already. Each frame is read when there is room for it. */
  keepAgain(frames: Iterator<Uint8Array>): void;
  /** Ends an event, whose listeners have finished. */
  end(origin: number, sequence: number): void;
  /** Requests a write, and calls `then` when all of that is on disk. Without `fail`, it waits for a failing disk. */
  whenWritten(then: () => void, fail?: (error: Error) => void): void;
}

/** This thread's side of the journal. Implemented by `ThreadJournal`. */
export interface JournalHooks {
  /** The value of `operation` in this thread's durable messages. */
  readonly origin: number;
  /** Only main has one. */
  readonly writeAhead: WriteAhead | undefined;
  /** The error while the journal cannot be written; otherwise undefined. */
  readonly fault: Error | undefined;
  /** True if the ring has space for the end of a durable turn, whatever the size of its state. */
  readonly hasRoom: boolean;
  /** True while anything waits for the disk. */
  readonly isWaiting: boolean;
  /** True if messages with these payload lengths, bytes, would all be accepted. */
  hasRoomFor(lengths: readonly number[]): boolean;
  /** True when `dead` would write a message with a payload of `length` bytes at once. */
  hasRoomForDead(length: number): boolean;
  /** Ends a journaled message on this node only, because another node is responsible for it. */
  handOver(name: MessageName): void;
  /** Ends a journaled message without handling it. */
  end(name: MessageName): void;
  readonly origins: OriginWaits;
  /** Only a worker has one. */
  readonly flush: FlushHooks | undefined;
  /** Only after a crash. */
  readonly attempts: AttemptHooks | undefined;
  /** Call when the outcome of an operation that is not journaled shows a change that the disk lacks. */
  noteShown(): void;
  /** The number of such calls on all threads, modulo 2^32. */
  readonly shownCount: number;
  /** Only main uses it. */
  readonly events: EventJournalHooks;
  /** Makes `onDisk` in the open cycle wait for the other threads too. False if there is no space. */
  includeOtherThreads(): boolean;
  /** Requeues an agent once the ring has space. */
  hold(agent: number): void;
  /** Calls `then` once the ring has space for the end of a turn. */
  whenRoom(then: () => void): void;
  /** Calls `then` when everything that this thread journals by the end of the open cycle is on disk. */
  onDisk(then: () => void, fail?: (error: Error) => void): void;
  /**
   * A receipt, new or given, that settles when the latest accepted message is on disk. The message has been sent and
   * can no longer be rejected: while the disk fails, the receipt waits.
   */
  receipt(receipt?: WaitingReceipt): Receipt;
  /** Journals the prepared message; false, with nothing written, if there is no space. */
  accept(header: Header, codec: PayloadCodec, length: number): boolean;
  /**
   * Journals the prepared message, and the end of the dead letter that it `replaces`. Calls `then` when both are on
   * disk, or `fail` when the disk has refused them and they are withdrawn. False if there is no space.
   */
  acceptOrWithdraw(
    header: Header,
    length: number,
    replaces: MessageName | undefined,
    then: () => void,
    fail: (error: Error) => void,
  ): boolean;
  /** Retracts the most recently accepted message, because it could not be sent. */
  unaccept(): void;
  /**
   * Journals a durable message as a dead letter; `frame` is the message if the journal does not have it yet. It is
   * written with the open cycle if there is space, and otherwise as soon as there is.
   */
  dead(mark: DeadMark, frame?: Uint8Array): void;
  /** Like `dead` for the message in a custody slot, which is finished next and must not be journaled as done. */
  deadIn(slot: number, mark: DeadMark): void;
  /** Reserves space for a SENT entry, which an open turn's accepted message may need: see `send-deduplicator.ts`. */
  expectSent(): void;
  /** Records a send of the unfinished turn identified by `key` (origin, sequence). */
  sent(key: readonly [number, number], place: number, digest: number): void;
  /** Marks a predecessor's states as changed, since they may be; states restored from the journal are not. */
  adopt(agents: Iterable<number>): void;
  /**
   * An agent's state has been saved in `slot`. Unless the journal has that state already, it gets it at the next
   * checkpoint, or with `now` in this cycle if it fits.
   */
  saved(agent: number, slot: number, isChanged: boolean, now: boolean): void;
  /** At shutdown: flushes, and waits for pending callbacks. */
  flushAll(): Promise<void>;
  /** Sends this thread's states and outcomes to the disk after the open cycle, instead of with the next checkpoint. */
  writeNow(): void;
  /** Records that an agent's state was deleted. */
  ended(agent: number): void;
  /** How a journaled operation ended at an agent. */
  outcome(operation: number, agent: number, outcome: number): void;
  /** Whether the ring has less than half of its space, apart from what {@link hasRoom} needs. */
  readonly isHalfFull: boolean;
  /** Keeps space for `count` outcomes that the open cycle has yet to add. */
  expectOutcomes(count: number): void;
  /** Journals the start of an operation; false if there is no space. */
  opened(operation: number, plan: Uint8Array): boolean;
  closed(operation: number): boolean;
  /** Journals a message from its frame at `word`; false if there is no space. */
  acceptAt(memory: WordMemory, word: number): boolean;
  /** Voids the record of messages finished here for the sector that begins with `agent`; false if there is no space. */
  voided(agent: number): boolean;
  /** Records messages that the sector finished on another node (origin, sequence, …), removing those that fit. */
  recordFinishedElsewhere(agent: number, names: number[]): void;
}
