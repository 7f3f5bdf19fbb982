import { operationIdOf } from "../../actors/sending/shared-payloads.ts";
import { slowdownOf, workerTimeMs } from "../../actors/thread/worker-time.ts";
import { MeshError, MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { ResumeOptions } from "../../base/api/mesh/operation-api.ts";
import { isVacantPlace } from "../../base/coordination/registry/place-departures.ts";
import { isPerson } from "../../base/coordination/registry/timing-class.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { logFailure } from "../../base/platform/log-failure.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import { routeBitsOf } from "../sector/send-routes.ts";
import { aboutOf, askedOf, resultOf, skippedByOf, withEntry } from "./attempt-facts.ts";
import type { AttemptJudge } from "./attempt-judge.ts";
import type { AttemptPlanner } from "./attempt-planner.ts";
import { conclude, type Ended } from "./ended.ts";
import type { Gather, GatherEnd, GatherPlan, SectorShare } from "./gather.ts";
import { type OutcomeFacts, progressOf } from "./gather-outcome.ts";
import {
  type Attempt,
  attemptAfter,
  journaledOf,
  type OperationRequest,
  unfinishedAgents,
  withoutAgentsBehind,
  withShutAgents,
} from "./operation-attempt.ts";
import { OperationEntry } from "./operation-entry.ts";
import { type OperationJournal, RETRY_MS } from "./operation-journal.ts";
import { changes, isInVain } from "./operation-plan.ts";
import { nowOf, STOPPED_BUT_STORED } from "./operation-ports.ts";
import type { OrchestratorPorts } from "./orchestrator-ports.ts";
import { afterOthers } from "./priority-cascade.ts";
import { limitSectorTier, sectorTierMs } from "./sector-tier.ts";
import { type Skip, skippedBySectors, unroutable } from "./skips.ts";

const CATCHES_UP =
  "resume: with catchUp, the skipped agents act when they are available, and a resume would repeat that";
/** A retry leaves out an agent at which a later operation acts within this time, ms. */
const SOON_MS = 100;

/** The collaborators of {@link AttemptRunner}. */
export interface AttemptRunnerParts {
  readonly ports: OrchestratorPorts;
  readonly planner: AttemptPlanner;
  readonly logStreaks: (gather: Gather, skips: readonly Skip[]) => void;
  readonly judge: AttemptJudge;
}

/** Runs one attempt of an operation: plans it, journals it, scatters it, and offers the retry of its stragglers. */
export class AttemptRunner {
  readonly #ports: OrchestratorPorts;
  readonly #planner: AttemptPlanner;
  readonly #logStreaks: (gather: Gather, skips: readonly Skip[]) => void;
  readonly #judge: AttemptJudge;
  /** Sends an attempt, and resolves when it has ended. */
  readonly run = (attempt: Attempt): Promise<Ended> => {
    const ended = this.#send(withoutAgentsBehind(attempt));
    this.#ports.gathers.addressed.during([attempt.agents, attempt.shut], ended);
    return attempt.settings.entry?.track(ended) ?? ended;
  };

  constructor(parts: AttemptRunnerParts) {
    this.#ports = parts.ports;
    this.#planner = parts.planner;
    this.#logStreaks = parts.logStreaks;
    this.#judge = parts.judge;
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
      return this.gather(attempt, operation, flagged, shares, leftOut, asked.shut);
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
    return this.journaled(journal, attempt, root, gather);
  }

  /** Gathers an attempt whose record is open under the number `root`, and closes that unless the mesh stops. */
  async journaled(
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

  /** Scatters a planned attempt, and resolves with what it has gathered. */
  gather(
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
        quorumMs ??= this.#judge.quorumSince(gather, settings, startedMs);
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
        if (end !== "gate-failed" && !isNobody) this.#judge.onGatherEnded(attempt, ended);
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
          addressOf: (row) =>
            thread.departures.addressAtCount(row, attempt.departures ?? ended.departures),
          classOf: view.registry.class,
          isPerson: (agent) => isPerson(view.registry, agent),
          windowMs: settings.windowMs,
          thresholds: settings.thresholds,
          leftOut,
          skips,
          skippedBy: skippedByOf(ended, skips),
          wallOffsetMs:
            ended.plan.dated?.wallOffsetMs ?? wallOffsetMs(this.#ports.thread.ports.clock),
          elapsedMs: endedMs - startedMs,
          quorumMs,
          resume: async (options) => conclude([await resume(options, false)])[0].outcome,
        };
        const outcome = this.#judge.outcomeOf(attempt, ended, facts);
        const nobody =
          isNobody && !settings.entry?.catchesUp
            ? this.#judge.noRecipientsError(attempt, ended, facts.skippedBy)
            : undefined;
        const score: Ended["score"] = (attempts, others) =>
          this.#ports.score(attempt.kind, attempts, others);
        const unreachable = (): Skip[] => unroutable(view, unfinishedAgents(attempt, ended));
        const report = { gather: ended, end, endedMs, sectors, facts, outcome, nobody, fault };
        const isCatchUp = settings.entry?.phase === "catching-up";
        resolve({ ...(isCatchUp && { isCatchUp }), ...report, resume, unreachable, score });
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
      return attemptAfter(attempt, gather, options, {
        selector,
        nowMs,
        wallOffsetMs: wallOffsetMs(thread.ports.clock),
        workMs,
        isOvertaken,
        hasLeft: (agent) =>
          isVacantPlace(thread.view, agent) ||
          thread.departures.hasLeftSince(agent, attempt.departures ?? 0),
      });
    };
    const entry = new OperationEntry(operationIdOf(gather.plan.facts), askedOf(attempt));
    const again = (): Promise<Ended> =>
      this.run(withEntry(isLater ? afterOthers(rest()) : rest(), entry));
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

/** Why an attempt is sent to no sector: it has expired, or the operating mode refused it. */
function vainReason(refusal: MeshError | undefined): "expired" | "refused" {
  return refusal === undefined || refusal.code === "MESH_NOBODY_IN_TIME" ? "expired" : "refused";
}
