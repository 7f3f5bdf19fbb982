import { MeshError } from "../../base/api/actor/errors.ts";
import type { CutClasses } from "../../base/api/mesh/cut.ts";
import type { ResumeOptions } from "../../base/api/mesh/operation-api.ts";
import type { OperationKind } from "../../base/coordination/kpis/operation-record.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { isNamedRow, type Topology } from "../../base/coordination/topology/topology.ts";
import { ProgressMap } from "../sector/sector-progress.ts";
import type { EarlierOutcomes, Gather, GatherPlan } from "./gather.ts";
import {
  type GatherSettings,
  type OperationPlan,
  planGather,
  planOperation,
} from "./operation-plan.ts";
import { dueMsOf, type JournaledOperation, type UnfinishedOperation } from "./operation-record.ts";
import { pickAgents, type Routed, type Selector, withRows } from "./selection.ts";

/** One attempt of an operation. */
export interface Attempt extends Routed {
  readonly plan: OperationPlan;
  readonly settings: GatherSettings;
  /** Those of `agents` that were READY earlier, and have yet to act. */
  readonly ready?: readonly number[];
  readonly kind: OperationKind;
  readonly isWave: boolean;
  /** It resumes a wave. Its sectors need not confirm again, because some agents may have acted. */
  readonly wasWave?: true;
  /** Set if it resumes a journaled operation of an earlier process. */
  readonly earlier?: EarlierOutcomes;
  /** For a later phase: the outcomes of those before it, which only its journal record has. */
  readonly before?: EarlierOutcomes;
  /** For a resumed attempt or a later phase: the operation's first T, or else its start, ms of the mesh clock. */
  readonly dueMs?: number;
  /** For a retry: the `dueMs` of the gather before it. */
  readonly firstDueMs?: number;
  /** It is sent at once, because its T has passed. */
  readonly isOverdue?: boolean;
  /** An earlier process may have run acts of it that the journal does not have. */
  readonly mayRepeat?: boolean;
  /** For a priority-first cascade: the classes after this one. */
  readonly next?: CutClasses;
  /** For a priority-first cascade: the conditions at the start of this phase. */
  readonly turn?: ClassTurn;
  /** `PlaceDepartures.count` when its agents were selected. Default: 0, for one that an earlier process began. */
  readonly departures?: number;
  /** See `CutClasses.lastMember`. */
  readonly lastMember?: number;
  /** For a retry: the identity of the first attempt. */
  readonly root?: { readonly operation: number; readonly messageId: string };
}

/** The conditions of one phase of a priority-first cascade. */
export interface ClassTurn {
  /** When the whole cascade expires, ms of the mesh clock. */
  readonly expiresMs: number;
  /** Why all agents of the class are skipped. */
  readonly refusal?: MeshError;
  /** Call once the phase is journaled: from then on it replaces the previous phase. */
  readonly begun?: () => void;
}

/** The attempt that resumes a journaled operation of the previous process, with its remaining time. */
export function attemptOf(
  journaled: UnfinishedOperation,
  nowMs: number,
  wallOffsetMs: number,
): Attempt {
  const { operation, messageId, kind, agents, plan, arrivalMs, deadlineMs, windowMs } = journaled;
  const { next, ready, wasWave, earlier, thresholds, answers = false } = journaled;
  const leftMs = Math.max(0, deadlineMs - nowMs);
  // T was stored as a date, so it follows the wall clock, which may still be wrong this soon after a boot.
  // If T has passed, agents still run until the deadline, and act immediately.
  const at: OperationPlan["at"] =
    arrivalMs > nowMs ? { kind: "time", atMs: arrivalMs, wallOffsetMs } : { kind: "now" };
  // The deadline moves with T, unless it came from a limit.
  const movesWithT = at.kind === "time" && deadlineMs >= arrivalMs + windowMs;
  return {
    plan: { ...plan, at, ttlMs: movesWithT ? Number.POSITIVE_INFINITY : leftMs },
    settings: { ...planGather({ windowMs, answers }, 0.95, leftMs), ...defined({ thresholds }) },
    agents,
    ready,
    shut: new Int32Array(0),
    kind,
    isWave: false,
    ...defined({ next, wasWave, earlier }),
    dueMs: dueMsOf(journaled),
    isOverdue: at.kind === "now",
    mayRepeat: arrivalMs - (plan.aheadMs ?? 0) <= nowMs || journaled.hasActs,
    root: { operation, messageId },
  };
}

