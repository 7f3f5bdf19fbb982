/** A node's limits on model requests: one queue and one pause for each endpoint and model. It runs on the main thread. */
import type { Clock, Log } from "../../../base/api/actor/ports.ts";
import type { ModelPause } from "../../../base/api/mesh/llm-api.ts";
import type { ModelTarget } from "../../../base/api/named/ai-port.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import { QUOTA_WINDOW_MS } from "./quota-pace.ts";
import { SlotQueue, type SlotRequest } from "./slot-queue.ts";

/** What a worker asks or reports. A reset concerns all models. */
export type LimitRequest =
  | Extract<SlotRequest, { slot: "reset" }>
  | (Exclude<SlotRequest, { slot: "reset" }> & { readonly target: ModelTarget });

/** The collaborators of {@link ModelLimits}. */
export interface ModelLimitsPorts {
  readonly clock: Clock;
  readonly later: Scheduler;
  readonly log: Log;
  /** Called when a response to this node has begun, extended or ended a pause. */
  onPauseChange(target: ModelTarget): void;
}

/** A message can name any model. Above this many, the limits of unused models are forgotten, oldest first. */
export const MAX_MODELS = 1024;

/** The key of a model's limit. */
export function targetKey({ endpoint, model }: ModelTarget): string {
  return `${endpoint} ${model}`;
}

/** The queues of all models that this node has used. */
export class ModelLimits {
  readonly #maxLimit: number;
  readonly #ports: ModelLimitsPorts;
  readonly #models = new Map<string, { readonly target: ModelTarget; readonly queue: SlotQueue }>();
  #isClosed = false;

  /** `maxLimit` is the most requests in flight to one model. */
  constructor(maxLimit: number, ports: ModelLimitsPorts) {
    this.#maxLimit = maxLimit;
    this.#ports = ports;
  }

  /** Handles a worker's request. */
  serve(request: LimitRequest): Promise<boolean> | undefined {
    if (request.slot !== "reset") return this.queueOf(request.target).serve(request);
    for (const { queue } of this.#models.values()) queue.serve(request);
    return undefined;
  }

  /** The pauses that are longer than a quota per minute would cause. */
  longPauses(): ModelPause[] {
    return [...this.#models.values()].flatMap(({ target, queue }) => {
      const { pause, waiting } = queue;
      return pause?.isLong ? { ...target, leftMs: pause.leftMs, why: pause.why, waiting } : [];
    });
  }

  /** The queue of a model, which is created at its first use. */
  queueOf(target: ModelTarget): SlotQueue {
    const known = this.#models.get(targetKey(target));
    if (known !== undefined) return known.queue;
    for (const [key, { queue }] of this.#models) {
      if (this.#models.size < MAX_MODELS) break;
      if (queue.isUnused) this.#models.delete(key);
    }
    const queue = this.#newQueue(target);
    if (this.#isClosed) queue.close();
    this.#models.set(targetKey(target), { target, queue });
    return queue;
  }

  /** Stops all timers, and gives no more slots. */
  close(): void {
    this.#isClosed = true;
    for (const { queue } of this.#models.values()) queue.close();
  }

  #newQueue(target: ModelTarget): SlotQueue {
    const { clock, later, log, onPauseChange } = this.#ports;
    const { endpoint, model } = target;
    return new SlotQueue(this.#maxLimit, {
      clock,
      later,
      onPauseChange: () => onPauseChange(target),
      onLongPause: (pauseMs, why) =>
        log.warn(
          { model, pauseMs, why },
          `${endpoint} says that a model's quota is used up; its calls are waiting, and one is tried every ${QUOTA_WINDOW_MS / 1000} s`,
        ),
      onKeepsRefusing: (refusals) =>
        log.warn({ model, refusals }, `${endpoint} refuses every request; calls are waiting`),
    });
  }
}
