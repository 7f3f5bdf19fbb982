/** Decides whether a call becomes a record, and whether its operation is a new one. */

import type { ThreadContext } from "../../actors/thread/context.ts";
import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import type { CascadeStrategy, Operation } from "../../base/api/mesh/operation-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { wallNowMs, wallOffsetMs } from "../../base/platform/clock.ts";
import {
  changes,
  defaultQuorum,
  planGather,
  planOperation,
  type ScatterOptions,
} from "../orchestrator/operation-plan.ts";
import {
  checkDateIsAhead,
  checkId,
  checkJoin,
  differenceOf,
  requestFactsOf,
} from "../orchestrator/operation-request.ts";
import { RowSelection, type Selector } from "../orchestrator/selection.ts";
import { type AgendaRecord, type AllCall, askedOf, windowEndOf } from "./agenda-record.ts";

/** A call of `cascade`, `scatterGather` or `all`. `strategy` is undefined except for a cascade. */
export interface TimedCall {
  readonly operation: Operation;
  readonly options: ScatterOptions;
  readonly strategy?: CascadeStrategy | undefined;
  readonly all?: AllCall;
}

/** Dependencies of {@link recordOfCall}. */
export interface RecordPorts {
  readonly thread: Pick<ThreadContext, "codec" | "epoch" | "ports" | "plan">;
  readonly selector: Pick<Selector, "capabilitiesIn">;
  /** A call without an id whose T is this near begins at once, ms. */
  readonly marginMs: number;
}

/** The record of a call; undefined if it needs none, or is going to be refused. Throws InvalidOptionError. */
export function recordOfCall(call: TimedCall, ports: RecordPorts): AgendaRecord | undefined {
  const { operation, options, strategy } = call;
  const { thread, marginMs } = ports;
  const { clock } = thread.ports;
  const nowMs = clock.nowMs();
  const plan = planOperation(operation, nowMs, wallOffsetMs(clock));
  const { windowMs } = planGather(options, defaultQuorum(strategy));
  const { catchUp = false, timeoutMs = Number.POSITIVE_INFINITY } = options;
  if (plan.at.kind !== "time" && catchUp)
    throw new InvalidOptionError(
      "at",
      operation.at,
      'with catchUp, a date or a delay such as "in 1s"',
    );
  if (plan.at.kind !== "time" || options.select instanceof RowSelection) return undefined;
  const leadMs = plan.at.atMs - nowMs;
  const limitMs = Math.min(plan.ttlMs, timeoutMs);
  const isDelay = plan.at.wallOffsetMs === undefined;
  const isOfPlan = !isDelay && operation.id !== undefined;
  const hasNodes = thread.plan.hasNodes === true;
  // Only its own node can hand a caller the promise of the people's answers.
  if (hasNodes && !catchUp && "peopleTimeoutMs" in options) return undefined;
  const waits = leadMs > marginMs && (changes(plan) || !hasNodes);
  if (limitMs < leadMs || !(isOfPlan || waits || (catchUp && leadMs >= 0))) return undefined;
  const calledMs = nowMs + wallOffsetMs(clock);
  return {
    ...spelledRecord(call, ports, calledMs + leadMs),
    windowMs: Math.min(windowMs, limitMs - leadMs),
    calledMs,
    isDelay,
    // A node repeats its call if it loses the node that had accepted it.
    isRemembered: isOfPlan || hasNodes,
  };
}

/** The part of a record that only repeats its call. `delayedMs` is the date of a T that was given as a delay. */
export function spelledRecord(
  { operation, options, strategy, all }: TimedCall,
  { thread, selector }: Omit<RecordPorts, "marginMs">,
  delayedMs: number,
): Omit<AgendaRecord, "windowMs" | "calledMs" | "isDelay" | "isRemembered"> {
  const { codec } = thread;
  // The caller may change its objects while the operation waits.
  const copy = <T>(value: T): T => codec.decodeOwn(codec.encodeKeyed(value, "payload")) as T;
  const messageId = newMessageId(thread);
  const { id = messageId, at: _, ...spelled } = operation;
  const { signal: __, onProgress: ___, ...chosen } = options;
  checkId(id);
  const request = requestFactsOf(operation, options, strategy, selector);
  return {
    request: { dateMs: delayedMs, ...request, id },
    messageId,
    operation: { ...copy({ ...spelled, payload: undefined }), payload: copy(spelled.payload) },
    options: copy(chosen) as AgendaRecord["options"],
    phase: "waiting",
    ...defined({ all: all && copy(all) }),
  };
}

/** A random word. */
function newTag({ ports }: RecordPorts["thread"]): string {
  return Math.floor(ports.random.next() * 2 ** 48).toString(36);
}

/** An id that no other operation's message has. With a `seed`, each process draws the same tags, so it has the epoch too. */
export function newMessageId(thread: RecordPorts["thread"]): string {
  const date = Math.floor(wallNowMs(thread.ports.clock)).toString(36);
  return `${date}-${newTag(thread)}${thread.epoch.toString(36)}-0`;
}

/**
 * Throws unless a call may begin a new operation at `nowMs`, ms since the epoch: MESH_CANCELLED or MESH_NOBODY_IN_TIME if its operation
 * is over, and MESH_OPERATION_EXISTS if agents still catch up on another one. `known` is the stored record with its id and date.
 */
export function checkNewOperation(
  record: AgendaRecord,
  known: AgendaRecord | undefined,
  nowMs: number,
): void {
  const { id, dateMs } = record.request;
  const asked = askedOf(record);
  if (known?.missing !== undefined) checkJoin(id, askedOf(known), dateMs, asked);
  if (known !== undefined && differenceOf(askedOf(known), dateMs, asked) === undefined) {
    const operation = `the operation ${id} at ${new Date(dateMs).toISOString()}`;
    throw known.phase === "cancelled"
      ? new MeshError(
          "MESH_CANCELLED",
          `id: ${operation} was cancelled; to issue it again, choose another id`,
        )
      : new MeshError("MESH_NOBODY_IN_TIME", `id: ${operation} has run already`);
  }
  const mayBePast = record.options.catchUp === true && windowEndOf(record) > nowMs;
  if (!mayBePast && !record.isDelay) checkDateIsAhead(asked, nowMs);
}
