/** Carries `ctx.all` and `ctx.delegate` from a worker to main, with their errors and aborts. */
import {
  describeError,
  type ErrorDetails,
  reviveError,
} from "../../../base/api/actor/error-details.ts";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import type { GroupCall, TaskCall } from "./group-calls.ts";

type Call = GroupCall | TaskCall;
type Reply = { readonly value?: unknown; readonly error?: ErrorDetails };

/** A worker's request to main. With `call`, it starts that call under `id`. Without `call`, it aborts the call `id`. */
export interface GroupRequest {
  readonly type: "group";
  readonly id: string;
  readonly call?: Call;
}

/**
 * Runs a group call from a worker. `send` delivers a request to main's {@link groupServer}. Rejects with the call's
 * error, or with the signal's reason if the call is aborted.
 */
export async function callMain(
  send: (request: GroupRequest) => Promise<unknown>,
  id: string,
  call: Call,
): Promise<unknown> {
  const { signal, ...options } = call.options;
  if ("onProgress" in options)
    throw new InvalidOptionError(
      "onProgress",
      options.onProgress,
      "none in ctx.all; only mesh.all reports progress",
    );
  const abort = (): unknown => send({ type: "group", id }).catch(() => {});
  signal?.throwIfAborted();
  signal?.addEventListener("abort", abort, { once: true });
  try {
    const { value, error } = (await send({
      type: "group",
      id,
      call: { ...call, options },
    })) as Reply;
    if (error === undefined) return value;
    signal?.throwIfAborted();
    throw reviveError(error);
  } finally {
    signal?.removeEventListener("abort", abort);
  }
}

/**
 * Makes main's handler for the requests of {@link callMain}. The handler never rejects: it returns errors in the reply.
 */
export function groupServer(
  run: (call: Call) => Promise<unknown>,
): (request: GroupRequest) => Promise<Reply> {
  const running = new Map<string, AbortController>();

  return async function serve({ id, call }: GroupRequest): Promise<Reply> {
    if (call === undefined) {
      running.get(id)?.abort();
      return {};
    }
    const controller = new AbortController();
    running.set(id, controller);
    try {
      const options = { ...call.options, signal: controller.signal };
      return { value: await run({ ...call, options }) };
    } catch (error) {
      return { error: describeError(error) };
    } finally {
      running.delete(id);
    }
  };
}
