import { MeshError, MeshStoppedError } from "../../../api/actor/errors.ts";
import { pauseOn } from "../../../platform/promises.ts";
import type { Scheduler } from "../../../platform/scheduler.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { Ended } from "./ended.ts";
import type { Attempt, AttemptRequest } from "./operation-attempt.ts";
import type { OperationJournal } from "./operation-journal.ts";
import { changes } from "./operation-plan.ts";
import type { ScatterGather } from "./scatter-gather.ts";
import { pickAgents, type Selector } from "./selection.ts";

/** How often a waiting phase checks whether the mesh has thawed, ms. */
const LOOK_MS = 5;

/** Runs the phase of one class. */
export type Run = (attempt: Attempt) => Promise<Ended>;

/** Dependencies of {@link PriorityPhases}. */
export interface TurnPorts {
  readonly thread: ThreadContext;
  readonly gathers: ScatterGather;
  readonly selector: Selector;
  readonly later: Scheduler;
  /** Begins the work when the operating mode allows it. */
  readonly admit: <T>(request: AttemptRequest, work: () => Promise<T>) => Promise<T>;
  /** True while the whole mesh is paused, by a live cut or a freeze, and will resume. */
  readonly isPaused: () => boolean;
  /** Persists operations with side effects; undefined without a data directory. */
  readonly journal: OperationJournal | undefined;
}

/**
 * Runs the phases of a priority-first cascade, one class each. Conditions can change between phases, so each uses the
 * routes, operating mode and remaining time at its own start. Agents that are excluded by then are skipped.
 *
 * A finished phase stays in the journal, and in cuts, until the next one replaces it. So the remaining phases are
 * resumed even if the process ends between two of them.
 */
export class PriorityPhases {
  readonly #ports: TurnPorts;
  readonly #run: Run;
  readonly #fullAttempt: Attempt;
  /** Number of the mode that was last checked; `#refusal` is why that mode allows no phase to begin. */
  #mode: number;
  #refusal: MeshError | undefined;
  /** The latest phase, by the number of its first attempt. */
  #last: number | undefined;

  /** `mode` is the mode that admitted the cascade. `last` is the latest phase of a cascade that is being resumed. */
  constructor(ports: TurnPorts, run: Run, whole: Attempt, mode: number, last?: number) {
    this.#ports = ports;
    this.#run = run;
    this.#fullAttempt = whole;
    this.#mode = mode;
    this.#last = last;
  }

  /** Runs the phases, each through `take`. If the mesh stops meanwhile, the rest resumes at its next start. */
  async all<T>(go: (take: Run) => Promise<T>): Promise<T> {
    let isCutOff = false;
    try {
      return await go((attempt) => this.#take(attempt));
    } catch (error) {
      isCutOff = error instanceof MeshStoppedError;
      throw error;
    } finally {
      if (!isCutOff) this.#leave();
    }
  }

  async #take(attempt: Attempt): Promise<Ended> {
    const { thread, isPaused, later } = this.#ports;
    const { routes } = thread.view;
    while (isPaused() || routes.mode !== this.#mode) {
      attempt.settings.signal?.throwIfAborted();
      if (isPaused()) await pauseOn(later, LOOK_MS);
      else await this.#ask();
    }
    const { expiresMs = Number.POSITIVE_INFINITY } = attempt.turn ?? {};
    const targets = this.#routed(attempt);
    const refusal = this.#refusal ?? this.#unsendableError(targets, expiresMs);
    const begun = (): void => this.#leave();
    const turn = { expiresMs, begun, ...(refusal !== undefined && { refusal }) };
    const ended = await this.#run({ ...attempt, ...targets, turn });
    this.#last = ended.gather.plan.root ?? ended.gather.operation;
    return ended;
  }

  /** Requests admission again after a mode change. The new mode may delay the phase or require approval. */
  async #ask(): Promise<void> {
    const { thread, admit } = this.#ports;
    const { agents, plan, settings } = this.#fullAttempt;
    const { routes } = thread.view;
    const { signal } = settings;
    const request = { agents: () => agents.length, priority: plan.priority, signal };
    try {
      this.#refusal = undefined;
      await admit({ ...request, operation: "cascade", scatters: false }, async () => {
        this.#mode = routes.mode;
      });
    } catch (error) {
      signal?.throwIfAborted();
      if (!(error instanceof MeshError) || error instanceof MeshStoppedError) throw error;
      this.#mode = routes.mode;
      this.#refusal = error;
    }
  }

  /** Splits the agents by the current routes: a breaker may have opened or closed since the cascade began. */
  #routed({ agents, shut, plan, settings }: Attempt): Pick<Attempt, "agents" | "shut"> {
    const { selector, thread } = this.#ports;
    if (thread.view.routes.isClear) return { agents, shut };
    const all = new Int32Array(agents.length + shut.length);
    all.set(agents);
    all.set(shut, agents.length);
    const bits = selector.bitsFor(settings.select, plan.requiresCapabilities);
    return {
      agents: pickAgents(all, (agent) => selector.isRoutable(agent, bits)),
      shut: pickAgents(all, (agent) => !selector.isRoutable(agent, bits)),
    };
  }

  /** The error if sending is pointless: no agent is routable, or the cascade has expired. */
  #unsendableError(
    { agents, shut }: Pick<Attempt, "agents" | "shut">,
    expiresMs: number,
  ): MeshError | undefined {
    if (agents.length === 0)
      return new MeshError("MESH_NOBODY", `traffic is blocked to all ${shut.length} agents`);
    if (this.#ports.thread.ports.clock.nowMs() < expiresMs) return undefined;
    return new MeshError("MESH_NOBODY_IN_TIME", "ttlMs: it expired before their turn");
  }

  /** Removes the latest phase from the journal and from cuts, once it is replaced or the cascade is over. */
  #leave(): void {
    if (this.#last === undefined) return;
    const { gathers, journal } = this.#ports;
    if (changes(this.#fullAttempt.plan)) journal?.forget(this.#last);
    gathers.leave(this.#last);
    this.#last = undefined;
  }
}
