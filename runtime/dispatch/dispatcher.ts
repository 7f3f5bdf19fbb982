import { ActorLifecycle } from "../../actors/actor-lifecycle.ts";
import { Aborts } from "../../actors/messaging/aborts.ts";
import { AbuseCounter } from "../../actors/messaging/abuse-counter.ts";
import { AckBatcher } from "../../actors/messaging/ack-batcher.ts";
import { CapabilityGuard } from "../../actors/messaging/capability-guard.ts";
import { DeadLetterRouter } from "../../actors/messaging/dead-letter-router.ts";
import { acknowledge, type Gateway } from "../../actors/messaging/gateway.ts";
import { Inbox } from "../../actors/messaging/inbox.ts";
import { Outbox } from "../../actors/messaging/outbox.ts";
import { PendingAsks } from "../../actors/messaging/pending-asks.ts";
import { ReplyRouter } from "../../actors/messaging/reply-router.ts";
import { SendDeduplicator } from "../../actors/messaging/send-deduplicator.ts";
import { SharedPayloads } from "../../actors/messaging/shared-payloads.ts";
import { Spans } from "../../actors/messaging/spans.ts";
import { ResourceSnapshots } from "../../actors/resource-snapshots.ts";
import { Stashes } from "../../actors/stashes.ts";
import { TurnRunner } from "../../actors/turn-runner.ts";
import type { Clock, Log, Random } from "../../api/actor/ports.ts";
import { ConflictReporter } from "../../conflicts/conflict-reporter.ts";
import { copyWords } from "../../mailbox/copy.ts";
import { CycleCounters } from "../../mailbox/cycle-counters.ts";
import { ringDoorbell } from "../../mailbox/doorbell.ts";
import { FRAME_LENGTH, FRAME_TYPE, FrameKind, frameFault, frameKind } from "../../mailbox/frame.ts";
import type { InLane } from "../../mailbox/lanes.ts";
import {
  CONTROL_CYCLES,
  CONTROL_EPOCH,
  CONTROL_LAMPORT_F64,
  CONTROL_SINCE_F64,
  Count,
  SLOT_FRAME,
  SlotState,
} from "../../mailbox/layout.ts";
import { Mailboxes } from "../../mailbox/mailboxes.ts";
import { PayloadCodec } from "../../mailbox/payload.ts";
import { type FrameMemory, type FrameReader, FULL, type Ring } from "../../mailbox/ring.ts";
import { RunQueue } from "../../mailbox/run-queue.ts";
import { ArrivalPlanner } from "../../operations/sector/arrival-planner.ts";
import { SectorCoordinator } from "../../operations/sector/sector-coordinator.ts";
import { FreezeBarrier } from "../../persistence/freeze/freeze-barrier.ts";
import { ThreadJournal } from "../../persistence/journal/thread-journal.ts";
import { BackupCoordinator } from "../../supervisors/backup-coordinator.ts";
import { Heartbeats } from "../../supervisors/heartbeats.ts";
import { Roles } from "../../supervisors/roles.ts";
import { framesPerCommit } from "../../thread/commit-size.ts";
import type { MainSink } from "../../thread/main-sink.ts";
import type { MeshPlan, ThreadView } from "../../thread/memory.ts";
import { StallLog } from "../../thread/stalls.ts";
import { TimerWheel } from "../../thread/timer-wheel.ts";
import { valuePolicy } from "../../thread/value-policy.ts";
import type { GuardedReader } from "../../trust/lanes/lane-guard.ts";
import { ThreadTrust } from "../../trust/lanes/thread-trust.ts";
import type { Refusal, Session } from "../../trust/lanes/trust-plan.ts";
import { tellMain } from "./main-frames.ts";

/**
 * Timers fired per cycle. Thousands of agents that aim for the same T wake at once; without a limit they would delay
 * the releases of fast agents, which are due at that moment.
 */
const TIMERS_PER_CYCLE = 32;
/** Resolution of the wheel of releases. */
const RELEASE_TICKS_PER_MS = 4;

