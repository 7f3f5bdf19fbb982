import { MeshError } from "../../base/api/actor/errors.ts";
import type { CutClasses } from "../../base/api/mesh/cut.ts";
import type { CascadePhase, GatherResult } from "../../base/api/mesh/operation-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import type { Registry } from "../../base/coordination/registry/registry.ts";
import { isPerson } from "../../base/coordination/registry/timing-class.ts";
import {
  type ImpedanceClass,
  impedanceClassIndex,
} from "../../base/coordination/topology/impedance-class.ts";
import { conclude, type Ended } from "./ended.ts";
import { sumEarlier } from "./gather.ts";
import type { Attempt } from "./operation-attempt.ts";
import { isList, pickAgents, type Selector } from "./selection.ts";
import type { Skip } from "./skips.ts";

/** Runs the phase of one class. */
export type Run = (attempt: Attempt) => Promise<Ended>;

/** The phases of a cascade that have run, and their attempts. */
export interface PhasesRun {
  readonly ended: readonly Ended[];
  readonly phases: readonly CascadePhase[];
}

/** The phases in order, each with its class and default quorum. */
const PHASES: readonly (readonly [ImpedanceClass, number])[] = [
  ["CLASS_D_GPU", 0.99],
  ["CLASS_C_PERSISTENT", 0.98],
  ["CLASS_B_SERVERLESS", 0.95],
  ["CLASS_A_EDGE", 0.9],
  ["CLASS_E_LOCAL", 0.85],
  // Software agents that have this label from the default class mix. People have no phase.
  ["CLASS_F_HUMAN", 0.85],
];

/**
 * Adapts an attempt that follows a phase which used T. It gets its own T: the earliest possible, but not before the
 * original, even if the earlier phase ended sooner.
 */
export function afterOthers(attempt: Attempt): Attempt {
  const { plan } = attempt;
  if (plan.at.kind !== "time") return attempt;
  return { ...attempt, plan: { ...plan, at: { ...plan.at, orLater: true } } };
}

/**
 * Runs the phases in order, starting at `from`; `before` are those already run. A phase that misses its threshold or
 * cannot be READY in time is recorded, and the next one still runs. Each attempt carries the remaining phases, so that
 * another process can resume them. The caller must `conclude` the result.
 */
export async function cascadeByClass(
  whole: Attempt,
  registry: Registry,
  run: Run,
  from = 0,
  before: readonly Ended[] = [],
): Promise<PhasesRun> {
  const ended: Ended[] = [...before];
  const phases: CascadePhase[] = [];
  const { settings } = whole;
  const isIn = (phase: number): ((agent: number) => boolean) => {
    const label = impedanceClassIndex(PHASES[phase][0]);
    return (agent) => registry.class[agent] === label && !isPerson(registry, agent);
  };
  const isLast = isIn(PHASES.length - 1);
  const count = PHASES.length - (whole.agents.some(isLast) || whole.shut.some(isLast) ? 0 : 1);
  for (let phase = from; phase < count; phase++) {
    const [name, usual] = PHASES[phase];
    const threshold = settings.quorum ?? usual;
    const agents = pickAgents(whole.agents, isIn(phase));
    const shut = pickAgents(whole.shut, isIn(phase));
    if (agents.length + shut.length === 0) continue;
    const thresholds = { ...settings.thresholds, requiredReadyRate: threshold };
    const isLater = from > 0 || ended.some(({ nobody }) => nobody === undefined);
    const one = await run({
      ...(isLater ? afterOthers(whole) : whole),
      ...(ended.length > 0 && afterPhases(whole, ended)),
      agents,
      shut,
      settings: { ...settings, thresholds },
      ...(phase + 1 < count && { next: classesFrom(phase + 1, whole) }),
    });
    ended.push(one);
    const result = one.outcome;
    phases.push({ class: name, threshold, result, degraded: result.status !== "SUCCESS" });
  }
  if (ended.length === 0 && from === 0)
    throw new MeshError("MESH_NOBODY", "select: expected agents of the classes A to E, got none");
  return { ended, phases };
}

/** What the journal keeps of the finished phases. */
function afterPhases(whole: Attempt, ended: readonly Ended[]): Pick<Attempt, "before" | "dueMs"> {
  const { arrivalMs, createdMs } = ended[0].gather.plan;
  // A result's `transit` includes its `failed`.
  const outcomes = ended.map(({ outcome: { ready, conflict, failed, skipped, transit } }) => ({
    ready,
    conflict,
    failed,
    skipped,
    transit: transit - failed,
  }));
  return { before: sumEarlier(outcomes), dueMs: whole.dueMs ?? (arrivalMs || createdMs) };
}

function classesFrom(from: number, { plan, settings, turn, lastMember }: Attempt): CutClasses {
  const { at, hold } = plan;
  const { timeoutMs, select = null, quorum } = settings;
  const { expiresMs = Number.POSITIVE_INFINITY } = turn ?? {};
  return {
    from,
    at,
    hold,
    expiresMs: Number.isFinite(expiresMs) ? expiresMs : null,
    timeoutMs,
    select: select === null ? null : String(select),
    ...(isList(select) && { selections: select }),
    ...defined({ quorum, lastMember }),
  };
}

/**
 * Rebuilds the overall attempt of a cascade whose process ended with phases remaining. `attempt` is the phase that was
 * running.
 */
export function wholeAfter(
  attempt: Attempt,
  { at, hold, expiresMs, timeoutMs, quorum, select, selections, lastMember }: CutClasses,
  selector: Pick<Selector, "withCapabilities" | "amongMembers">,
): Attempt {
  const { plan, settings, kind, isWave, wasWave, dueMs } = attempt;
  const selected = selections ?? select ?? undefined;
  return {
    kind,
    isWave,
    ...defined({ wasWave, dueMs, lastMember }),
    // Each phase gets its original time limit, not what was left of the running phase's.
    plan: { ...plan, at, hold, ttlMs: Number.POSITIVE_INFINITY },
    settings: { ...settings, select: selected, timeoutMs, quorum },
    agents:
      lastMember === undefined
        ? selector.withCapabilities(selected, plan.requiresCapabilities)
        : selector.amongMembers(selected, plan.requiresCapabilities, lastMember),
    shut: new Int32Array(0),
    turn: { expiresMs: expiresMs ?? Number.POSITIVE_INFINITY },
  };
}

/** The selected people, who are in no phase, as skips. */
export function peopleOf({ agents, shut }: Attempt, registry: Registry): Skip[] {
  return [agents, shut]
    .flatMap((some) => [...pickAgents(some, (agent) => isPerson(registry, agent))])
    .map((agent) => ({ agent, reason: "person" }));
}

/** Asks the selected people, with a separate deadline. */
export function askPeople(
  whole: Attempt,
  timeoutMs: number | undefined,
  registry: Registry,
  run: Run,
): Promise<GatherResult> | undefined {
  if (timeoutMs === undefined) return undefined;
  const agents = pickAgents(whole.agents, (agent) => isPerson(registry, agent));
  // With only people selected there is no cascade, and so no result to carry their answers.
  if (agents.length === 0 || agents.length === whole.agents.length) return undefined;
  const { settings, plan } = whole;
  const people = run({
    ...whole,
    agents,
    shut: pickAgents(whole.shut, (agent) => isPerson(registry, agent)),
    kind: "scatter-gather",
    plan: { ...plan, at: { kind: "now" }, hold: false },
    settings: { ...settings, timeoutMs },
  }).then((ended) => conclude([ended])[0].outcome);
  // An ignored `people` promise must not cause an unhandled rejection.
  people.catch(() => {});
  return people;
}
