import { once } from "node:events";
import { operationIdOf } from "../../actors/sending/shared-payloads.ts";
import { slowdownOf, workerTimeMs } from "../../actors/thread/worker-time.ts";
import { InvalidOptionError, MeshError, MeshStoppedError } from "../../api/actor/errors.ts";
import type { BroadcastOptions, BroadcastResult } from "../../api/mesh/broadcast-api.ts";
import type { CutClasses, CutGather } from "../../api/mesh/cut.ts";
import type {
  AgentSelection,
  CascadeOptions,
  CascadePhase,
  CascadeResult,
  Forecast,
  ForecastOptions,
  GatherResult,
  Operation,
  ResumeOptions,
  SkipCounts,
} from "../../api/mesh/operation-api.ts";
import { addSkipCounts, describeSkips } from "../../api/mesh/skip-counts.ts";
import { writeMeaning } from "../../coordination/conflicts/written-value.ts";
import type { OperationKind } from "../../coordination/kpis/operation-record.ts";
import { defined } from "../../coordination/primitives/values.ts";
import { isPerson } from "../../coordination/registry/timing-class.ts";
import { contradicting } from "../../coordination/safeguards/disagreement.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import { wallOffsetMs } from "../../platform/clock.ts";
import { logFailure } from "../../platform/log-failure.ts";
import { pauseOn } from "../../platform/promises.ts";
import { routeBitsOf } from "../sector/send-routes.ts";
import { type ActsAheadPorts, checkActsAhead } from "./acts-ahead.ts";
import { AttemptPlanner, type PlannerPorts } from "./attempt-planner.ts";
import { cascadeOutcome } from "./cascade-outcome.ts";
import { conclude, type Ended } from "./ended.ts";
import { questionOf } from "./forecasts.ts";
import {
  countEarlier,
  type Gather,
  type GatherEnd,
  type GatherPlan,
  type SectorShare,
} from "./gather.ts";
import { gatherOutcome, type OutcomeFacts, progressOf, refusalsOf } from "./gather-outcome.ts";
import type { OpenOperations } from "./open-operations.ts";
import {
  type Attempt,
  attemptAfter,
  attemptOf,
  journaledOf,
  noAgentInTime,
  type OperationRequest,
  unfinishedAgents,
  withoutAgentsBehind,
  withShutAgents,
} from "./operation-attempt.ts";
import { OperationEntry, type OperationResult } from "./operation-entry.ts";
import { type OperationJournal, RETRY_MS } from "./operation-journal.ts";
import {
  changes,
  checkStrategy,
  defaultQuorum,
  type GatherSettings,
  isInVain,
  planGather,
  planOperation,
  type ScatterOptions,
} from "./operation-plan.ts";
import { nowOf, STOPPED_BUT_STORED } from "./operation-ports.ts";
import { dueMsOf, type UnfinishedOperation } from "./operation-record.ts";
import type { Asked } from "./operation-request.ts";
import { laterClasses } from "./operation-times.ts";
import { afterOthers, askPeople, peopleOf, wholeAfter } from "./priority-cascade.ts";
import { runPhases } from "./priority-phases.ts";
import { type OnCounting, withProgressReports } from "./progress-reports.ts";
import type { ReachedAgents } from "./reached-agents.ts";
import { readCarried } from "./resumed-operation.ts";
import type { GatherAbout } from "./scatter-gather.ts";
import { limitSectorTier, sectorTierMs } from "./sector-tier.ts";
import { learnFromSuccess } from "./seen-slowdown.ts";
import { withShortfall } from "./shortfall.ts";
import { skipStreakLog } from "./skip-streaks.ts";
import { countSkips, type Skip, skippedBySectors, unroutable } from "./skips.ts";

const CATCHES_UP =
  "resume: with catchUp, the skipped agents act when they are available, and a resume would repeat that";
/** A retry leaves out an agent at which a later operation acts within this time, ms. */
const SOON_MS = 100;
/** Number of the operating mode that restricts nothing. */
const FULL = 0;

