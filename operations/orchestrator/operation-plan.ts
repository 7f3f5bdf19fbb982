import { checkSendOptions } from "../../actors/sending/send-options.ts";
import type {
  OperationFacts,
  OperationRequestFacts,
} from "../../actors/sending/shared-payloads.ts";
import { checkDateUnit } from "../../base/api/actor/date-check.ts";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { type RoutingStrategy, VERBS, type Verb } from "../../base/api/actor/message.ts";
import type { CutGather } from "../../base/api/mesh/cut.ts";
import type {
  CascadeStrategy,
  GatherOptions,
  Operation,
} from "../../base/api/mesh/operation-api.ts";
import {
  type Arrival,
  type ArrivalTime,
  readArrivalTime,
} from "../../base/coordination/planning/arrival-time.ts";
import { QUORUM_BASES } from "../../base/coordination/planning/quorum.ts";
import { ArgumentError } from "../../base/coordination/primitives/check.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { MAX_AHEAD_MS } from "../../mailbox/embargo.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { Gather } from "./gather.ts";
import type { OperationEntry } from "./operation-entry.ts";
import type { Selection } from "./selection.ts";
import type { Skip } from "./skips.ts";

/** Read-only verbs: they are safe to repeat, and change nothing that would have to be saved. */
const LOOKING: ReadonlySet<Verb> = new Set(["observe", "orient"]);

/** An operation with every default filled in. */
export interface OperationPlan
  extends Pick<OperationFacts, "verb" | "ttlMs" | "requiresCapabilities" | "trinaryExpectation"> {
  readonly payload: unknown;
  readonly at: Arrival;
  readonly readyBy: number;
  readonly hold: boolean;
  /** In whole ms; absent for 0. */
  readonly aheadMs?: number;
  readonly idempotent: boolean;
  readonly priority: 0 | 1 | 2 | 3;
  readonly weight: number;
  readonly correlationId: string | undefined;
  readonly causationId: string | undefined;
  /** See `OperationFlag.RECOVERED`. */
  readonly isRecovered?: true;
  readonly request?: OperationRequestFacts;
}

/** The longest window of an attempt, ms. */
export const MAX_WINDOW_MS = 86_400_000;

/** How the operation of a record begins. */
export interface RecordedStart {
  /** It replaces the operation's `at`. */
  readonly at: Arrival;
  /** The selected named agents that could not be loaded. They count as failed. */
  readonly unloaded?: number;
  /** That of its first attempt. */
  readonly messageId?: string;
  /** Whether the sectors must confirm, if it is a wave. */
  readonly hasGate: boolean;
  /** An earlier process may have run acts of it. */
  readonly mayRepeat: boolean;
  /** Set if it is sent at once because its T has passed: that T, ms of the mesh clock. */
  readonly overdueMs?: number;
  /** Whether an agent is skipped because it has yet to catch up on an earlier operation. */
  readonly isBehind?: (agent: number) => boolean;
}

/** The options of a scatter-gather that the runtime starts itself. */
export interface ScatterOptions extends Omit<GatherOptions, "select"> {
  readonly select?: Selection;
  /** Called when it is sent, with `Gather.isPending`. Requires `answers`. */
  readonly onScatter?: (isPending: (agent: number) => boolean, gather: Gather) => void;
  readonly call?: Gather["plan"]["call"];
  /** The entry of `mesh.operations` that its attempts belong to. */
  readonly entry?: OperationEntry;
  readonly recorded?: RecordedStart;
  /** Called before the result is returned, with what it is built from. */
  readonly onGathered?: (gather: Gather, skips: readonly Skip[]) => void;
}

/** How an operation is gathered, with every default filled in. */
export interface GatherSettings
  extends Pick<
    ScatterOptions,
    "onProgress" | "onScatter" | "onGathered" | "call" | "entry" | "recorded"
  > {
  readonly select: Selection;
  readonly windowMs: number;
  /** The caller set the window, so it is not extended for the reports of devices. */
  readonly isWindowChosen: boolean;
  readonly timeoutMs: number;
  /** The caller set the timeout, so it also ends an operation with a T. */
  readonly isTimeoutChosen: boolean;
  readonly thresholds: CutGather["thresholds"];
  /** The required READY rate, if the caller set it. It also applies to each class of a priority-first cascade. */
  readonly quorum: number | undefined;
  readonly signal: AbortSignal | undefined;
  readonly answers: boolean;
  /** Answers are compared, and an agent that contradicts the majority is treated as faulty. */
  readonly oneTruth: boolean;
}

