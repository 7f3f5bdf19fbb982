import type { Behavior } from "../../../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../../../base/api/actor/context.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import { type Result, ready } from "../../../../base/api/actor/result.ts";
import { notBegun } from "../../../../base/api/operation/not-begun.ts";
import { setNewest } from "../../../../base/coordination/primitives/bounded-map.ts";
import { type BackOff, backOffMs } from "../../../../base/platform/back-off.ts";
import { toDateMs } from "../../../../base/platform/dates.ts";
import { withCollections } from "../../../../base/platform/json-collections.ts";
import { messageKey } from "./message-key.ts";
import { readOrRefuse } from "./read-message.ts";
import { refusalError } from "./refusal-error.ts";
import type { Exchange, RemoteAgents } from "./remote-agents.ts";

/** Promised reports that are remembered; the oldest is evicted first. An aborted operation never collects its own. */
const MAX_PROMISED = 100_000;

/** An act that is later than T by this time, ms, and by this share of its request, has not waited for T. */
const [LATE_MS, LATE_SHARE] = [10, 1 / 10];

/** An answer that has a result. */
interface Answered extends Exchange {
  readonly result: Result;
}

/** The outcome of one attempt. An `away` is not counted. `waitMs` is the delay that the server requested. */
export type Heard =
  | ({ readonly kind: "result" } & Answered)
  | {
      readonly kind: "refused" | "retry" | "transit" | "away";
      readonly why: string;
      readonly waitMs?: number | undefined;
      /** The status of a refusal. */
      readonly status?: number;
      /** The remote system has not begun the request: there was no connection, or it said that it is busy. */
      readonly notBegun?: boolean;
    };

/** One request. `isRepeated`: an earlier attempt may have reached the remote system. */
export interface RemoteRequest {
  readonly key: string;
  readonly body: string;
  readonly isRepeated: boolean;
}

/** How an adapter reaches its remote systems. */
export interface RemoteTransport {
  readonly backOff: BackOff;
  /** Makes one attempt. Rejects if the turn has ended. */
  attempt(request: RemoteRequest, ctx: ActorContext): Promise<Heard>;
  /** Whether to give up a message without a deadline, after this many `retry` and `transit` outcomes. */
  isSpent(failed: number, polls: number): boolean;
  /** Called with each READY answer to a message with a T. `isAfterT`: the remote system acted before it answered. */
  onTimedAnswer?(ctx: ActorContext, isAfterT: boolean): void;
  /** Names the agent's system in errors. */
  nameOf?(ctx: ActorContext): string;
}

/**
 * The turns of a thread's agents that send their messages as JSON requests. Any thread can take a message over.
 *
 * A remote system reports when it acted in its answer, or promises there to answer a second request at T. Only one that
 * has promised gets that request, because others would take it for a message.
 */
export function remoteTurns(
  transport: RemoteTransport,
  agents: RemoteAgents,
): Pick<Required<Behavior<null>>, "receive" | "act"> {
  /** By idempotency key. */
  const promised = new Map<string, true>();
  const noteAct = (ctx: ActorContext, actedMs: number | undefined): void =>
    ctx.remote.actedAt(actedMs === undefined ? undefined : agents.toMeshMs(ctx, actedMs));
  return {
    async receive(_state, message, ctx) {
      const key = messageKey(ctx);
      const arrivalMs = agents.arrivalMs(ctx);
      const answer = await send(transport, key, messageBody(key, message, ctx, arrivalMs), ctx);
      const waitedMs = waitForT(answer, arrivalMs);
      agents.answered(ctx, answer, waitedMs);
      if (waitedMs !== 0) ctx.remote.readyAt(answer.heardMs - waitedMs);
      const { result, report } = answer;
      if (ctx.envelope.operation === undefined || result.state !== 1) return result;
      if (arrivalMs !== undefined) transport.onTimedAnswer?.(ctx, report.actedMs !== undefined);
      if (report.reportsAct && report.actedMs === undefined)
        setNewest(promised, key, true, MAX_PROMISED);
      else noteAct(ctx, report.actedMs);
      return result;
    },
    async act(_state, _message, ctx) {
      const key = messageKey(ctx);
      ctx.remote.actedAt(undefined);
      // The wait for a report is not the time that a message takes.
      ctx.measured(Number.NaN, Number.NaN);
      if (!promised.has(key)) return ready();
      const id = `${key}_act`;
      const body = JSON.stringify({ id, agent: ctx.address, actOf: key });
      const answer = await send(transport, id, body, ctx);
      promised.delete(key);
      agents.record(ctx, answer);
      noteAct(ctx, answer.report.actedMs);
      return answer.result;
    },
  };
}

