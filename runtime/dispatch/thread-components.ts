import { CellTable } from "../../actors/cell/cell-table.ts";
import { Checkpoints } from "../../actors/cell/checkpoints.ts";
import { Hooks } from "../../actors/hooks.ts";
import { WorkerTaps } from "../../actors/inspection/taps/worker-taps.ts";
import { ActorHost } from "../../actors/lifecycle/actor-host.ts";
import { ActorLifecycle } from "../../actors/lifecycle/actor-lifecycle.ts";
import { BehaviorSwap } from "../../actors/lifecycle/behavior-swap.ts";
import { ContextIntegrity } from "../../actors/lifecycle/context-integrity.ts";
import { DeathWatch } from "../../actors/lifecycle/death-watch.ts";
import { ResourceSnapshots } from "../../actors/lifecycle/resource-snapshots.ts";
import { StopHooks } from "../../actors/lifecycle/stop-hooks.ts";
import { StoppedStates } from "../../actors/lifecycle/stopped-states.ts";
import { Aborts } from "../../actors/messaging/aborts.ts";
import { AckBatcher } from "../../actors/messaging/ack-batcher.ts";
import { AskSender } from "../../actors/messaging/ask-sender.ts";
import { CapabilityGuard } from "../../actors/messaging/capability-guard.ts";
import { DeadLetterRouter } from "../../actors/messaging/dead-letter-router.ts";
import { Inbox } from "../../actors/messaging/inbox.ts";
import { PayloadReader } from "../../actors/messaging/payload-reader.ts";
import type { PendingAsks } from "../../actors/messaging/pending-asks.ts";
import { ReplyRouter } from "../../actors/messaging/reply-router.ts";
import { Rehearsal } from "../../actors/rehearsal/rehearsal.ts";
import { MailboxOverflow } from "../../actors/sending/mailbox-overflow.ts";
import { Outbox } from "../../actors/sending/outbox.ts";
import { SendDeduplicator } from "../../actors/sending/send-deduplicator.ts";
import { SharedPayloads } from "../../actors/sending/shared-payloads.ts";
import { Spans } from "../../actors/sending/spans.ts";
import { ThreadContext, type ThreadPorts } from "../../actors/thread/context.ts";
import type { MeshPlan, ThreadView } from "../../actors/thread/memory.ts";
import { TurnRunner } from "../../actors/turns/turn-runner.ts";
import type { GrowingCapabilityTable } from "../../base/coordination/registry/capability.ts";
import { createCapabilityTable } from "../../base/coordination/registry/capability.ts";
import { ArrivalPlanner } from "../../operations/sector/arrival-planner.ts";
import { SectorCoordinator } from "../../operations/sector/sector-coordinator.ts";
import { FreezeBarrier } from "../../storage/freeze/freeze-barrier.ts";
import { ThreadJournal } from "../../storage/journal/thread-journal.ts";
import { ConflictReporter } from "../../supervisors/conflicts/conflict-reporter.ts";
import { Heartbeats } from "../../supervisors/heartbeats.ts";
import { Roles } from "../../supervisors/roles.ts";
import { SupervisionTree } from "../../supervisors/supervision-tree.ts";

/**
 * The parts of a thread. Each is given only parts that were built before it, so the compiler checks their order. They
 * call the parts above them through `hooks`. `Dispatcher` runs them, and is the hook `cycle`.
 */
export class ThreadComponents {
  readonly thread: ThreadContext;
  readonly hooks: Hooks;
  readonly cells: CellTable;
  readonly capabilities: GrowingCapabilityTable;
  readonly payloads: SharedPayloads;
  readonly payloadReader: PayloadReader;
  readonly spans: Spans;
  readonly deduplicator: SendDeduplicator;
  readonly checkpoints: Checkpoints;
  readonly outbox: Outbox;
  readonly replyRouter: ReplyRouter;
  readonly asks: PendingAsks;
  readonly deadLetterRouter: DeadLetterRouter;
  readonly aborts: Aborts;
  readonly inbox: Inbox;
  readonly ackBatcher: AckBatcher;
  readonly capabilityGuard: CapabilityGuard;
  readonly askSender: AskSender;
  readonly stopHooks: StopHooks;
  readonly deathWatch: DeathWatch;
  readonly contextIntegrity: ContextIntegrity;
  readonly behaviorSwap: BehaviorSwap;
  readonly resourceSnapshots: ResourceSnapshots;
  readonly taps: WorkerTaps;
  readonly lifecycle: ActorLifecycle;
  readonly turnRunner: TurnRunner;
  readonly arrivalPlanner: ArrivalPlanner;
  readonly sectorCoordinator: SectorCoordinator;
  readonly conflictReporter: ConflictReporter;
  readonly supervisionTree: SupervisionTree;
  readonly roles: Roles;
  readonly heartbeats: Heartbeats;
  readonly freezeBarrier: FreezeBarrier;
  /** Undefined on a mesh without a data directory. */
  readonly journal: ThreadJournal | undefined;