/**
 * Adds the fixed agents that the routes exclude now, for an attempt whose sectors decide that at each send. Only main knows
 * the routes of names, so named agents stay excluded.
 */
export function withShutAgents(attempt: Attempt, topology: Topology): Attempt {
  if (attempt.shut.length === 0) return attempt;
  const { isBehind } = attempt.settings.recorded ?? {};
  const staysShut = (agent: number): boolean =>
    isNamedRow(topology, agent) || isBehind?.(agent) === true;
  const fixed = pickAgents(attempt.shut, (agent) => !staysShut(agent));
  const shut = pickAgents(attempt.shut, staysShut);
  return { ...attempt, agents: withRows(attempt.agents, fixed), shut };
}

/** Leaves out the agents that have yet to catch up on an earlier operation, so that they get both in order. */
export function withoutAgentsBehind(attempt: Attempt): Attempt {
  const { isBehind } = attempt.settings.recorded ?? {};
  if (isBehind === undefined) return attempt;
  const agents = pickAgents(attempt.agents, (agent) => !isBehind(agent));
  return { ...attempt, agents, shut: withRows(attempt.shut, pickAgents(attempt.agents, isBehind)) };
}

/** The journal record of an attempt; `operation` is the number of the first attempt. */
export function journaledOf(
  attempt: Attempt,
  operation: number,
  { facts, createdMs, arrivalMs, deadlineMs }: GatherPlan,
): JournaledOperation {
  const { agents, kind, next, isWave, wasWave, dueMs = arrivalMs || createdMs } = attempt;
  // A resumed phase has those before it among its `earlier`.
  const done = attempt.earlier ?? attempt.before;
  // The record has no bit for the agents that are left out, and a resumed result must still count them.
  const skipped = (done?.skipped ?? 0) + attempt.shut.length;
  const earlier = skipped === 0 ? done : { ready: 0, conflict: 0, failed: 0, ...done, skipped };
  const { at: _, ...plan } = attempt.plan;
  const { windowMs, thresholds, answers } = attempt.settings;
  return {
    operation,
    messageId: facts.messageId,
    kind: kind === "cascade" ? "cascade" : "scatter-gather",
    plan,
    windowMs,
    thresholds,
    answers,
    arrivalMs,
    deadlineMs,
    ...(dueMs !== arrivalMs && { dueMs }),
    agents,
    ...((isWave || wasWave) && { wasWave: true }),
    ...defined({ next, earlier }),
  };
}

/** The error for an attempt that could reach no agent in time. It says how long the quorum would need. */
export function noAgentInTime(
  { agents }: Attempt,
  { arrivalMs, closeMs, deadlineMs, createdMs }: GatherPlan,
  needMs: number,
): MeshError {
  const limit = closeMs < arrivalMs ? "timeoutMs" : "ttlMs";
  const leadMs = Math.ceil(arrivalMs - createdMs);
  const why =
    deadlineMs < arrivalMs
      ? `${limit}: it would end before T, which is ${leadMs} ms from its start`
      : `at: none of ${agents.length} agents can be READY by then`;
  const need = `the quorum needs ${Math.ceil(needMs)} ms from now`;
  return new MeshError("MESH_NOBODY_IN_TIME", `${why}; ${need}`);
}

/** A request to start an operation, a retry or a later phase. The operating mode decides whether and when it may. */
export interface OperationRequest {
  readonly operation: string;
  /** Counts the agents that it addresses; called only when needed. */
  readonly agents: () => number;
  readonly priority: number;
  /** True if it sends one message to each of many agents, so that the `maxScatter` limit applies. */
  readonly scatters: boolean;
  readonly signal: AbortSignal | undefined;
  /** The timeout that the caller chose, ms. It includes any wait for the mode. */
  readonly timeoutMs?: number | undefined;
  /** Its default timeout, ms, if that is not the usual one. */
  readonly usualMs?: number;
}