/**
 * How long the answer was withheld after its remote system was READY, ms: 0 unless it waited for T, and NaN if it did
 * and does not say how long. `arrivalMs` is the T that it was told.
 */
function waitForT({ report, stamps, sentMs, heardMs }: Exchange, arrivalMs?: number): number {
  const { actedMs, readyMs } = report;
  if (arrivalMs === undefined || actedMs === undefined) return 0;
  const requestMs = heardMs - sentMs;
  if (readyMs !== undefined) {
    const waitedMs = Math.max(actedMs, stamps?.answeredMs ?? actedMs) - readyMs;
    if (waitedMs >= 0 && waitedMs <= requestMs) return waitedMs;
  }
  const isLate = actedMs - arrivalMs > Math.max(LATE_MS, LATE_SHARE * requestMs);
  return isLate ? 0 : Number.NaN;
}

/**
 * The current message as a JSON request body, identical for each attempt. `arrivalMs` is T by the remote system's
 * clock. Throws the refusal MESH_INVALID_INPUT if the message has no JSON form.
 */
export function messageBody(
  id: string,
  message: unknown,
  ctx: ActorContext,
  arrivalMs?: number,
): string {
  const { deadlineMs, operation } = ctx.envelope;
  const body = {
    id,
    agent: ctx.address,
    message,
    ...(Number.isFinite(deadlineMs) && { deadlineMs: toDateMs(ctx.clock, deadlineMs) }),
    ...(operation && { operation: { id: operation.id, verb: operation.verb, arrivalMs } }),
  };
  return readOrRefuse(() => JSON.stringify(body, withCollections));
}

/** Retries until the request is answered. Rejects at the deadline, which the caller sees as TRANSIT. */
async function send(
  transport: RemoteTransport,
  key: string,
  body: string,
  ctx: ActorContext,
): Promise<Answered> {
  const isBound = Number.isFinite(ctx.envelope.deadlineMs);
  for (let attempt = 1, failed = 0, polls = 0; ; attempt++) {
    const isRepeated = failed + polls > 0 || ctx.envelope.redelivered;
    const heard = await transport.attempt({ key, body, isRepeated }, ctx);
    if (heard.kind === "result") return heard;
    const name = transport.nameOf?.(ctx);
    const why = name ? `${name}: ${heard.why}` : heard.why;
    if (heard.kind === "refused") throw refusalError(why, heard.status);
    // Once an attempt may have begun, only this agent can repeat it safely.
    if (heard.notBegun && attempt === 1 && ctx.envelope.isTask && !ctx.envelope.redelivered)
      throw notBegun(why, heard.waitMs);
    if (heard.kind === "retry") failed++;
    if (heard.kind === "transit") polls++;
    if (!isBound && transport.isSpent(failed, polls)) {
      const text = `failed after ${failed + polls} attempts: ${heard.why}`;
      throw new MeshError("MESH_REMOTE_UNAVAILABLE", name ? `${name} ${text}` : text);
    }
    ctx.waitsFor(why);
    // A sleep past the deadline ends the turn at the deadline, as TRANSIT.
    await ctx.timers.sleep(
      heard.waitMs ?? backOffMs(transport.backOff, attempt, ctx.random.next()),
    );
  }
}
