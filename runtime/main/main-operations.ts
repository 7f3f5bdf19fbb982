import { type MessageTraces, messageTraces } from "../../actors/inspection/message-traces.ts";
import type { ControlSender } from "../../actors/messaging/control-sender.ts";
import type { MeshListeners } from "../../base/api/mesh/mesh-listeners.ts";
import { NO_PEERS } from "../../base/api/mesh/peers.ts";
import type { Live } from "../../base/api/services/live-api.ts";
import { bitsOf } from "../../base/coordination/registry/capability.ts";
import { wallNowMs } from "../../base/platform/clock.ts";
import { Agenda } from "../../operations/agenda/agenda.ts";
import { Entrance } from "../../operations/agenda/entrance.ts";
import { JournalKeeper } from "../../operations/agenda/journal-keeper.ts";
import { LastOperationKeeper } from "../../operations/history/last-operation.ts";
import { liveMesh } from "../../operations/history/live.ts";
import { LiveEventHistory } from "../../operations/history/live-event-history.ts";
import { operationHistory } from "../../operations/history/operation-history.ts";
import { operationSpans } from "../../operations/history/operation-spans.ts";
import { PastOperations } from "../../operations/history/past-operations.ts";
import { ScheduleTally } from "../../operations/history/schedule-tally.ts";
import { waitingRecords } from "../../operations/history/waiting-records.ts";
import { followWallClock } from "../../operations/orchestrator/dated-operations.ts";
import { missedQuorumOf } from "../../operations/orchestrator/ended.ts";
import { Forecasts } from "../../operations/orchestrator/forecasts.ts";
import { KpiRecorder } from "../../operations/orchestrator/kpi-recorder.ts";
import type { MeshRoutes } from "../../operations/orchestrator/mesh-routes.ts";
import { OpenOperations } from "../../operations/orchestrator/open-operations.ts";
import { OperationJournal } from "../../operations/orchestrator/operation-journal.ts";
import { Orchestrator } from "../../operations/orchestrator/orchestrator.ts";
import type { OrchestratorPorts } from "../../operations/orchestrator/orchestrator-ports.ts";
import { ReachedAgents } from "../../operations/orchestrator/reached-agents.ts";
import { Resends } from "../../operations/orchestrator/resends.ts";
import { SampleAsks } from "../../operations/orchestrator/sample-asks.ts";
import type { ScatterGather } from "../../operations/orchestrator/scatter-gather.ts";
import { Selector } from "../../operations/orchestrator/selection.ts";
import { StoredRoutes } from "../../operations/orchestrator/stored-routes.ts";
import { type DelegationPorts, Delegations } from "../../operations/tasks/delegations.ts";
import { type MeshTasks, meshTasks } from "../../operations/tasks/mesh-tasks.ts";
import { UnfinishedOperations } from "../../storage/unfinished-operations.ts";
import type { ConflictFacade } from "../../supervisors/conflicts/conflict-facade.ts";
import { USUAL_TIMEOUT_MS } from "../../supervisors/safeguards/modes.ts";
import type { Safeguards } from "../../supervisors/safeguards/safeguards.ts";
import { readSchedules } from "../config/schedule-option.ts";
import type { ThreadComponents } from "../dispatch/thread-components.ts";
import { MainAsks } from "./main-asks.ts";
import type { MainServicesPorts } from "./main-ports.ts";

/** The dependencies of {@link MainOperations}. Services that are built after it are given as functions. */
export interface MainOperationsParts {
  readonly dispatcher: Pick<ThreadComponents, "thread" | "hooks" | "spans" | "asks" | "askSender">;
  readonly gathers: ScatterGather;
  readonly requests: ControlSender;
  readonly route: MeshRoutes;
  readonly listeners: MeshListeners;
  conflicts(): ConflictFacade;
  guards(): Safeguards;
  /** Raises an incident of the orchestrator. */
  raise(text: string): void;
  /** True until the mesh begins to stop. */
  isRunning(): boolean;
  /** Whether an operation may start. Throws while the mesh is frozen. */
  mayOperate(): boolean;
  /** Whether a freeze or a backup has paused the running mesh. */
  isPaused(): boolean;
  /** Whether a freeze has, on any node. */
  isFrozen(): boolean;
  /** See `Freezer.wasFrozenSince`. */
  wasFrozenSince(sinceMs: number): boolean;
}

/** Assembles the parts of main that plan, run and record operations and tasks. */
export class MainOperations {
  readonly selector: Selector;
  readonly orchestrator: Orchestrator;
  readonly open: OpenOperations;
  readonly agenda: Agenda;
  readonly entrance: Entrance;
  readonly asks: MainAsks;
  readonly samples: SampleAsks;
  readonly delegations: Delegations;
  readonly tasks: MeshTasks;
  readonly unfinished: UnfinishedOperations;
  readonly resends: Resends;
  /** Call it about once a second. */
  readonly followWallClock: () => void;
  readonly scores: KpiRecorder;
  readonly live: Live;
  readonly recentEvents: LiveEventHistory;
  readonly past: PastOperations;
  readonly traces: MessageTraces;
  /** Resolves when the routes and the agenda, as they are now, are stored. */
  readonly written: () => Promise<void>;

