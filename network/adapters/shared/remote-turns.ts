import type { Behavior } from "../../../api/actor/behavior.ts";
import type { ActorContext } from "../../../api/actor/context.ts";
import { MeshError } from "../../../api/actor/errors.ts";
import { type BackOff, backOffMs } from "../../../platform/back-off.ts";
import { ActReports, type Answered } from "./act-reports.ts";
import { messageBody } from "./message-body.ts";
import { messageKey } from "./message-key.ts";
import type { RemoteAgents } from "./remote-agents.ts";

/** The outcome of one attempt. An `away` is not counted. `waitMs` is the delay that the server requested. */
export type Heard =
  | ({ readonly kind: "result" } & Answered)
  | {
      readonly kind: "refused" | "retry" | "transit" | "away";
      readonly why: string;
      readonly waitMs?: number | undefined;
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
  /** Names the agent's system in errors. */
  nameOf?(ctx: ActorContext): string;
}

/** The turns of a thread's agents that send their messages as JSON requests. Any thread can take a message over. */
export function remoteTurns(
  transport: RemoteTransport,
  agents: RemoteAgents,
): Pick<Required<Behavior<null>>, "receive" | "act"> {
  const acts = new ActReports(agents);
  return {
    async receive(_state, message, ctx) {
      const key = messageKey(ctx);
      const answer = await send(
        transport,
        key,
        messageBody(key, message, ctx, agents.arrivalMs(ctx)),
        ctx,
      );
      agents.answered(ctx, answer);
      acts.answered(ctx, key, answer);
      return answer.result;
    },
    act: (_state, _message, ctx) =>
      acts.collect(ctx, messageKey(ctx), (key, body) => send(transport, key, body, ctx)),
  };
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
    if (heard.kind === "refused") throw new MeshError("MESH_REMOTE_REFUSED", why);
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
