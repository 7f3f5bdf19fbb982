/** The caller's side of a stream: reads the values of a generator action. */

import type { AskOptions } from "../../../base/api/actor/context.ts";
import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import type { Clock, Random } from "../../../base/api/actor/ports.ts";
import { type Call, resultOf } from "../../../base/api/named/call.ts";
import { type CallHeader, callOf, fieldsOf } from "./call-header.ts";
import { CALL_TIMEOUT_MS, withName } from "./calls.ts";
import { Step, type StreamReply, Verb } from "./protocol.ts";
import type { Caller } from "./stubs.ts";

/** Default of `streamIdleMs`, and its upper limit. */
const IDLE_MS = 60_000;
const MAX_IDLE_MS = 3_600_000;

/** The options of a handle that concern a stream. */
export interface StreamOptions extends AskOptions {
  readonly streamIdleMs?: number;
}

/** Makes the ids of one thread's streams and group calls. The caller chooses the id, so that it can cancel before any reply. */
export function callIds(ports: { readonly clock: Clock; readonly random: Random }): () => string {
  let count = 0;
  return () => `${ports.random.next()} ${ports.clock.nowMs()} ${++count}`;
}

/** The error for a generator action that is called without a caller to read it. */
export function streamNeedsReader(kind: string, action: unknown): MeshError {
  const text = `${kind}.${action} is a stream: read it with \`for await\` from get(), without oneWay`;
  return new MeshError("MESH_STREAM_ACTION", text);
}

/**
 * Reads a generator action with one ask per value, so the generator never runs ahead of the caller, and the values
 * travel as any answer does. Nothing is sent before the first `next`.
 */
export async function* readStream(
  caller: Caller,
  target: number,
  call: Call,
  header: CallHeader | undefined,
  { streamIdleMs = IDLE_MS, ...given }: StreamOptions,
): AsyncGenerator<unknown, unknown, void> {
  if (typeof streamIdleMs !== "number" || !(streamIdleMs >= 1 && streamIdleMs <= MAX_IDLE_MS))
    throw new InvalidOptionError("streamIdleMs", streamIdleMs, `ms from 1 to ${MAX_IDLE_MS}`);
  const { idempotencyKey } = fieldsOf(header);
  if (idempotencyKey !== undefined)
    throw new InvalidOptionError("idempotencyKey", idempotencyKey, "none for a stream");
  const id = caller.newId();
  const [name, action, ...args] = call;
  const { priority = 1 } = given;
  const signal = given.signal ?? caller.signal;
  const options = signal === undefined ? given : { ...given, signal };
  let closed: Promise<unknown> | undefined;
  // If this cannot be sent, the agent cancels the stream after `streamIdleMs`.
  const close = (): Promise<unknown> =>
    (closed ??= caller
      .ask(target, [name, Verb.CLOSE, id], { priority, timeoutMs: CALL_TIMEOUT_MS })
      .then((answer) => resultOf(answer, call), ignore));
  const abandon = (): unknown => close().catch(ignore);
  let isOver = false;
  signal?.throwIfAborted();
  signal?.addEventListener("abort", abandon, { once: true });
  try {
    let request = callOf(name, header, Verb.OPEN, [id, streamIdleMs, action, ...args]);
    for (; ; request = [name, Verb.NEXT, id]) {
      const answer = await caller.ask(target, request, options);
      const [step, value] = resultOf(
        (await caller.complete?.(answer, request)) ?? answer,
        call,
      ) as StreamReply;
      if (step === Step.CANCELLED) {
        if (value === true)
          throw new MeshError("MESH_CANCELLED", `${action} of ${name} was cancelled`);
        const text = `${name} yielded no value of ${action} within ${options.timeoutMs} ms (timeoutMs)`;
        throw new MeshError("MESH_TIMEOUT", text);
      }
      isOver = step === Step.RETURNED;
      if (isOver) return value;
      yield value;
    }
  } catch (error) {
    // Not awaited: the agent may be the cause of the error.
    isOver = true;
    abandon();
    throw withName(error, name);
  } finally {
    signal?.removeEventListener("abort", abandon);
    if (!isOver) await close();
  }
}

function ignore(): void {}
