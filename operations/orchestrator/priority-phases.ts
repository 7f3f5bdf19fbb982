import { MeshError, MeshStoppedError } from "../../base/api/actor/errors.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import type { Ended } from "./ended.ts";
import type { Attempt, OperationRequest } from "./operation-attempt.ts";
import type { OperationJournal } from "./operation-journal.ts";
import { changes } from "./operation-plan.ts";
import type { OperationPorts } from "./operation-ports.ts";
import { cascadeByClass, type PhasesRun, type Run } from "./priority-cascade.ts";
import type { ScatterGather } from "./scatter-gather.ts";
import type { Routed } from "./selection.ts";

/** How often a waiting phase checks whether the mesh has thawed, ms. */
const LOOK_MS = 5;

/** Dependencies of {@link runPhases}. */
export interface TurnPorts extends OperationPorts {
  readonly gathers: ScatterGather;
  /** Begins the work when the operating mode allows it. */
  readonly admit: <T>(request: OperationRequest, work: () => Promise<T>) => Promise<T>;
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
 *
 * `mode` is the operating mode that admitted the cascade. A cascade that is `resumed` continues at the phase `from`,
 * after the attempts `ended`; `last` is the number of its latest phase's first attempt.
 */
export async function runPhases(
  { thread, gathers, selector, later, admit, isPaused, journal }: TurnPorts,
  run: Run,
  whole: Attempt,
  mode: number,
  resumed?: { readonly from: number; readonly last: number; readonly ended: readonly Ended[] },
): Promise<PhasesRun> {
  const { plan, settings } = whole;
  const { signal } = settings;
  const { expiresMs = Number.POSITIVE_INFINITY } = whole.turn ?? {};
  const { routes, registry } = thread.view;
  let checkedMode = mode;
  /** Why that mode allows no phase to begin. */
  let modeRefusal: MeshError | undefined;
  let last = resumed?.last;

  async function runPhase(attempt: Attempt): Promise<Ended> {
    while (isPaused() || routes.mode !== checkedMode) {
      signal?.throwIfAborted();
      await (isPaused() ? pauseOn(later, LOOK_MS) : readmit());
    }
    // A breaker may have opened or closed since the cascade began.
    const all = new Int32Array(attempt.agents.length + attempt.shut.length);
    all.set(attempt.agents);
    all.set(attempt.shut, attempt.agents.length);
    const { agents, shut } = selector.route(all, settings.select, plan.requiresCapabilities);
    const refusal = modeRefusal ?? unsendableError({ agents, shut });
    const turn = { expiresMs, begun: forgetLast, ...(refusal !== undefined && { refusal }) };
    const ended = await run({ ...attempt, agents, shut, turn });
    last = ended.gather.plan.root ?? ended.gather.operation;
    return ended;
  }

  /** Requests admission again after a mode change. The new mode may delay the phase or require approval. */
  async function readmit(): Promise<void> {
    const timeoutMs = settings.isTimeoutChosen ? settings.timeoutMs : undefined;
    const request = {
      agents: () => whole.agents.length,
      priority: plan.priority,
      signal,
      timeoutMs,
    };
    try {
      modeRefusal = undefined;
      await admit({ ...request, operation: "cascade", scatters: false }, async () => {
        checkedMode = routes.mode;
      });
    } catch (error) {
      signal?.throwIfAborted();
      if (!(error instanceof MeshError) || error instanceof MeshStoppedError) throw error;
      checkedMode = routes.mode;
      modeRefusal = error;
    }
  }

  /** The error if sending is pointless: no agent is routable, or the cascade has expired. */
  function unsendableError({ agents, shut }: Routed): MeshError | undefined {
    if (agents.length === 0)
      return new MeshError("MESH_NOBODY", `traffic is blocked to all ${shut.length} agents`);
    if (thread.ports.clock.nowMs() < expiresMs) return undefined;
    return new MeshError("MESH_NOBODY_IN_TIME", "ttlMs: it expired before their turn");
  }

  /** Removes the latest phase from the journal and from cuts, once it is replaced or the cascade is over. */
  function forgetLast(): void {
    if (last === undefined) return;
    if (changes(plan)) journal?.forget(last);
    gathers.leave(last);
    last = undefined;
  }

  try {
    const phases = cascadeByClass(whole, registry, runPhase, resumed?.from, resumed?.ended);
    return await gathers.addressed.during([whole.agents, whole.shut], phases);
  } catch (error) {
    // If the mesh has stopped, the rest resumes at its next start.
    if (error instanceof MeshStoppedError) last = undefined;
    throw error;
  } finally {
    forgetLast();
  }
}