  constructor(plan: MeshPlan, view: ThreadView, ports: ThreadPorts) {
    const thread = new ThreadContext(plan, view, ports);
    const hooks = new Hooks();
    const cells = new CellTable();
    const capabilities = createCapabilityTable(plan.capabilities);

    // Sending.
    const payloads = new SharedPayloads(thread);
    const payloadReader = new PayloadReader(thread, payloads);
    const spans = new Spans(thread, payloads);
    const deduplicator = new SendDeduplicator(thread, hooks);
    const checkpoints = new Checkpoints(thread, hooks);
    const overflow = new MailboxOverflow(thread, hooks, checkpoints, deduplicator);
    const outbox = new Outbox({ thread, hooks, cells, spans, deduplicator, overflow });

    // Receiving and answering.
    const replyRouter = new ReplyRouter({ thread, hooks, payloadReader, spans, outbox });
    const { asks } = replyRouter;
    const deadLetterRouter = new DeadLetterRouter({
      thread,
      hooks,
      cells,
      payloadReader,
      outbox,
      replyRouter,
    });
    const aborts = new Aborts({ thread, hooks, cells, outbox, deadLetterRouter });
    const inbox = new Inbox({
      thread,
      hooks,
      cells,
      deduplicator,
      deadLetterRouter,
      overflow,
      aborts,
    });
    const ackBatcher = new AckBatcher(thread, outbox);
    const capabilityGuard = new CapabilityGuard({
      thread,
      hooks,
      cells,
      capabilities,
      payloadReader,
      outbox,
    });
    const askSender = new AskSender({ thread, outbox, asks, aborts, capabilityGuard });

    // Starting, running and stopping agents.
    const stopHooks = new StopHooks(
      thread,
      new StoppedStates({ thread, hooks, cells, checkpoints }),
    );
    const deathWatch = new DeathWatch(thread, outbox);
    const contextIntegrity = new ContextIntegrity(thread, hooks);
    const behaviorSwap = new BehaviorSwap({
      thread,
      hooks,
      cells,
      capabilities,
      checkpoints,
      stopHooks,
    });
    const resourceSnapshots = new ResourceSnapshots(thread, cells, deduplicator, deathWatch);
    const taps = new WorkerTaps(thread, cells);
    const lifecycle = new ActorLifecycle({
      taps,
      thread,
      hooks,
      cells,
      capabilities,
      checkpoints,
      stopHooks,
      outbox,
      inbox,
      payloadReader,
      deduplicator,
      deathWatch,
      contextIntegrity,
      behaviorSwap,
      resourceSnapshots,
    });
    const turnRunner = new TurnRunner({
      thread,
      hooks,
      cells,
      checkpoints,
      outbox,
      replyRouter,
      behaviorSwap,
      lifecycle,
      deduplicator,
      deadLetterRouter,
      payloadReader,
      spans,
      capabilityGuard,
      deathWatch,
    });

    // Supervision and operations.
    const arrivalPlanner = new ArrivalPlanner({
      thread,
      cells,
      payloads,
      payloadReader,
      turnRunner,
    });
    const supervisionTree = new SupervisionTree({
      thread,
      hooks,
      cells,
      payloadReader,
      checkpoints,
      outbox,
      lifecycle,
    });
    const roles = new Roles(thread, lifecycle, supervisionTree);
    const heartbeats = new Heartbeats({
      thread,
      hooks,
      cells,
      contextIntegrity,
      arrivalPlanner,
      supervisionTree,
    });
    const sectorCoordinator = new SectorCoordinator({
      rehearsal: new Rehearsal({ thread, hooks, cells, checkpoints, inbox, outbox, turnRunner }),
      thread,
      hooks,
      cells,
      payloads,
      turnRunner,
      deduplicator,
      outbox,
      arrivalPlanner,
      probes: heartbeats,
    });
    const conflictReporter = new ConflictReporter({
      thread,
      payloads,
      payloadReader,
      outbox,
      sectorCoordinator,
    });

    // Storage.
    const freezeBarrier = new FreezeBarrier(thread, hooks, outbox, resourceSnapshots);
    const journal =
      plan.journal && new ThreadJournal(thread, hooks, deduplicator, checkpoints, plan.journal);

    hooks.bind({
      asks,
      deadLetters: deadLetterRouter,
      inbox,
      cellHost: new ActorHost({
        thread,
        hooks,
        cells,
        checkpoints,
        outbox,
        replyRouter,
        capabilityGuard,
        askSender,
        deathWatch,
        lifecycle,
      }),
      lifecycle,
      turns: turnRunner,
      timings: arrivalPlanner,
      partIntake: sectorCoordinator,
      operations: sectorCoordinator.turns,
      conflicts: conflictReporter,
      supervisor: supervisionTree,
      roles,
      freezeGate: freezeBarrier,
      journal,
    });

    this.thread = thread;
    this.hooks = hooks;
    this.cells = cells;
    this.capabilities = capabilities;
    this.payloads = payloads;
    this.payloadReader = payloadReader;
    this.spans = spans;
    this.deduplicator = deduplicator;
    this.checkpoints = checkpoints;
    this.outbox = outbox;
    this.replyRouter = replyRouter;
    this.asks = asks;
    this.deadLetterRouter = deadLetterRouter;
    this.aborts = aborts;
    this.inbox = inbox;
    this.ackBatcher = ackBatcher;
    this.capabilityGuard = capabilityGuard;
    this.askSender = askSender;
    this.stopHooks = stopHooks;
    this.deathWatch = deathWatch;
    this.contextIntegrity = contextIntegrity;
    this.behaviorSwap = behaviorSwap;
    this.resourceSnapshots = resourceSnapshots;
    this.taps = taps;
    this.lifecycle = lifecycle;
    this.turnRunner = turnRunner;
    this.arrivalPlanner = arrivalPlanner;
    this.sectorCoordinator = sectorCoordinator;
    this.conflictReporter = conflictReporter;
    this.supervisionTree = supervisionTree;
    this.roles = roles;
    this.heartbeats = heartbeats;
    this.freezeBarrier = freezeBarrier;
    this.journal = journal;
  }
}