/** Dependencies of {@link Orchestrator}. */
export interface OrchestratorPorts extends PlannerPorts, Pick<ActsAheadPorts, "isAdapter"> {
  readonly open: OpenOperations;
  readonly reached: ReachedAgents;
  /** Whether the whole mesh has been frozen at any time since `sinceMs` of the mesh clock. */
  readonly wasFrozenSince: (sinceMs: number) => boolean;
  /** Called with everything gathered when an operation has ended. */
  readonly ended: (gather: Gather) => void;
  /** Records a finished operation, made of these attempts, in the KPIs. */
  readonly score: (kind: OperationKind, attempts: readonly Ended[], othersSkipped: number) => void;
}

/** Runs multi-agent operations: selects the agents, orders the phases and decides the quorum. */
export class Orchestrator {
  readonly #ports: OrchestratorPorts;
  readonly #planner: AttemptPlanner;
  readonly #logStreaks: (gather: Gather, skips: readonly Skip[]) => void;
  readonly #attempted = (attempt: Attempt): Promise<Ended> => this.#run(attempt);

  constructor(ports: OrchestratorPorts) {
    this.#ports = ports;
    this.#planner = new AttemptPlanner(ports);
    this.#logStreaks = skipStreakLog(ports.thread);
  }

  async forecast(
    operation: Operation,
    options: ScatterOptions & Pick<ForecastOptions, "limit"> = {},
  ): Promise<Forecast> {
    const listed = this.#ports.selector.refresh(options.select);
    if (listed !== undefined) await listed;
    const nowMs = nowOf(this.#ports);
    const offsetMs = this.#wallOffsetMs();
    const plan = planOperation(operation, nowMs, offsetMs);
    const settings = planGather(options, defaultQuorum());
    const { agents, shut } = this.#ports.selector.split(settings.select, plan.requiresCapabilities);
    checkActsAhead(this.#ports, plan, { agents, shut });
    const question = questionOf(plan, settings, agents, nowMs);
    const arrivalMs = plan.at.kind === "time" ? plan.at.atMs : undefined;
    const limit = options.limit ?? 100;
    const forecast = this.#ports.forecasts.forecast(question, arrivalMs, limit, shut);
    // As dates, so that they can be given as `at`.
    return {
      ...forecast,
      arrivalMs: forecast.arrivalMs + offsetMs,
      earliestQuorumMs: forecast.earliestQuorumMs + offsetMs,
    };
  }

  /** Sends to every selected agent as soon as possible, and counts the outcomes. */
  broadcast(
    message: unknown,
    options: BroadcastOptions<AgentSelection> = {},
  ): Promise<BroadcastResult> {
    const { onProgress } = options;
    if (onProgress === undefined) return this.#broadcast(message, options);
    if (typeof onProgress !== "function")
      return Promise.reject(new InvalidOptionError("onProgress", onProgress, "a function"));
    return withProgressReports(
      this.#ports.later,
      onProgress,
      (onCounting) => this.#broadcast(message, options, onCounting),
      ({ selected, ready, conflict, refused }) => ({ selected, ready, failed: conflict + refused }),
    );
  }

  #broadcast(
    message: unknown,
    options: BroadcastOptions<AgentSelection>,
    onCounting?: OnCounting,
  ): Promise<BroadcastResult> {
    const gather = (): Promise<BroadcastResult> =>
      this.#gatherBroadcast(message, options, onCounting);
    return this.#ports.journal?.afterShownChanges(gather) ?? gather();
  }

  #gatherBroadcast(
    message: unknown,
    options: BroadcastOptions<AgentSelection>,
    onCounting?: OnCounting,
  ): Promise<BroadcastResult> {
    const { gathers, thread, selector } = this.#ports;
    return new Promise((resolve, reject) => {
      const nowMs = nowOf(this.#ports);
      options.signal?.throwIfAborted();
      const { priority, ttlMs, select, timeoutMs, requiresCapabilities = [] } = options;
      const asked = { payload: message, requiresCapabilities, ...defined({ priority, ttlMs }) };
      const attempt: Attempt = {
        plan: planOperation({ ...asked, at: "now" }, nowMs),
        settings: planGather(defined({ timeoutMs }), defaultQuorum()),
        ...selector.split(select, requiresCapabilities),
        kind: "broadcast",
        isWave: false,
      };
      const devices = selector.leftOut(select, requiresCapabilities);
      const abort = (): void => gathers.end(gather, "aborted");
      const onEnd = (ended: Gather, end: GatherEnd): void => {
        options.signal?.removeEventListener("abort", abort);
        if (end === "aborted") {
          reject(options.signal?.reason);
          return;
        }
        const { ready, conflict } = ended.counts;
        const { addressed } = ended;
        const skipped = ended.leftOut + ended.counts.skipped;
        const elapsedMs = thread.ports.clock.nowMs() - nowMs;
        const transit = addressed - ready - conflict;
        if (end !== "mesh-stopped") {
          this.#ports.ended(ended);
          this.#ports.scoreAnswers("broadcast", { addressed, ready, conflict, skipped }, elapsedMs);
        }
        const selected = addressed + skipped;
        const skippedBy = skippedByOf(ended, skippedBySectors(thread.view, ended));
        const refusals = refusalsOf([ended], thread.view);
        const counts = { selected, addressed, ready, conflict, transit, skipped, skippedBy };
        resolve({ ...counts, ...devices, refused: refusals.length, refusals, elapsedMs });
      };
      const operation = gathers.nextOperation();
      const shares = gathers.sharesOf(attempt.agents);
      const leftOut = unroutable(thread.view, attempt.shut);
      const plan = this.#planner.plan(attempt, operation, nowMs, shares.size, leftOut);
      const about = aboutOf(attempt, plan);
      const gather = gathers.scatter(operation, { ...plan, flags: 0 }, shares, { about, onEnd });
      gather.request = { kind: attempt.kind, shut: attempt.shut };
      onCounting?.(() => {
        const { ready, conflict } = gathers.countsSoFar(gather);
        const failed = conflict + gather.refusals.size;
        return { selected: gather.selected + gather.leftOut, ready, failed };
      });
      options.signal?.addEventListener("abort", abort, { once: true });
    });
  }

  /** `usualMs` is the default timeout of an operation without a T. */
  async scatterGather(
    operation: Operation,
    options: ScatterOptions = {},
    usualMs?: number,
  ): Promise<GatherResult> {
    const settings = planGather(options, defaultQuorum(), usualMs);
    const { attempt, devices } = this.#attempt(operation, settings, "scatter-gather", false);
    return Object.assign(conclude([await this.#run(attempt)])[0].outcome, devices);
  }

  /** `usualMs` is the default timeout of each phase without a T. */
  async cascade(
    operation: Operation,
    options: ScatterOptions & Pick<CascadeOptions, "strategy" | "peopleTimeoutMs"> = {},
    usualMs?: number,
  ): Promise<CascadeResult> {
    const { strategy = "wave" } = options;
    checkStrategy(strategy);
    const settings = planGather(options, defaultQuorum(strategy), usualMs);
    const { attempt, devices } = this.#attempt(operation, settings, "cascade", strategy === "wave");
    const result =
      strategy === "priority-first"
        ? await this.#cascadeByPriority(attempt, options.peopleTimeoutMs)
        : cascadeOutcome(strategy, conclude([await this.#run(attempt)]), []);
    return Object.assign(result, devices);
  }

  async #cascadeByPriority(asked: Attempt, peopleMs: number | undefined): Promise<CascadeResult> {
    const { registry, routes } = this.#ports.thread.view;
    const whole = { ...asked, turn: { expiresMs: nowOf(this.#ports) + asked.plan.ttlMs } };
    const people = askPeople(whole, peopleMs, registry, this.#attempted);
    const { ended, phases } = await runPhases(this.#ports, this.#attempted, whole, routes.mode);
    const unphased = peopleOf(whole, registry);
    // People who are asked separately are counted with their own operation.
    conclude(ended, people !== undefined, people === undefined ? unphased.length : 0);
    return cascadeOutcome("priority-first", ended, phases, people, unphased);
  }

  /** Runs the phases in `next`, which follow the finished phase `last`. Without `next`, concludes the operation. */
  async #runRemainingPhases(
    attempt: Attempt,
    next: CutClasses | undefined,
    last: number,
    ended: readonly Ended[],
  ): Promise<OperationResult> {
    if (next === undefined) return resultOf(attempt, conclude(ended), []);
    const whole = wholeAfter(attempt, next, this.#ports.selector);
    const resumed = { from: next.from, last, ended };
    const all = await runPhases(this.#ports, this.#attempted, whole, FULL, resumed);
    return resultOf(attempt, conclude(all.ended), all.phases);
  }

  #wallOffsetMs(): number {
    return wallOffsetMs(this.#ports.thread.ports.clock);
  }

  /** The first attempt of an operation, and the `devices` that its selection leaves out. */
  #attempt(
    operation: Operation,
    settings: GatherSettings,
    kind: OperationKind,
    isWave: boolean,
  ): { readonly attempt: Attempt; readonly devices: Pick<GatherResult, "leftOut"> } {
    const { selector } = this.#ports;
    const plan = {
      ...planOperation(operation, nowOf(this.#ports), this.#wallOffsetMs()),
      ...defined({ request: settings.entry?.asked.request }),
    };
    settings.signal?.throwIfAborted();
    // First, because its warning explains a selection that turns out to be empty.
    const devices = selector.leftOut(settings.select, plan.requiresCapabilities);
    const { select, recorded } = settings;
    const needs = plan.requiresCapabilities;
    // The routes may change until an agent's send, and with `catchUp` until the end of the window.
    const routed = recorded
      ? selector.route(selector.selected(select, needs), select, needs)
      : selector.split(select, needs);
    checkActsAhead(this.#ports, plan, routed);
    const { hasGate = true, mayRepeat, overdueMs } = recorded ?? {};
    const attempt: Attempt = {
      plan,
      settings,
      ...routed,
      kind,
      isWave: isWave && hasGate,
      ...(isWave && !hasGate && { wasWave: true }),
      ...(overdueMs !== undefined && { isOverdue: true, dueMs: overdueMs }),
      ...defined({ mayRepeat }),
    };
    return { attempt, devices };
  }

  /**
   * Resumes a journaled operation of the previous process in its remaining time. It can be listed, joined and cancelled at once,
   * and is sent when `prepared` has resolved with it; undefined there means that another node has resumed it.
   */
  resumePending(
    journaled: UnfinishedOperation,
    prepared: Promise<UnfinishedOperation | undefined>,
  ): Promise<OperationResult> {
    const { open, journal } = this.#ports;
    const { plan, messageId, kind, arrivalMs, agents, earlier } = journaled;
    const id = operationIdOf({ ...plan, messageId });
    const recovering = OperationEntry.resumed(id, { ...plan, kind }, "recovering");
    recovering.isStored = true;
    recovering.known = {
      arrivalMs,
      dueMs: dueMsOf(journaled),
      messageId,
      selected: agents.length + countEarlier(earlier),
      acted: earlier?.ready ?? 0,
    };
    return open.run(recovering, undefined, async (entry) => {
      const { signal } = entry.controller;
      const found = await Promise.race([prepared, once(signal, "abort").then(() => undefined)]);
      if (found === undefined || signal.aborted) journal?.forget(journaled.operation);
      signal.throwIfAborted();
      if (found === undefined)
        throw new MeshError("MESH_NOTHING_LEFT", `another node has resumed the operation ${id}`);
      const attempt = withEntry(attemptOf(found, nowOf(this.#ports), this.#wallOffsetMs()), entry);
      // Also without agents, because its result counts those that had finished.
      const ended = await this.#run(attempt);
      this.#warnIfIncomplete(ended.outcome);
      return this.#runRemainingPhases(attempt, attempt.next, found.operation, [ended]);
    });
  }

  #warnIfIncomplete({ operationId: operation, selected, transit, skipped }: GatherResult): void {
    if (transit + skipped === 0) return;
    const text =
      "a resumed operation has ended without some of its agents, which may not have acted";
    this.#ports.thread.ports.log.warn({ operation, selected, transit, skipped }, text);
  }

  /** Resumes an operation from a cut or another node, with T and all other times shifted by `shiftMs`. */
  async resumeOperation(
    carried: CutGather,
    shares: ReadonlyMap<number, SectorShare>,
    shiftMs: number,
  ): Promise<OperationResult> {
    nowOf(this.#ports);
    const { thread, capabilityBits, journal, open } = this.#ports;
    const read = readCarried(carried, shares, thread.codec, capabilityBits, shiftMs);
    const { plan } = read;
    const { operation, kind } = carried;
    const root = plan.root ?? operation;
    const entry = OperationEntry.resumed(
      operationIdOf(plan.facts),
      askedOf(read.attempt),
      "called",
    );
    const attempt = withEntry(read.attempt, entry);
    return open.run(entry, undefined, async () => {
      // If the journal has no space right now, the operation runs without surviving another crash.
      const isPromised = kind !== "broadcast" && changes(attempt.plan);
      const isKept = isPromised && journal?.open(journaledOf(attempt, root, plan)) === true;
      const gather = (flags: number): Promise<Ended> =>
        this.#gather(attempt, operation, { ...plan, flags: plan.flags | flags }, shares, []);
      const ended = await (isKept ? this.#journaled(journal, attempt, root, gather) : gather(0));
      const next = attempt.next && laterClasses(attempt.next, shiftMs);
      return this.#runRemainingPhases(attempt, next, root, [ended]);
    });
  }

  #run(attempt: Attempt): Promise<Ended> {
    const ended = this.#send(withoutAgentsBehind(attempt));
    return attempt.settings.entry?.track(ended) ?? ended;
  }

  async #send(asked: Attempt): Promise<Ended> {
    const { gathers, journal, later, thread } = this.#ports;
    const { signal } = asked.settings;
    signal?.throwIfAborted();
    for (const earlier of asked.settings.entry?.gathers ?? []) gathers.assertCoordinated(earlier);
    const isWidened = this.#planner.isRoutedAtSend(asked) && asked.turn?.refusal === undefined;
    const attempt = isWidened ? withShutAgents(asked, thread.view.topology) : asked;
    const operation = gathers.nextOperation();
    const shares = gathers.sharesOf(attempt.agents, attempt.ready);
    const nowMs = nowOf(this.#ports);
    // The reasons are read once: routes may change while the attempt waits for the journal.
    const leftOut = unroutable(thread.view, attempt.shut, attempt.settings.recorded?.isBehind);
    // A wave does not depend on the sectors whose agents are all excluded now.
    const sectors = attempt === asked ? shares.size : gathers.sharesOf(asked.agents).size;
    const plan = this.#planner.plan(asked, operation, nowMs, sectors, leftOut);
    const { refusal, begun } = attempt.turn ?? {};
    if (refusal !== undefined || isInVain(plan.arrivalMs, plan.deadlineMs, nowMs))
      for (const share of shares.values()) share.skipAll(vainReason(refusal));
    const gather = (flags: number): Promise<Ended> => {
      begun?.();
      const flagged = { ...plan, flags: plan.flags | flags };
      return this.#gather(attempt, operation, flagged, shares, leftOut, asked.shut);
    };
    // A restart would take the record of a call after its T for an overdue operation. A resumed one has a record to close.
    const isPast = plan.arrivalMs !== 0 && plan.arrivalMs <= nowMs;
    const isRefused = isPast && attempt.earlier === undefined;
    if (journal === undefined || isRefused) return gather(0);
    if (!changes(attempt.plan)) return journal.afterShownChanges(() => gather(0));
    const root = plan.root ?? operation;
    while (!journal.open(journaledOf(attempt, root, plan))) {
      await pauseOn(later, RETRY_MS);
      nowOf(this.#ports);
      // A resumed operation has a record already.
      if (signal?.aborted) journal.forget(root);
      signal?.throwIfAborted();
    }
    return this.#journaled(journal, attempt, root, gather);
  }

  /** Gathers an attempt whose record is open under the number `root`, and closes that unless the mesh stops. */
  async #journaled(
    journal: OperationJournal,
    { next }: Attempt,
    root: number,
    gather: (flags: number) => Promise<Ended>,
  ): Promise<Ended> {
    let ended: Ended;
    try {
      ended = await gather(OperationFlag.JOURNALED);
    } catch (error) {
      if (error instanceof MeshStoppedError) throw new MeshStoppedError(STOPPED_BUT_STORED);
      journal.forget(root);
      throw error;
    }
    const { transit, skipped } = ended.outcome;
    // A phase that others follow is closed when the next one is journaled.
    const closed =
      next === undefined ? journal.close(root, transit + skipped === 0) : journal.flushed();
    // A cut-off node's journal waits for its copy. The result counts only what the copy has, and the window is over.
    const isCutOff = [...ended.gather.shares.values()].some(({ fault }) => fault === "lease");
    if (isCutOff && ended.end === "timeout")
      closed.catch(
        logFailure(this.#ports.thread.ports.log, "warn", "could not close an operation"),
      );
    else await closed;
    return ended;
  }

  #gather(
    attempt: Attempt,
    operation: number,
    gatherPlan: GatherPlan,
    shares: ReadonlyMap<number, SectorShare>,
    leftOut: readonly Skip[],
    shutAtStart: Iterable<number> = [],
  ): Promise<Ended> {
    const { gathers, thread, later } = this.#ports;
    const { settings } = attempt;
    const startedMs = gatherPlan.createdMs;
    const { view } = thread;
    return new Promise<Ended>((resolve, reject) => {
      let quorumMs: number | undefined;
      let fault: { readonly error: unknown } | undefined;
      let cancelTier: (() => void) | undefined;
      const abort = (): void => {
        // A cancellation by id has withdrawn it.
        if (gather.cancelled !== undefined) return;
        gather.cancelled = settings.signal?.reason;
        // Only calls of named agents are aborted. Other messages that wait in a mailbox still run.
        if (settings.call === undefined) gathers.end(gather, "aborted");
        else gathers.abort(gather);
      };
      const look = (): void => {
        quorumMs ??= this.#quorumSince(gather, settings, startedMs);
        try {
          settings.entry?.report(gather);
          settings.onProgress?.(progressOf(gather));
        } catch (error) {
          // Agents are already working, so continue; the caller gets the error at the end.
          fault ??= { error };
        }
      };
      const onEnd = (ended: Gather, end: GatherEnd): void => {
        cancelTier?.();
        settings.signal?.removeEventListener("abort", abort);
        const stopped = end === "mesh-stopped" ? new MeshStoppedError() : undefined;
        const failure = end === "aborted" ? ended.cancelled : stopped;
        if (failure !== undefined) {
          reject(failure);
          return;
        }
        // Their sector may be the reason why they are excluded, and then cannot say so.
        const stillShut = [...shutAtStart].filter((agent) => !view.routes.isRoutable(agent));
        ended.skipUnreported(stillShut, view.topology.agentsPerSector);
        look();
        const isNobody = end !== "gate-failed" && ended.addressed === 0;
        if (end !== "gate-failed" && !isNobody) this.#onGatherEnded(attempt, ended);
        const endedMs = thread.ports.clock.nowMs();
        const sectors = gathers.gateOf(ended);
        const resume: Ended["resume"] = (options, isLater) =>
          this.#resume(attempt, ended, options, isLater);
        const skips = skippedBySectors(view, ended, routeBitsOf(thread, ended.plan.facts));
        const allSkips = [...leftOut, ...skips];
        this.#logStreaks(ended, allSkips);
        settings.onGathered?.(ended, allSkips);
        if (settings.entry) this.#ports.open.observer?.onGathered(settings.entry, allSkips);
        const facts: OutcomeFacts = {
          topology: view.topology,
          names: view.names,
          classOf: view.registry.class,
          isPerson: (agent) => isPerson(view.registry, agent),
          windowMs: settings.windowMs,
          thresholds: settings.thresholds,
          leftOut,
          skips,
          skippedBy: skippedByOf(ended, skips),
          wallOffsetMs: ended.plan.dated?.wallOffsetMs ?? this.#wallOffsetMs(),
          elapsedMs: endedMs - startedMs,
          quorumMs,
          resume: async (options) => conclude([await resume(options, false)])[0].outcome,
        };
        const outcome = this.#outcomeOf(attempt, ended, facts);
        const nobody =
          isNobody && !settings.entry?.catchesUp
            ? this.#noRecipientsError(attempt, ended, facts.skippedBy)
            : undefined;
        const score: Ended["score"] = (attempts, others) =>
          this.#ports.score(attempt.kind, attempts, others);
        const unreachable = (): Skip[] => unroutable(view, unfinishedAgents(attempt, ended));
        const report = { gather: ended, end, endedMs, sectors, facts, outcome, nobody, fault };
        resolve({ ...report, resume, unreachable, score });
      };
      const about = aboutOf(attempt, gatherPlan);
      const gather = gathers.scatter(operation, gatherPlan, shares, {
        about,
        onReport: look,
        onEnd,
      });
      gather.request = { kind: attempt.kind, shut: attempt.shut };
      settings.entry?.add(gather);
      if (settings.entry) this.#ports.open.observer?.onSent(settings.entry, gather);
      settings.onScatter?.(
        (agent) => gather.isPending(agent, view.topology.agentsPerSector),
        gather,
      );
      settings.signal?.addEventListener("abort", abort, { once: true });
      // An event loop timer is enough here, rather than the wheel: the timeout concerns only this thread.
      const fail = (): unknown => gathers.failGate(gather);
      if (attempt.isWave)
        cancelTier = limitSectorTier(thread.plan, later, fail, this.#tierMs(attempt, gatherPlan));
    });
  }

  #tierMs({ agents }: Attempt, { deadlineMs }: GatherPlan): number {
    const { thread, gathers } = this.#ports;
    const { plan, view } = thread;
    const workMs = workerTimeMs(plan, view, agents);
    const leftMs = deadlineMs - thread.refreshClock();
    return sectorTierMs(slowdownOf(plan, view), workMs, leftMs, gathers.roundTripMs);
  }

  /** The result of an attempt, with the cause of a quorum that it has missed for lack of time. */
  #outcomeOf(attempt: Attempt, gather: Gather, facts: OutcomeFacts): GatherResult {
    const { thread, wasFrozenSince } = this.#ports;
    const outcome = gatherOutcome([gather], facts);
    const forecastMs = (): number => this.#planner.neededMs(attempt);
    const { quorumOf } = attempt.settings.thresholds;
    const wasFrozen = wasFrozenSince(gather.plan.arrivalMs || gather.plan.createdMs);
    const { agents } = attempt;
    if (outcome.quorum.achieved) learnFromSuccess(thread, gather, agents);
    const judged = { gather, agents, quorumOf, wasFrozen };
    const quorum = withShortfall(outcome, judged, thread, forecastMs);
    // The reasons of the skips are known only now, and may take away a quorum that seemed to be there.
    return Object.assign(outcome, { quorum }, quorum.achieved ? {} : { quorumMs: undefined });
  }

  #onGatherEnded({ settings }: Attempt, gather: Gather): void {
    this.#ports.ended(gather);
    if (!settings.oneTruth || gather.values === undefined) return;
    const answers = Array.from(
      gather.values,
      ([agent, value]) => [agent, writeMeaning(value)] as const,
    );
    const liars = contradicting(answers);
    if (liars.length > 0) this.#ports.contradicted(liars);
  }

  /** If the quorum is READY: the time from the start until now, or until T if that is later. */
  #quorumSince(gather: Gather, settings: GatherSettings, startedMs: number): number | undefined {
    const { ready, conflict } = gather.counts;
    const { addressed, plan } = gather;
    const nowMs = this.#ports.thread.nowMs;
    const { requiredReadyRate, maxConflictRate, quorumOf } = settings.thresholds;
    const base = quorumOf === "selected" ? gather.selected + gather.leftOut : addressed;
    const lastsUntilT = (plan.flags & OperationFlag.HOLD) !== 0;
    if ((nowMs < plan.arrivalMs && !lastsUntilT) || addressed === 0) return undefined;
    if (ready < requiredReadyRate * base || conflict > maxConflictRate * addressed)
      return undefined;
    return Math.max(nowMs, plan.arrivalMs) - startedMs;
  }

  /** The error for an attempt that was sent to no agent. */
  #noRecipientsError(attempt: Attempt, { plan }: Gather, skippedBy: SkipCounts): MeshError {
    const { refusal } = attempt.turn ?? {};
    if (refusal !== undefined) return refusal;
    const isTooLate = (skippedBy.insufficient_lead_time ?? skippedBy.expired) !== undefined;
    if (isTooLate || (plan.arrivalMs > 0 && skippedBy.unavailable !== undefined))
      return noAgentInTime(attempt, plan, this.#planner.neededMs(attempt));
    const why = `every agent was skipped: ${describeSkips(skippedBy)}`;
    return attempt.root === undefined
      ? Object.assign(new MeshError("MESH_NOBODY", `select: ${why}`), { skippedBy })
      : new MeshError("MESH_NOTHING_LEFT", `resume: ${why}`);
  }

  /** Retries the agents that were neither READY nor in CONFLICT, under the id of the first attempt. */
  async #resume(
    attempt: Attempt,
    gather: Gather,
    options: ResumeOptions = {},
    isLater = false,
  ): Promise<Ended> {
    const { spans, selector, admit, thread, reached } = this.#ports;
    if (attempt.settings.entry?.catchesUp) throw new MeshError("MESH_UNSUPPORTED", CATCHES_UP);
    const workMs = (agents: Int32Array): number => workerTimeMs(thread.plan, thread.view, agents);
    const rest = (): Attempt => {
      if (changes(attempt.plan)) this.#ports.gathers.assertCoordinated(gather);
      const nowMs = nowOf(this.#ports);
      const nextActMs = reached.nextActsAfter(gather.dueMs);
      const isOvertaken = (agent: number): boolean =>
        changes(attempt.plan) &&
        (reached.isAfter(agent, gather.dueMs) || nextActMs(agent) <= nowMs + SOON_MS);
      const wallOffsetMs = this.#wallOffsetMs();
      return attemptAfter(attempt, gather, options, {
        selector,
        nowMs,
        wallOffsetMs,
        workMs,
        isOvertaken,
      });
    };
    const entry = new OperationEntry(operationIdOf(gather.plan.facts), askedOf(attempt));
    const again = (): Promise<Ended> =>
      this.#run(withEntry(isLater ? afterOthers(rest()) : rest(), entry));
    const request: OperationRequest = {
      operation: "resume",
      agents: () => rest().agents.length,
      priority: attempt.plan.priority,
      scatters: true,
      signal: entry.controller.signal,
      timeoutMs: options.timeoutMs,
    };
    options.signal?.throwIfAborted();
    let ended: Ended | undefined;
    await this.#ports.open.run(entry, options.signal, async () => {
      ended = await spans.run({ name: "mesh resume" }, () => admit(request, spans.bound(again)));
      return resultOf(attempt, [ended], []);
    });
    return ended as Ended;
  }
}

function askedOf({ plan, kind }: Attempt): Asked {
  return { ...plan, kind: kind === "cascade" ? kind : "scatter-gather" };
}

function withEntry(attempt: Attempt, entry: OperationEntry): Attempt {
  return { ...attempt, settings: { ...attempt.settings, entry, signal: entry.controller.signal } };
}

/** The result for the calls that join a resumed or retried operation. */
function resultOf(
  { kind, plan, isWave, wasWave }: Attempt,
  ended: readonly Ended[],
  phases: readonly CascadePhase[],
): OperationResult {
  if (kind !== "cascade") return ended[0].outcome;
  const strategy = plan.request?.strategy ?? (isWave || wasWave ? "wave" : "parallel");
  return cascadeOutcome(strategy, ended, phases);
}

/** What another process needs besides the plan to finish an operation. */
function aboutOf({ kind, next, settings }: Attempt, { leftOut }: GatherPlan): GatherAbout {
  const { windowMs, thresholds } = settings;
  return { kind, windowMs, thresholds, ...defined({ next, leftOut }) };
}

function skippedByOf({ plan }: Gather, bySectors: readonly Skip[]): SkipCounts {
  // The journal does not have the reasons.
  const earlier = plan.earlier?.skipped ? { unavailable: plan.earlier.skipped } : undefined;
  return addSkipCounts([plan.leftOut, earlier, countSkips(bySectors)]);
}

/** Why an attempt is sent to no sector: it has expired, or the operating mode refused it. */
function vainReason(refusal: MeshError | undefined): "expired" | "refused" {
  return refusal === undefined || refusal.code === "MESH_NOBODY_IN_TIME" ? "expired" : "refused";
}
