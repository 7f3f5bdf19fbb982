import type { AgentDelegateOptions } from "../../base/api/actor/context.ts";
import type { DelegateOptions, DelegationResult } from "../../base/api/actor/delegation.ts";
import { type ErrorDetails, reviveError } from "../../base/api/actor/error-details.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import { dataOf, RefusalError, type RefusalReason } from "../../base/api/actor/refusal.ts";
import type { Answer, Ready } from "../../base/api/actor/result.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { RoleFinder } from "../cell/role-finder.ts";
import type { Outbox } from "../sending/outbox.ts";
import { checkSendOptions } from "../sending/send-options.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { PendingAsks } from "./pending-asks.ts";

/** What an agent sends to main's queue of tasks. */
export interface DelegationRequest {
  readonly task: unknown;
  readonly options: Omit<DelegateOptions, "signal">;
}

/** Main's answer. An error is JSON text. */
export type DelegationReply =
  | { readonly result: DelegationResult }
  | { readonly refusal: RefusalReason }
  | { readonly error: string };

/** The collaborators of {@link delegateFor}. */
export interface DelegatingParts {
  readonly thread: ThreadContext;
  readonly asks: PendingAsks;
  readonly outbox: Pick<Outbox, "posts" | "unsent">;
  readonly roleFinder: RoleFinder;
}

/** `ctx.delegate`: an ask to main, which always answers, because it keeps the task's timeout. */
export async function delegateFor(
  { thread, asks, outbox: { posts, unsent }, roleFinder }: DelegatingParts,
  cell: AgentCell,
  task: unknown,
  given: AgentDelegateOptions = {},
): Promise<DelegationResult> {
  const { signal, priority, ttlMs, timeoutMs, requiresCapabilities, idempotent } = given;
  checkSendOptions(given);
  signal?.throwIfAborted();
  const to = typeof given.to === "object" ? roleFinder.nameOf(given.to, "to") : given.to;
  const options = defined({ to, priority, ttlMs, timeoutMs, requiresCapabilities, idempotent });
  const request: DelegationRequest = { task, options };
  const followsTells = cell.slot !== 0 && cell.hasStagedTells;
  const sent = followsTells ? cell.host.copyOf(request) : request;
  const answer = await new Promise<Answer>((resolve, reject) => {
    thread.readClock();
    const id = asks.open(cell.self, -1, thread.nowMs, 0, resolve, reject);
    const post = (): void => {
      try {
        signal?.throwIfAborted();
        if (!posts.delegation(cell.self, id, sent))
          throw new MeshError(
            "MESH_TASKS_FULL",
            "too many tasks of this worker wait for the main thread",
          );
        if (signal !== undefined)
          asks.abortWith(id, signal, () => {
            posts.abortDelegation(cell.self, id);
            thread.nudge();
          });
      } catch (error) {
        asks.reject(id, error);
      }
    };
    if (followsTells) unsent.stageSend(cell, { target: undefined, release: post });
    else post();
    thread.nudge();
  });
  return resultOf((answer as Ready<DelegationReply>).value);
}

function resultOf(reply: DelegationReply): DelegationResult {
  if ("result" in reply) return reply.result;
  if ("error" in reply) throw reviveError(JSON.parse(reply.error) as ErrorDetails);
  const { code, message } = reply.refusal;
  throw new RefusalError(code, message, undefined, dataOf(reply.refusal));
}