/** The agents of an attempt that were neither READY nor in CONFLICT, the skipped ones included. */
export function unfinishedAgents({ shut }: Attempt, gather: Gather): Int32Array {
  const undone: number[] = [];
  for (const share of gather.shares.values())
    for (const bit of share.bits())
      if (!share.has(ProgressMap.DONE, bit) || share.has(ProgressMap.FAILED, bit))
        undone.push(share.sector * share.agents + bit);
  return Int32Array.from([...undone, ...shut]);
}

/** What {@link attemptAfter} needs to know of the mesh. Times are in ms. */
export interface RetryFacts {
  readonly selector: Pick<Selector, "route">;
  readonly nowMs: number;
  readonly wallOffsetMs: number;
  /** The time that the workers need for agents. */
  workMs(agents: Int32Array): number;
  /** Whether a later operation has reached an agent, or is about to. */
  isOvertaken(agent: number): boolean;
  /** Whether the agent that was selected in this row has left. */
  hasLeft(agent: number): boolean;
}

/**
 * The retry for agents that were neither READY nor in CONFLICT, under the id of the first attempt. Agents that were
 * READY and missed T only act. MeshError (MESH_NOTHING_LEFT) if no such agent is routable, or all have been overtaken.
 */
export function attemptAfter(
  attempt: Attempt,
  gather: Gather,
  options: ResumeOptions,
  { selector, nowMs, wallOffsetMs, workMs, isOvertaken, hasLeft }: RetryFacts,
): Attempt {
  const { settings, plan } = attempt;
  // Use the current routes: a breaker may have opened or closed meanwhile.
  const route = (all: Int32Array): Routed =>
    selector.route(
      pickAgents(all, (agent) => !isOvertaken(agent) && !hasLeft(agent)),
      settings.select,
      plan.requiresCapabilities,
    );
  const late = [...gather.shares.values()].flatMap((share) =>
    share.late.map((bit) => share.sector * share.agents + bit),
  );
  const undone = unfinishedAgents(attempt, gather);
  const unfinished = pickAgents(undone, (agent) => !hasLeft(agent));
  const { agents, shut } = route(unfinished);
  const nothingLeft = (why: string): Error => new MeshError("MESH_NOTHING_LEFT", `resume: ${why}`);
  if (undone.length === 0) throw nothingLeft("every agent was READY or in CONFLICT");
  if (unfinished.length === 0)
    throw nothingLeft(`all ${undone.length} remaining agents were removed`);
  if (agents.length + shut.length === 0)
    throw nothingLeft(
      `a later operation has reached all ${unfinished.length} remaining agents, and this one would undo it`,
    );
  if (agents.length === 0)
    throw nothingLeft(`traffic is blocked to all ${shut.length} remaining agents`);
  const { kind, wasWave, mayRepeat, departures } = attempt;
  const asked = { payload: plan.payload, at: options.at ?? "now" };
  const root = attempt.root ?? {
    operation: gather.operation,
    messageId: gather.plan.facts.messageId,
  };
  // Twice the work, because the acts follow the turns that were measured. A slow act needs its window again.
  const leastMs = settings.isTimeoutChosen
    ? 0
    : Math.max(Math.ceil(2 * workMs(agents)), settings.windowMs);
  return {
    kind,
    ...defined({ wasWave, mayRepeat, departures }),
    plan: { ...plan, at: planOperation(asked, nowMs, wallOffsetMs).at },
    settings: {
      ...settings,
      timeoutMs: options.timeoutMs ?? Math.max(settings.timeoutMs, leastMs),
      isTimeoutChosen: options.timeoutMs !== undefined,
    },
    agents,
    shut,
    ready: [...route(Int32Array.from(late)).agents],
    isWave: false,
    firstDueMs: gather.dueMs,
    ...([...gather.shares.values()].some(({ mayRepeat }) => mayRepeat) && { mayRepeat: true }),
    root,
  };
}