/**
 * Validates an operation and fills in defaults. InvalidOptionError names the field, its value and what is valid.
 * `wallOffsetMs` is the wall clock minus `nowMs`.
 */
export function planOperation(
  operation: Operation,
  nowMs: number,
  wallOffsetMs = 0,
): OperationPlan {
  if (typeof operation !== "object" || operation === null)
    throw new InvalidOptionError("operation", operation, "an object with at least `payload`");
  if (!("payload" in operation))
    throw new InvalidOptionError("payload", undefined, "the message, as in { payload: message }");
  checkSendOptions(operation);
  const verb = operation.verb ?? "sync";
  if (!VERBS.includes(verb))
    throw new InvalidOptionError("verb", verb, `one of ${VERBS.join(", ")}`);
  const { trinaryExpectation = 1 } = operation;
  if (trinaryExpectation !== 1 && trinaryExpectation !== 0 && trinaryExpectation !== -1)
    throw new InvalidOptionError("trinaryExpectation", trinaryExpectation, "1, 0 or -1");
  const at = readAt(operation.at ?? "earliest-quorum", nowMs, wallOffsetMs);
  const hold = operation.hold ?? at.kind !== "now";
  const aheadMs = Math.ceil(within("aheadMs", operation.aheadMs ?? 0, 0, MAX_AHEAD_MS));
  if (aheadMs > 0 && (at.kind === "now" || !hold))
    throw new InvalidOptionError(
      "aheadMs",
      aheadMs,
      'no value with at: "now" or hold: false, which have no acts at a T',
    );
  return {
    payload: operation.payload,
    verb,
    at,
    readyBy: within("readyBy", operation.readyBy ?? 0.95, 0.5, 0.999),
    hold,
    ...(aheadMs > 0 && { aheadMs }),
    idempotent: operation.idempotent ?? LOOKING.has(verb),
    priority: operation.priority ?? 1,
    ttlMs: operation.ttlMs ?? Number.POSITIVE_INFINITY,
    weight: within("payloadWeight", operation.payloadWeight ?? 1, 0, 1e6),
    requiresCapabilities: capabilities(operation.requiresCapabilities),
    correlationId: operation.correlationId,
    causationId: operation.causationId,
    trinaryExpectation,
  };
}

/** The share of the agents that must be READY unless the caller says otherwise. `strategy` is undefined for a scatter-gather. */
export function defaultQuorum(strategy?: CascadeStrategy): number {
  return strategy === "parallel" ? 0.9 : 0.95;
}

/** Throws InvalidOptionError unless `strategy` is that of a cascade. */
export function checkStrategy(strategy: string): void {
  if (strategy !== "wave" && strategy !== "parallel" && strategy !== "priority-first")
    throw new InvalidOptionError("strategy", strategy, "wave, parallel or priority-first");
}

/** Default timeout, ms. */
const USUAL_MS = 5_000;
/** The longest timeout, ms. A T may be further away. */
const YEAR_MS = 366 * 86_400_000;

