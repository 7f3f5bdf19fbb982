import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { BroadcastOptions, BroadcastResult } from "../../base/api/mesh/broadcast-api.ts";
import type { AgentSelection } from "../../base/api/mesh/operation-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { aboutOf, skippedByOf } from "./attempt-facts.ts";
import type { AttemptPlanner } from "./attempt-planner.ts";
import type { Gather, GatherEnd } from "./gather.ts";
import { refusalsOf } from "./gather-outcome.ts";
import type { Attempt } from "./operation-attempt.ts";
import { defaultQuorum, planGather, planOperation } from "./operation-plan.ts";
import { nowOf } from "./operation-ports.ts";
import type { OrchestratorPorts } from "./orchestrator-ports.ts";
import { type OnCounting, withProgressReports } from "./progress-reports.ts";
import { skippedBySectors, unroutable } from "./skips.ts";

/** The collaborators of {@link Broadcaster}. */
export interface BroadcasterParts {
  readonly ports: OrchestratorPorts;
  readonly planner: AttemptPlanner;
}

/** Runs broadcasts, which have no T, quorum or journal entry. */
export class Broadcaster {
  readonly #ports: OrchestratorPorts;
  readonly #planner: AttemptPlanner;

  constructor(parts: BroadcasterParts) {
    this.#ports = parts.ports;
    this.#planner = parts.planner;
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
        const refusals = refusalsOf([ended], {
          topology: thread.view.topology,
          names: thread.view.names,
          addressOf: (row) => thread.departures.addressAtCount(row, ended.departures),
        });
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
        const { ready, conflict } = gathers.unreported.countsSoFar(gather);
        const failed = conflict + gather.refusals.size;
        return { selected: gather.selected + gather.leftOut, ready, failed };
      });
      options.signal?.addEventListener("abort", abort, { once: true });
    });
  }
}