/**
 * Points at which a thread's death leaves shared memory in a distinct state: after a frame is taken into custody, after
 * a handler returns but before its commit, and at each step of a commit.
 */
export type Failpoint =
  | "frame-taken"
  | "turn-returned"
  | "commit-begun"
  | "commit-prepared"
  | "commit-done"
  | "commit-published";

/** A thread's dependencies: clock, randomness, log, and on main the sink. */
export interface ThreadPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly sink?: MainSink;
  /** The signing session, if signing is on. */
  readonly session?: Session | undefined;
  /** Calls the main thread; absent on main, and where there is no such channel. */
  readonly call?: (request: unknown) => Promise<unknown>;
  /** Called with each message that an agent receives; absent unless requested. */
  readonly overhear?: ((actor: string, message: unknown) => void) | undefined;
  /** Gets the warning about this thread's first lossy conversion of a value. */
  readonly warn?: ((text: string) => void) | undefined;
  /** Calls `then` when no promise can continue without the event loop. Without it, the next cycle counts as that. */
  readonly afterMicrotasks?: ((then: () => void) => void) | undefined;
  /** Called at each failpoint; a throw ends the cycle at that point. Only the simulator sets it. */
  readonly failpoint?: (point: Failpoint) => void;
}

/**
 * The duty cycle of a thread: drain the lanes, fire due timers, run agents' turns, and commit. It never blocks and
 * knows nothing of threads or the event loop (see `shard.ts`), so the same cycle runs in a worker, on main and in the
 * simulator.
 */
export class Dispatcher implements FrameReader, GuardedReader {
  readonly plan: MeshPlan;
  readonly view: ThreadView;
  readonly ports: ThreadPorts;
  readonly epoch: number;
  readonly codec: PayloadCodec;
  readonly wheel: TimerWheel;
  /** Timers of timed operations, which need quarter-millisecond resolution. */
  readonly releases: TimerWheel;
  readonly ledger: CycleCounters;
  readonly mailboxes: Mailboxes;
  readonly asks: PendingAsks;
  readonly aborts: Aborts;
  readonly outbox: Outbox;
  readonly answers: ReplyRouter;
  readonly deadLetterRouter: DeadLetterRouter;
  readonly inbox: Inbox;
  readonly operations: SectorCoordinator;
  readonly payloads: SharedPayloads;
  readonly arrivals: ArrivalPlanner;
  readonly agents: ActorLifecycle;
  readonly belongings: ResourceSnapshots;
  readonly sends: SendDeduplicator;
  readonly receipts: AckBatcher;
  readonly turns: TurnRunner;
  readonly stashes: Stashes;
  readonly heart: Heartbeats;
  readonly roles: Roles;
  readonly deputies: BackupCoordinator;
  /** Undefined on a mesh without a data directory. */
  readonly journal: ThreadJournal | undefined;
  /** Undefined when signing is off. */
  readonly trust: ThreadTrust | undefined;
  readonly runQueue: RunQueue;
  readonly freezeBarrier: FreezeBarrier;
  readonly spans: Spans;
  readonly conflicts: ConflictReporter;
  /** The route to other nodes; set only on main in a multi-node mesh. */
  gateway: Gateway | undefined;
  readonly capabilityGuard: CapabilityGuard;
  readonly suspicions: AbuseCounter;
  /** Logs when this worker falls behind. Undefined on main, whose pauses the watchdog logs. */
  readonly stalls: StallLog | undefined;
  /** This thread's Lamport clock, advanced by turns, sends and incoming frames. */
  lamport: number;
  /** The mesh clock as of the current turn or cycle, ms. */
  nowMs: number;
  /** True where time may have passed since {@link nowMs} was read. */
  clockStale = true;
  #inCycle = false;
  #lane!: InLane;
  #laneIndex = 0;
  /** Slots whose use ended in the open cycle; freed after its commit. */
  #done = new Int32Array(256);
  #doneCount = 0;
  #touched = false;
  #lastOrderCycle = 0;
  /** The last cycle left frames, timers or turns for the next. */
  #isBehind = false;