/** Validates gather options like {@link planOperation}. `usualMs` is the default timeout without a T. */
export function planGather(
  options: ScatterOptions,
  quorum: number,
  usualMs: number = USUAL_MS,
): GatherSettings {
  checkSendOptions(options as { readonly timeoutMs?: number });
  const {
    quorumOf = "expected",
    onProgress,
    onScatter,
    onGathered,
    call,
    entry,
    recorded,
  } = options;
  if (!QUORUM_BASES.includes(quorumOf))
    throw new InvalidOptionError("quorumOf", quorumOf, '"expected", "addressed" or "selected"');
  return {
    select: options.select,
    windowMs: within("windowMs", options.windowMs ?? 500, 0, MAX_WINDOW_MS),
    isWindowChosen: options.windowMs !== undefined,
    timeoutMs: within("timeoutMs", options.timeoutMs ?? Math.min(usualMs, YEAR_MS), 0, YEAR_MS),
    isTimeoutChosen: options.timeoutMs !== undefined,
    thresholds: {
      requiredReadyRate: within("quorum", options.quorum ?? quorum, 0, 1),
      maxConflictRate: within("maxConflictRate", options.maxConflictRate ?? 0.05, 0, 1),
      maxTransitRate: within("maxTransitRate", options.maxTransitRate ?? 0.1, 0, 1),
      ...(quorumOf !== "expected" && { quorumOf }),
    },
    quorum: options.quorum,
    signal: options.signal,
    answers: (options.answers ?? false) || options.oneTruth === true,
    oneTruth: options.oneTruth ?? false,
    ...defined({ onProgress, onScatter, onGathered, call, entry, recorded }),
  };
}

/** Whether the operation has side effects, which must be saved and happen once. */
export function changes(plan: Pick<OperationPlan, "verb">): boolean {
  return !LOOKING.has(plan.verb);
}

/** Whether no agent can act at `arrivalMs` (0: no T), because `deadlineMs` is before T or has passed. */
export function isInVain(arrivalMs: number, deadlineMs: number, nowMs: number): boolean {
  return arrivalMs !== 0 && (deadlineMs < arrivalMs || deadlineMs <= nowMs);
}

/** From this many agents on, their acts keep a worker busy for milliseconds. */
const LARGE_AGENTS = 2000;

/** The `OperationFlag` bits for the frames of an operation on `agents` agents. */
export function flagsOf(
  plan: OperationPlan,
  settings: GatherSettings,
  isWave: boolean,
  agents: number,
): number {
  return (
    OperationFlag.ROWS |
    (plan.hold ? OperationFlag.HOLD : 0) |
    (plan.hold && agents >= LARGE_AGENTS ? OperationFlag.LARGE : 0) |
    (plan.at.kind === "earliest-quorum" ? OperationFlag.EARLIEST : 0) |
    (plan.isRecovered ? OperationFlag.RECOVERED : 0) |
    (isWave ? OperationFlag.WAVE : 0) |
    (settings.answers ? OperationFlag.ANSWERS : 0) |
    (plan.idempotent ? OperationFlag.HEDGE : 0) |
    (LOOKING.has(plan.verb) ? OperationFlag.LOOKS : 0)
  );
}

/** The metadata that is sent with the payload. */
export function factsOf(
  plan: OperationPlan,
  messageId: string,
  strategy: RoutingStrategy,
  ttlMs: number,
  context: Uint8Array | undefined,
): OperationFacts {
  return {
    messageId,
    correlationId: plan.correlationId ?? messageId,
    causationId: plan.causationId ?? messageId,
    strategy,
    verb: plan.verb,
    ttlMs,
    payloadWeight: plan.weight,
    requiresCapabilities: plan.requiresCapabilities,
    trinaryExpectation: plan.trinaryExpectation,
    ...defined({ context, request: plan.request }),
  };
}

/** Parses `at`, or throws InvalidOptionError. */
export function readAt(at: ArrivalTime, nowMs: number, wallOffsetMs: number): Arrival {
  if (typeof at === "number" || at instanceof Date)
    checkDateUnit("at", Number(at), nowMs + wallOffsetMs);
  try {
    return readArrivalTime(at, nowMs, wallOffsetMs);
  } catch (error) {
    const expected = error instanceof ArgumentError ? error.expected : "a time";
    throw new InvalidOptionError("at", at, expected);
  }
}

function capabilities(names: readonly string[] | undefined): readonly string[] {
  if (names === undefined) return [];
  if (Array.isArray(names) && names.every((name) => typeof name === "string")) return names;
  throw new InvalidOptionError("requiresCapabilities", names, "a list of names");
}

function within(field: string, value: number, min: number, max: number): number {
  if (typeof value === "number" && value >= min && value <= max) return value;
  throw new InvalidOptionError(field, value, `a number from ${min} to ${max}`);
}
