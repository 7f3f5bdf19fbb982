import { MeshError } from "../../actors/errors.ts";
import type { RoutingStrategy } from "../../actors/message.ts";
import type { ArrivalTime } from "../../coordination/arrival-time.ts";
import type { OperationKind } from "../../coordination/operation-record.ts";
import { ProgressMap } from "../../supervisors/sector-coordinator.ts";
import type { CutClasses } from "../api/cut.ts";
import type { BroadcastOptions } from "../api/mesh-api.ts";
import type { ResumeOptions } from "../api/operation-api.ts";
import type { Gather, GatherPlan } from "./gather.ts";
import type { JournaledOperation } from "./operation-journal.ts";
import {
  type GatherSettings,
  type OperationPlan,
  planGather,
  planOperation,
} from "./operation-plan.ts";
import { pickAgents, type Selector } from "./selection.ts";

/** One attempt of an operation. */
export interface Attempt {
  readonly plan: OperationPlan;
  readonly settings: GatherSettings;
  readonly agents: Int32Array;
  /** Selected too, and no traffic may go to them: they are behind open circuits, for one. */
  readonly shut: Int32Array;
  /** Some of `agents`: they were READY before, and have yet to act. */
  readonly ready?: readonly number[];
  readonly strategy: RoutingStrategy;
  readonly kind: OperationKind;
  readonly isWave: boolean;
  /** Of a cascade by priority: the classes that come after this one. */
  readonly next?: CutClasses;
  /** Of a cascade by priority: how it stands when this class has its turn. */
  readonly turn?: ClassTurn;
  /** Of an attempt that is not the first. */
  readonly root?: { readonly operation: number; readonly messageId: string };
}

/** The turn of one class. */
export interface ClassTurn {
  /** When the order is void, ms of the mesh clock, whichever class has its turn. */
  readonly expiresMs: number;
  /** Why all of the class are skipped. */
  readonly refusal?: MeshError;
  /** To be called as soon as the class is written down: it stands for the one before it from then on. */
  readonly begun?: () => void;
}

/** The attempt that goes on with what the process before had begun, with the time that is left. */
export function attemptOf(journaled: JournaledOperation, nowMs: number): Attempt {
  const { operation, messageId, kind, agents, plan, arrivalMs, deadlineMs, windowMs } = journaled;
  const { next } = journaled;
  const leftMs = Math.max(0, deadlineMs - nowMs);
  // Who comes too late for T still does it, until the end, and acts at once.
  const at: OperationPlan["at"] =
    arrivalMs > nowMs ? { kind: "time", atMs: arrivalMs } : { kind: "now" };
  return {
    plan: { ...plan, at, ttlMs: leftMs },
    settings: planGather({ windowMs }, 0.95, leftMs),
    agents,
    shut: new Int32Array(0),
    strategy: kind === "cascade" ? "broadcast" : "scatter-gather",
    kind,
    isWave: false,
    ...(next !== undefined && { next }),
    root: { operation, messageId },
  };
}

/** The attempt that tells a message to all of a selection, as soon as can be. */
export function broadcastAttempt(
  message: unknown,
  options: BroadcastOptions,
  nowMs: number,
  selector: Pick<Selector, "split">,
): Attempt {
  const { priority, ttlMs, select, timeoutMs, requiresCapabilities = [] } = options;
  const plan = planOperation(
    {
      payload: message,
      at: "now",
      requiresCapabilities,
      ...(priority !== undefined && { priority }),
      ...(ttlMs !== undefined && { ttlMs }),
    },
    nowMs,
  );
  return {
    plan,
    settings: planGather({ ...(timeoutMs !== undefined && { timeoutMs }) }, 0.95),
    ...selector.split(select, requiresCapabilities),
    strategy: "broadcast",
    kind: "broadcast",
    isWave: false,
  };
}

/** What the journal is told of an attempt under the number of the first one. */
export function journaledOf(
  { agents, kind, plan: { at: _, ...plan }, settings, next }: Attempt,
  operation: number,
  { facts, arrivalMs, deadlineMs }: GatherPlan,
): JournaledOperation {
  const { windowMs } = settings;
  return {
    operation,
    messageId: facts.messageId,
    kind: kind === "cascade" ? "cascade" : "scatter-gather",
    plan,
    windowMs,
    arrivalMs,
    deadlineMs,
    agents,
    ...(next !== undefined && { next }),
  };
}

/** Nobody of an attempt could be sent to in time: says when its quorum could. */
export function nobodyInTime(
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

/** What a later attempt or class tells the operating mode, which says whether and when it may begin. */
export interface AttemptWish {
  readonly operation: "resume" | "cascade";
  readonly agents: () => number;
  readonly priority: number;
  readonly scatters: boolean;
  readonly signal: AbortSignal | undefined;
}

/** The agents of an attempt that were neither READY nor in CONFLICT, the skipped ones included. */
export function unfinishedAgents({ shut }: Attempt, gather: Gather): Int32Array {
  const undone: number[] = [];
  for (const share of gather.shares.values()) {
    for (const bit of share.bits()) {
      const isDone = share.has(ProgressMap.DONE, bit) && !share.has(ProgressMap.FAILED, bit);
      if (!isDone) undone.push(share.sector * share.agents + bit);
    }
  }
  return Int32Array.from([...undone, ...shut]);
}

/**
 * The attempt for those that were neither READY nor in CONFLICT, under the id of the first one; who was READY and
 * missed T is not asked again, and acts. MeshError (MESH_NOTHING_LEFT) when there are none that traffic may go to.
 */
export function attemptAfter(
  attempt: Attempt,
  gather: Gather,
  options: ResumeOptions,
  mesh: {
    readonly nowMs: number;
    readonly agentsPerSector: number;
    readonly isRoutable: (agent: number) => boolean;
  },
): Attempt {
  const late: number[] = [];
  for (const share of gather.shares.values())
    for (const bit of share.late) late.push(share.sector * mesh.agentsPerSector + bit);
  // As of now: a circuit may have opened since, or closed.
  const left = unfinishedAgents(attempt, gather);
  const agents = pickAgents(left, mesh.isRoutable);
  const shut = pickAgents(left, (agent) => !mesh.isRoutable(agent));
  if (agents.length === 0) {
    const why =
      shut.length === 0
        ? "every agent was READY or in CONFLICT"
        : `no traffic may go to those that are left, ${shut.length} in all`;
    throw new MeshError("MESH_NOTHING_LEFT", `resume: ${why}`);
  }
  const { next: _, turn: __, ...rest } = attempt;
  const { settings, plan } = attempt;
  const at: ArrivalTime = options.at ?? "now";
  const anew = planOperation({ payload: plan.payload, at }, mesh.nowMs);
  const root = attempt.root ?? {
    operation: gather.operation,
    messageId: gather.plan.facts.messageId,
  };
  return {
    ...rest,
    plan: { ...plan, at: anew.at },
    settings: {
      ...settings,
      timeoutMs: options.timeoutMs ?? settings.timeoutMs,
      signal: options.signal,
      isTimeoutChosen: options.timeoutMs !== undefined,
    },
    agents,
    shut,
    ready: late.filter(mesh.isRoutable),
    isWave: false,
    root,
  };
}
