/** A worker's end of the main thread's `ModelLimits`. */
import type { Clock } from "../../base/api/actor/ports.ts";
import type { ModelTarget } from "../../base/api/named/ai-port.ts";
import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import { type BackOff, backOffMs } from "../../base/platform/back-off.ts";
import { untilAborted } from "../../base/platform/until-aborted.ts";
import { EndpointError } from "./endpoint-error.ts";
import type { RequestOutcome } from "./limit/adaptive-limit.ts";
import { type LimitRequest, MAX_MODELS, targetKey } from "./limit/model-limits.ts";

/** Permission for one request to a model. It must be released. */
export interface Slot {
  /** Whether this thread has met the model's quota since the slot was given. The request must then take another. */
  isRevoked(): boolean;
  /** Reports the time from sending to the first token, ms. `isThrottled`: the request also had to wait for budget. */
  onFirstToken(timeMs: number, isThrottled: boolean): void;
  release(outcome: RequestOutcome): void;
}

/** The latest pause that a response to this thread has caused. */
interface Pause {
  readonly untilMs: number;
  readonly why: string;
  /** The pauses in a row, with no answer in between. */
  readonly count: number;
}

/** Counts for all clients on this thread, because several may share a queue. */
let attempts = 0;

/** One thread's access to the limits. Creating it frees the slots that the thread had before a crash. */
export class SlotClient {
  readonly #thread: number;
  readonly #clock: Clock;
  readonly #call: (request: LimitRequest) => Promise<unknown>;
  readonly #pauses = new Map<string, Pause>();

  constructor(thread: number, clock: Clock, call: (request: LimitRequest) => Promise<unknown>) {
    this.#thread = thread;
    this.#clock = clock;
    this.#call = call;
    this.#report({ slot: "reset", thread });
  }

  /** What a request waits for in {@link take}, for `why`. */
  describeWait(target: ModelTarget): string {
    const pause = this.#pauses.get(targetKey(target));
    return pause !== undefined && pause.untilMs > this.#clock.nowMs()
      ? `${target.endpoint}: too many calls: ${pause.why}`
      : `a slot at ${target.endpoint}`;
  }

  /**
   * Waits for a slot. A higher `priority` goes first, and within it a request that `wasRefused`, because that has waited
   * its turn once. Rejects with the signal's reason.
   */
  async take(
    target: ModelTarget,
    { priority, wasRefused }: { readonly priority: number; readonly wasRefused: boolean },
    signal: AbortSignal,
  ): Promise<Slot> {
    signal.throwIfAborted();
    const [thread, key] = [this.#thread, targetKey(target)];
    const id = `${thread} ${attempts++}`;
    const rank = 2 * priority + Number(wasRefused);
    const release = (outcome: RequestOutcome): void => {
      if (outcome.type === "answered") this.#pauses.delete(key);
      this.#report({ slot: "release", target, id, outcome });
    };
    try {
      // A reload opens another client on this thread, whose reset withdraws the waiting requests.
      while (
        !(await untilAborted(this.#call({ slot: "take", target, id, thread, rank }), [signal]))
      )
        signal.throwIfAborted();
    } catch (error) {
      release({ type: "other" });
      throw error;
    }
    const known = this.#pauses.get(key);
    return {
      isRevoked: () => (this.#pauses.get(key) ?? known) !== known,
      onFirstToken: (timeMs, isThrottled) =>
        this.#report({ slot: "first-token", target, id, timeMs, isThrottled }),
      release,
    };
  }

  /**
   * What a request's error says about the endpoint's load. If a quota names no time to wait, its pauses follow `backOff`,
   * with the jitter `chance`.
   */
  outcomeOf(target: ModelTarget, error: unknown, backOff: BackOff, chance: number): RequestOutcome {
    if (Object(error).code === "MESH_REMOTE_TIMEOUT") return { type: "timed-out" };
    if (!(error instanceof EndpointError)) return { type: "other" };
    const nowMs = this.#clock.nowMs();
    const [kind, waitMs] = [error.kind(nowMs), error.waitMs(nowMs)];
    if (kind === "busy") return { type: "busy", waitMs };
    if (kind === "transient" && error.status >= 500) return { type: "server-error" };
    if (kind !== "quota") return { type: "other" };
    const last = this.#pauses.get(targetKey(target));
    // Refusals during a pause belong to that pause.
    const count = last === undefined ? 1 : last.count + Number(last.untilMs <= nowMs);
    const pauseMs = waitMs ?? backOffMs(backOff, count, chance);
    const why = error.summary;
    setNewest(
      this.#pauses,
      targetKey(target),
      { untilMs: nowMs + pauseMs, why, count },
      MAX_MODELS,
    );
    return { type: "quota", pauseMs, why };
  }

  /** A report fails only where there is no queue: on the main thread, and in a mesh that has stopped. */
  #report(request: LimitRequest): void {
    this.#call(request).catch(() => {});
  }
}