  constructor(plan: MeshPlan, view: ThreadView, ports: ThreadPorts) {
    this.plan = plan;
    this.view = view;
    this.ports = ports;
    this.codec = new PayloadCodec(view.shapes, valuePolicy(plan.values, ports.warn));
    this.epoch = view.control[CONTROL_EPOCH];
    this.nowMs = ports.clock.nowMs();
    this.wheel = new TimerWheel(this.nowMs);
    this.releases = new TimerWheel(this.nowMs, RELEASE_TICKS_PER_MS);
    this.ledger = new CycleCounters(view.controlDoubles);
    this.mailboxes = new Mailboxes(
      view.topology.rows,
      view.registry.queueDepth,
      view.registry.queueBytes,
    );
    this.runQueue = new RunQueue(view.topology.rows, this.mailboxes);
    this.freezeBarrier = new FreezeBarrier(this);
    this.spans = new Spans(this);
    this.outbox = new Outbox(this);
    this.answers = new ReplyRouter(this);
    this.deadLetterRouter = new DeadLetterRouter(this);
    this.asks = new PendingAsks(this.wheel, this.epoch, this.answers);
    this.aborts = new Aborts(this);
    this.inbox = new Inbox(this);
    this.operations = new SectorCoordinator(this);
    this.payloads = new SharedPayloads(this);
    this.arrivals = new ArrivalPlanner(this);
    this.agents = new ActorLifecycle(this);
    this.belongings = new ResourceSnapshots(this);
    this.sends = new SendDeduplicator(this);
    this.receipts = new AckBatcher(this);
    this.turns = new TurnRunner(this);
    this.stashes = new Stashes(this);
    this.conflicts = new ConflictReporter(this);
    this.capabilityGuard = new CapabilityGuard(this);
    this.suspicions = new AbuseCounter(this, "BYZANTINE_BEHAVIOR");
    this.stalls = view.thread === 0 ? undefined : new StallLog(view.controlDoubles);
    this.lamport = view.controlDoubles[CONTROL_LAMPORT_F64];
    this.heart = new Heartbeats(this);
    this.roles = new Roles(this);
    this.deputies = new BackupCoordinator(this);
    this.journal = plan.journal === undefined ? undefined : new ThreadJournal(this, plan.journal);
    const { thread, lanes, topology } = view;
    const at = { thread, threads: plan.threads, topology, lanes, children: plan.children };
    this.trust = ThreadTrust.of(plan.trust, ports.session, at);
  }

  /** One duty cycle; false when there was nothing to do. */
  cycle(): boolean {
    this.#inCycle = true;
    try {
      return this.#cycle();
    } finally {
      this.#inCycle = false;
    }
  }

