/** Passes a request that a provider of the AI SDK makes through the limit of its model. */

import { LlmError } from "../../../base/api/actor/llm-error.ts";
import type { Clock, Random } from "../../../base/api/actor/ports.ts";
import type { AdmittedRequest, ModelTarget } from "../../../base/api/named/ai-port.ts";
import { backOffMs } from "../../../base/platform/back-off.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import { untilAborted } from "../../../base/platform/until-aborted.ts";
import { EndpointError } from "../../llm/endpoint-error.ts";
import type { RequestOutcome } from "../../llm/limit/adaptive-limit.ts";
import { DEFAULT_BACK_OFF } from "../../llm/model-settings.ts";
import type { Slot, SlotClient } from "../../llm/slot-client.ts";

/** One thread's access to the limits. */
export interface ThreadLimits {
  readonly slots: SlotClient;
  readonly request: typeof limitedRequest;
}

/** The caller's side of one request. */
export interface LimitedCall {
  readonly target: ModelTarget;
  readonly signal: AbortSignal;
  /** The wait before the first attempt, ms. */
  readonly delayMs: number;
  readonly priority: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly later: Scheduler;
  /** `isQueued`: the request waits for its turn at the endpoint, which is no stall. */
  waitsFor(what: string, isQueued: boolean): void;
}

/** Implements `AiPort.request`. */
export async function limitedRequest<Response>(
  slots: SlotClient,
  call: LimitedCall,
  send: () => PromiseLike<Response>,
): Promise<AdmittedRequest<Response>> {
  const { target, signal, priority, clock, random } = call;
  const outcomeOf = (error: unknown): RequestOutcome =>
    slots.outcomeOf(target, endpointErrorOf(error), DEFAULT_BACK_OFF, random.next());
  if (call.delayMs > 0) await sleep(call, call.delayMs);
  for (let refusals = 0; ; refusals++) {
    call.waitsFor(slots.describeWait(target), true);
    const slot = await slots.take(target, { priority, wasRefused: refusals > 0 }, signal);
    call.waitsFor("the model", false);
    const sentMs = clock.nowMs();
    try {
      signal.throwIfAborted();
      // A provider may ignore the signal.
      const response = await untilAborted(Promise.resolve(send()), [signal]);
      return { response, ...reporter(slot, () => clock.nowMs() - sentMs, outcomeOf) };
    } catch (error) {
      const outcome = outcomeOf(error);
      slot.release(outcome);
      if (outcome.type === "quota") continue;
      if (outcome.type !== "busy") throw withoutRetryIfUnpaid(error, call);
      call.waitsFor(`${target.endpoint}: too many calls`, true);
      await sleep(call, outcome.waitMs ?? backOffMs(DEFAULT_BACK_OFF, refusals + 1, random.next()));
    }
  }
}

function reporter(
  slot: Slot,
  elapsedMs: () => number,
  outcomeOf: (error: unknown) => RequestOutcome,
): Omit<AdmittedRequest<unknown>, "response"> {
  let isEnded = false;
  return {
    onFirstToken: () => slot.onFirstToken(elapsedMs(), false),
    end(failure) {
      if (!isEnded) slot.release(failure ? outcomeOf(failure.error) : { type: "answered" });
      isEnded = true;
    },
  };
}

/** The AI SDK would retry a spending cap, which has the status 429. */
function withoutRetryIfUnpaid(error: unknown, { target, clock }: LimitedCall): unknown {
  const said = endpointErrorOf(error);
  if (said?.kind(wallNowMs(clock)) !== "no-credit") return error;
  const text = `${target.endpoint}: ${said.summary}`;
  return new LlmError("MESH_LLM_NO_CREDIT", text, { cause: error, status: said.status });
}

/** What the endpoint has said, from an `APICallError`, a gateway's error or an error in a stream. Otherwise undefined. */
function endpointErrorOf(error: unknown): EndpointError | undefined {
  // Some providers pass the error in a stream on as the endpoint has sent it, with its status as `code`.
  const { code, statusCode = code, message, responseBody, responseHeaders, cause } = Object(error);
  if (typeof statusCode !== "number" || statusCode < 400 || statusCode > 599) return undefined;
  const headers = new Headers(responseHeaders ?? Object(cause).responseHeaders);
  return new EndpointError(statusCode, String(responseBody || message), headers);
}

async function sleep({ later, signal }: LimitedCall, delayMs: number): Promise<void> {
  signal.throwIfAborted();
  let cancel = (): void => {};
  const elapsed = new Promise<void>((resolve) => {
    cancel = later(delayMs, resolve);
  });
  await untilAborted(elapsed, [signal]).catch((error) => {
    cancel();
    throw error;
  });
}