  constructor(outside: MainServicesPorts, main: MainOperationsParts) {
    const { plan, capabilities, clock, later, behaviors = [], peers = NO_PEERS } = outside;
    const { gathers, requests, listeners } = main;
    const { thread, hooks, spans, asks, askSender } = main.dispatcher;
    const { random } = thread.ports;
    const { view } = thread;
    const selector = new Selector(
      view,
      capabilities,
      () => outside.named?.selections(),
      thread.ports.log,
    );
    const forecasts = new Forecasts(plan, view, behaviors, outside.named?.deviceConnections);
    this.selector = selector;
    this.resends = new Resends(thread, gathers);

    this.scores = new KpiRecorder(clock);
    thread.departures.onAgent((row) => this.scores.forget(row, view.topology.agentsPerSector));
    listeners.on("circuit", (event) => this.scores.circuitChanged(clock.nowMs(), event));
    listeners.on("workerBack", ({ afterMs }) => this.scores.recovered(clock.nowMs(), afterMs));
    const records = waitingRecords(() => this.agenda.line, selector);
    const schedules = readSchedules(outside.schedules, wallNowMs(clock));
    const tally = new ScheduleTally(schedules.map(({ name }) => name));
    const events = new LiveEventHistory(clock);
    const last = new LastOperationKeeper(events);
    const history = { schedules: tally, events, last };
    this.recentEvents = events;
    this.live = liveMesh(view, gathers, this.scores, clock, records, history);
    const operation = operationHistory(thread, gathers, clock);
    // Watches after `live`, because it reads each operation's result from there.
    this.past = new PastOperations(
      this.live,
      main.conflicts,
      outside.store !== undefined,
      (gather) => gathers.isSuperseded(gather),
    );
    gathers.watch(this.past);
    records.watch(() => this.past.recordLast());
    gathers.watch(operationSpans(spans, view.topology));
    this.followWallClock = followWallClock(thread, gathers);
    this.traces = messageTraces(thread, {
      operation,
      history: (limit) => this.past.list(limit),
    });

    const ports = {
      thread,
      spans,
      asks,
      askSender,
      forecasts,
      selector,
      random,
      later,
      isRunning: main.isRunning,
      contradicted: (liars) => main.guards().failures.contradicted(liars),
      scoreAnswers: (kind, answers, elapsedMs) =>
        this.scores.answers(kind, answers, clock.nowMs(), elapsedMs),
    } satisfies DelegationPorts;
    this.asks = new MainAsks(ports);
    this.samples = new SampleAsks(ports, this.asks);
    this.delegations = new Delegations(ports);
    const journal =
      outside.journal &&
      new OperationJournal(thread, hooks, outside.journal, gathers, () =>
        outside.named?.selections(),
      );
    this.open = new OpenOperations({ thread, gathers, journal });
    const orchestratorPorts: OrchestratorPorts = {
      ...ports,
      reached: new ReachedAgents(thread, gathers),
      open: this.open,
      isAdapter: (agent) => outside.adapters?.[plan.moduleOf?.[agent] ?? 0] === true,
      journal,
      gathers,
      isRunning: main.mayOperate,
      isPaused: main.isPaused,
      wasFrozenSince: main.wasFrozenSince,
      admit: (request, work) => main.guards().modes.run(request, work),
      ended: (gather) => {
        main.guards().failures.gathered(gather);
        this.resends.ended(gather);
      },
      capabilityBits: (names) => bitsOf(capabilities, names),
      score: (kind, attempts, othersSkipped) => {
        this.scores.operation(kind, attempts, othersSkipped);
        last.concluded(attempts, othersSkipped);
        const missed = missedQuorumOf(kind, attempts);
        if (missed !== undefined) listeners.emit("quorumMissed", missed);
      },
    };
    const orchestrator = new Orchestrator(orchestratorPorts);
    this.orchestrator = orchestrator;
    const agenda = new Agenda({
      ...orchestratorPorts,
      orchestrator,
      peers,
      schedules,
      isHeld: () => !main.isRunning() || main.isPaused() || main.guards().modes.limits.halted,
      isStopping: () => !main.isRunning(),
      requests,
      listeners,
      observe: (event) => {
        tally.add(event);
        events.addEnd(event);
      },
      onNeverSent: records.ended,
      raise: main.raise,
    });
    this.agenda = agenda;
    this.entrance = new Entrance({
      ...orchestratorPorts,
      orchestrator,
      agenda,
      admit: (request, work) => main.guards().modes.run(request, work),
      usualMs: () => USUAL_TIMEOUT_MS * main.guards().modes.limits.patience,
      isBackingUp: () => main.isPaused() && !main.isFrozen(),
    });
    for (const event of ["state", "mode", "thawed"] as const)
      listeners.on(event, () => agenda.wake());
    main.route.listeners.add(() => agenda.wake());
    // Several nodes keep their routes and records in the shared store.
    const own = plan.hasNodes === true ? undefined : journal;
    const nextNumber = (): number => gathers.nextOperation();
    const routes =
      own &&
      new StoredRoutes({
        view,
        routes: main.route,
        journal: own,
        log: thread.ports.log,
        nextNumber,
      });
    const keeper = own && new JournalKeeper(own, nextNumber, plan.maxPayloadBytes);
    agenda.store.keeper = keeper;
    this.written = async () => {
      routes?.flush();
      await agenda.store.keeper?.written();
    };
    this.unfinished = new UnfinishedOperations({
      thread,
      orchestrator,
      journal,
      routes,
      keeper,
      agenda,
      peers,
    });

    const { delegations } = this;
    this.tasks = meshTasks({ ...ports, peers, delegations, capabilities, requests });
  }
}