  #cycle(): boolean {
    const { view, stalls } = this;
    this.nowMs = this.ports.clock.nowMs();
    this.clockStale = false;
    view.control[CONTROL_CYCLES]++;
    view.controlDoubles[CONTROL_SINCE_F64] = this.nowMs;
    if (this.freezeBarrier.obey()) {
      stalls?.caughtUp(this.nowMs);
      return this.freezeBarrier.cycle();
    }
    if (!this.#isBehind) stalls?.caughtUp(this.nowMs);
    stalls?.busy(this.nowMs);
    let work = 0;
    // Publish what awaiting handlers sent between cycles first, so that readers can begin while this thread drains.
    if (this.outbox.dirty) {
      this.commit();
      work++;
    }
    const frames = this.drainLanes();
    work += frames;
    // Control requests are not kept in custody, so commit before a turn can kill this thread and undo them.
    if (this.#lastOrderCycle === this.ledger.cycle) this.commit();
    work += this.operations.passGates();
    work += this.releases.advance(this.nowMs);
    const timers = this.wheel.advance(this.nowMs, TIMERS_PER_CYCLE);
    work += timers;
    work += this.outbox.retry();
    if (this.journal?.poll() === true) work++;
    work += this.turns.run();
    const { failures } = this.agents;
    if (failures.hasNews && this.runQueue.length === 0 && view.lanes.empty) failures.report();
    if (this.#touched || this.outbox.dirty) {
      this.commit();
      work++;
    }
    this.#isBehind =
      this.runQueue.length > 0 ||
      timers >= TIMERS_PER_CYCLE ||
      frames >= framesPerCommit(this.trust);
    if (work === 0) stalls?.caughtUp(this.nowMs);
    return work > 0;
  }

  /** Resumes the incoming lane at `index` from the position that the previous worker reached. */
  resumeLane(index: number, accepted: number): void {
    this.#lane = this.view.lanes.incoming[index];
    this.#laneIndex = index;
    this.trust?.resume(index, accepted, this.nowMs, this);
    this.#lane.ring.recoverConsumer(accepted);
  }

  /** Takes a bounded number of frames from each lane; returns how many in all. */
  drainLanes(): number {
    const { lanes, threadDoubles } = this.view;
    const { incoming } = lanes;
    let drained = 0;
    for (let i = 0; i < incoming.length; i++) {
      this.#lane = incoming[i];
      this.#laneIndex = i;
      const taken = incoming[i].ring.drain(this, framesPerCommit(this.trust));
      this.trust?.guards[i]?.settle();
      if (taken > 0) {
        lanes.tellOfRoom(incoming[i]);
        const theirs = threadDoubles[incoming[i].id >>> 1][CONTROL_LAMPORT_F64];
        if (theirs > this.lamport) this.lamport = theirs;
      }
      drained += taken;
    }
    return drained;
  }

  /** True if a cycle would find work. Called after the thread announces that it will sleep, and before it does. */
  get busy(): boolean {
    if (this.freezeBarrier.busy) return true;
    if (this.freezeBarrier.stands) return false;
    return (
      this.#touched ||
      this.outbox.dirty ||
      this.runQueue.length > 0 ||
      !this.view.lanes.empty ||
      this.operations.hasNewsFromGates ||
      this.journal?.hasNews === true
    );
  }

  /** Atomically commits everything since the last commit, and publishes it to other threads. See `custody.ts`. */
  commit(): void {
    const { ledger, view, journal, ports } = this;
    ports.failpoint?.("commit-begun");
    this.sends.write();
    this.receipts.write();
    ledger.counts[Count.NEXT_RANK] = view.custody.nextRank;
    view.controlDoubles[CONTROL_LAMPORT_F64] = this.lamport;
    ledger.prepare();
    view.lanes.prepare(ledger.cycle);
    journal?.prepare(ledger.cycle);
    ports.failpoint?.("commit-prepared");
    ledger.commit();
    ports.failpoint?.("commit-done");
    journal?.publish();
    view.lanes.publish();
    ports.failpoint?.("commit-published");
    this.outbox.dirty = false;
    this.outbox.unseen = 0;
    this.#touched = false;
    for (let i = 0; i < this.#doneCount; i++) view.custody.free(this.#done[i]);
    this.#doneCount = 0;
  }

  /** Marks the cycle as needing a commit. */
  touch(): void {
    this.#touched = true;
  }

  /**
   * Commits between cycles, so that the readers of a handler that sends a lot after an `await` need not wait until it
   * yields. Does nothing within a cycle, where turns commit as a whole.
   */
  commitBetweenCycles(): void {
    if (!this.#inCycle) this.commit();
  }

  /** Makes sure that a cycle follows soon, from code that runs outside of one. */
  nudge(): void {
    ringDoorbell(this.view.control);
  }

  /**
   * Refreshes {@link nowMs} if it may be stale: for sends outside a cycle or in the middle of a turn. Between turns and
   * just after a cycle it is current, and reading the clock costs 50 ns.
   */
  readClock(): void {
    if (this.clockStale) this.nowMs = this.ports.clock.nowMs();
  }

  /** Reads the clock and updates {@link nowMs}; for timestamps that are compared with each other. */
  thisMoment(): number {
    this.nowMs = this.ports.clock.nowMs();
    return this.nowMs;
  }

  /** Marks a message as finished in the open cycle; `handled` says that a turn handled it. */
  finish(slot: number, handled: boolean): void {
    this.journal?.finished(slot, handled);
    acknowledge(this, slot);
    this.view.custody.stamp(slot, SlotState.DONE, this.ledger.cycle);
    this.ledger.counts[Count.IN_FLIGHT]--;
    this.giveBack(slot);
  }

  /** Frees a slot after the commit; its stamp stays until then. */
  giveBack(slot: number): void {
    if (this.#doneCount === this.#done.length) {
      const larger = new Int32Array(this.#done.length * 2);
      larger.set(this.#done);
      this.#done = larger;
    }
    this.#done[this.#doneCount++] = slot;
    this.#touched = true;
  }

  onFrame(ring: Ring, word: number, end: number): boolean {
    const guard = this.trust?.guards[this.#laneIndex];
    if (guard !== undefined) return guard.onFrame(word, end, this.nowMs, this);
    if ((ring.words[word + FRAME_TYPE] & 0xff) === FrameKind.BATCH) {
      if (!this.#lane.onBatch(word)) this.onGap();
      return true;
    }
    return this.onVerified(ring, word, end);
  }

  /** Handles a frame that is verified or needs no verification. */
  onVerified(ring: FrameMemory, word: number, end: number): boolean {
    const { words } = ring;
    const kind = frameKind(words[word + FRAME_TYPE]);
    const fault = frameFault(words, word, this.view.topology.rows);
    if (fault !== undefined) {
      this.onCorrupt(this.#lane.ring, fault);
      return true;
    }
    switch (kind) {
      case FrameKind.TELL:
      case FrameKind.ASK:
      case FrameKind.SIGNAL:
      case FrameKind.OPERATION:
        return this.inbox.accept(ring, word, end, this.#lane);
      case FrameKind.ANSWER:
        this.answers.onAnswer(ring, word);
        return true;
      case FrameKind.CONTROL:
        if (this.gateway !== undefined) return this.inbox.accept(ring, word, end, this.#lane);
        this.agents.onControl(ring, word);
        this.#lastOrderCycle = this.ledger.cycle;
        return true;
      case FrameKind.HEARTBEAT:
        this.heart.onHeartbeat(ring, word);
        return true;
      case FrameKind.HEARTBEATS:
        this.heart.onHeartbeats(ring, word);
        return true;
      default:
        if (!tellMain(this, kind, ring, word))
          this.onCorrupt(this.#lane.ring, `kind ${kind} has no reader`);
        return true;
    }
  }

  onGap(): void {
    this.onCorrupt(this.#lane.ring, "a batch before this one is missing");
  }

  onUntrusted(memory: FrameMemory, word: number, end: number): boolean {
    const fault = frameFault(memory.words, word, this.view.topology.rows);
    if (fault === undefined) return this.inbox.refuse(memory, word, end, this.#lane);
    this.onCorrupt(this.#lane.ring, fault);
    return true;
  }

  /** Frames were refused; the lane's guard has already counted the reason. */
  onRefused(refusal: Refusal, frames: number): void {
    this.onCorrupt(this.#lane.ring, `${refusal} (${frames} frames)`);
  }

  onCorrupt(ring: Ring, sentence: string): void {
    this.ledger.counts[Count.CORRUPT]++;
    this.touch();
    const from = this.#lane.id >>> 1;
    this.ports.log.error(
      { lane: this.#lane.id, from, accepted: ring.accepted },
      `frame from thread ${from} refused: ${sentence}`,
    );
  }

  /** Copies a frame into a new custody slot; FULL when there is no space. */
  takeIntoCustody(
    source: Int32Array,
    word: number,
    target: number,
    lane: number,
    end: number,
    urgent: boolean,
  ): number {
    const length = source[word + FRAME_LENGTH];
    const { custody } = this.view;
    const slot = custody.allocate(length, urgent);
    if (slot === FULL) return FULL;
    copyWords(source, word, custody.words, slot + SLOT_FRAME, (length + 3) >>> 2);
    custody.describe(slot, target, lane, end);
    return slot;
  }
}
