import type {
  CascadeOptions,
  CascadeResult,
  Forecast,
  ForecastOptions,
  GatherResult,
  Operation,
} from "../../base/api/mesh/operation-api.ts";
import type { OperationKind } from "../../base/coordination/kpis/operation-record.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { checkActsAhead } from "./acts-ahead.ts";
import { AttemptJudge } from "./attempt-judge.ts";
import { AttemptPlanner } from "./attempt-planner.ts";
import { AttemptRunner } from "./attempt-runner.ts";
import { Broadcaster } from "./broadcaster.ts";
import { cascadeOutcome } from "./cascade-outcome.ts";
import { conclude } from "./ended.ts";
import { questionOf } from "./forecasts.ts";
import type { Attempt } from "./operation-attempt.ts";
import {
  checkStrategy,
  defaultQuorum,
  type GatherSettings,
  planGather,
  planOperation,
  type ScatterOptions,
} from "./operation-plan.ts";
import { nowOf } from "./operation-ports.ts";
import { OperationResumer } from "./operation-resumer.ts";
import type { OrchestratorPorts } from "./orchestrator-ports.ts";
import { askPeople, peopleOf } from "./priority-cascade.ts";
import { runPhases } from "./priority-phases.ts";
import { skipStreakLog } from "./skip-streaks.ts";

/** Runs multi-agent operations: selects the agents, orders the phases and decides the quorum. */
export class Orchestrator {
  readonly #ports: OrchestratorPorts;
  readonly #runner: AttemptRunner;
  readonly broadcaster: Broadcaster;
  readonly resumer: OperationResumer;

  constructor(ports: OrchestratorPorts) {
    const planner = new AttemptPlanner(ports);
    const judge = new AttemptJudge({ ports, planner });
    const runner = new AttemptRunner({
      ports,
      planner,
      judge,
      logStreaks: skipStreakLog(ports.thread),
    });
    this.#ports = ports;
    this.#runner = runner;
    this.broadcaster = new Broadcaster({ ports, planner });
    this.resumer = new OperationResumer({ ports, runner });
  }

  async forecast(
    operation: Operation,
    options: ScatterOptions & Pick<ForecastOptions, "limit"> = {},
  ): Promise<Forecast> {
    const listed = this.#ports.selector.refresh(options.select);
    if (listed !== undefined) await listed;
    const nowMs = nowOf(this.#ports);
    const offsetMs = wallOffsetMs(this.#ports.thread.ports.clock);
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

  /** `usualMs` is the default timeout of an operation without a T. */
  async scatterGather(
    operation: Operation,
    options: ScatterOptions = {},
    usualMs?: number,
  ): Promise<GatherResult> {
    const settings = planGather(options, defaultQuorum(), usualMs);
    const { attempt, devices } = this.#attempt(operation, settings, "scatter-gather", false);
    return Object.assign(conclude([await this.#runner.run(attempt)])[0].outcome, devices);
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
        : cascadeOutcome(strategy, conclude([await this.#runner.run(attempt)]), []);
    return Object.assign(result, devices);
  }

  async #cascadeByPriority(asked: Attempt, peopleMs: number | undefined): Promise<CascadeResult> {
    const { registry, routes, topology } = this.#ports.thread.view;
    const members = defined({ lastMember: topology.tree?.members?.lastRef });
    const whole = {
      ...asked,
      ...members,
      turn: { expiresMs: nowOf(this.#ports) + asked.plan.ttlMs },
    };
    const people = askPeople(whole, peopleMs, registry, this.#runner.run);
    const { ended, phases } = await runPhases(this.#ports, this.#runner.run, whole, routes.mode);
    const unphased = peopleOf(whole, registry);
    // People who are asked separately are counted with their own operation.
    conclude(ended, people !== undefined, people === undefined ? unphased.length : 0);
    return cascadeOutcome("priority-first", ended, phases, people, unphased);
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
      ...planOperation(operation, nowOf(this.#ports), wallOffsetMs(this.#ports.thread.ports.clock)),
      ...defined({ at: settings.recorded?.at, request: settings.entry?.asked.request }),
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
    const { hasGate = true, mayRepeat, overdueMs, unloaded = 0 } = recorded ?? {};
    const attempt: Attempt = {
      plan,
      settings,
      ...routed,
      departures: this.#ports.thread.departures.count,
      kind,
      isWave: isWave && hasGate,
      ...(isWave && !hasGate && { wasWave: true }),
      ...(overdueMs !== undefined && { isOverdue: true, dueMs: overdueMs }),
      ...(unloaded > 0 && { earlier: { ready: 0, conflict: 0, failed: unloaded } }),
      ...defined({ mayRepeat }),
    };
    return { attempt, devices };
  }
}
