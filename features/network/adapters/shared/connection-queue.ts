import type { Clock } from "../../../../base/api/actor/ports.ts";
import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { originOf } from "../../../../base/platform/http/http-pool.ts";
import { Semaphore } from "../../../../base/platform/http/semaphore.ts";

/** The default number of connections per thread and origin, for the agents that answer. */
export const DEFAULT_CONNECTIONS = 64;
/** The same for the agents that hang. */
export const DEFAULT_HUNG_CONNECTIONS = 1024;
/** A request hangs once it has taken this many times as long as the previous answer, and this share of its time limit. */
const [HUNG_FACTOR, HUNG_SHARE] = [4, 1 / 10];

/** The limits of a {@link ConnectionQueue}, for each origin. */
export interface ConnectionLimits {
  /** Concurrent requests of the agents that answer. */
  readonly answering: number;
  /** Concurrent requests of the agents whose previous request hung. */
  readonly hung: number;
  /** The time limit of a request, ms. */
  readonly timeoutMs: number;
}

/** Gives up a request's place. Call it once, when the request has ended with or without an answer. */
export type LeaveQueue = (wasAnswered: boolean) => void;

interface Origin {
  readonly answering: Semaphore;
  readonly hung: Semaphore;
  /** How long its latest answer took, ms. */
  answerMs: number;
}

/**
 * Limits the concurrent requests to each origin, so that agents that hang take no place of the others. A request that
 * hangs keeps its connection but gives up its place, and until its agent answers again, that agent has a separate queue.
 */
export class ConnectionQueue {
  readonly #limits: ConnectionLimits;
  readonly #clock: Clock;
  readonly #origins = new Map<string, Origin>();
  /** By requester: how long its latest answer took, ms. */
  readonly #answerMs = new Map<number, number>();
  readonly #hung = new Set<number>();

  constructor(limits: ConnectionLimits, clock: Clock) {
    this.#limits = limits;
    this.#clock = clock;
  }

  /** The concurrent requests to one origin of the agents that answer. */
  get connections(): number {
    return this.#limits.answering;
  }

  /** Resolves when a request to `url` may be sent. `requester` is a number for the agent. Rejects if `signal` aborts. */
  async enter(url: string, requester: number, signal?: AbortSignal): Promise<LeaveQueue> {
    const origin = this.#originOf(url);
    let place: Semaphore | undefined = this.#hung.has(requester) ? origin.hung : origin.answering;
    await place.enter(signal);
    const sentMs = this.#clock.nowMs();
    const release = (): void => {
      place?.leave();
      place = undefined;
    };
    const onHung = (): void => {
      this.#hung.add(requester);
      release();
    };
    const usualMs = this.#answerMs.get(requester) ?? origin.answerMs;
    const hungMs = Math.max(HUNG_FACTOR * usualMs, HUNG_SHARE * this.#limits.timeoutMs);
    const timer = place === origin.answering ? setTimeout(onHung, hungMs) : undefined;
    return (wasAnswered) => {
      clearTimeout(timer);
      // The client frees a connection only then. An earlier request would open another one.
      setImmediate(release);
      const tookMs = this.#clock.nowMs() - sentMs;
      if (wasAnswered) {
        origin.answerMs = tookMs;
        this.#answerMs.set(requester, tookMs);
        this.#hung.delete(requester);
      } else if (tookMs >= Math.min(hungMs, this.#limits.timeoutMs / 2)) this.#hung.add(requester);
    };
  }

  /**
   * {@link enter} for a request that is answered only after T. It takes a place of the agents that hang, because no
   * request behind it could leave before T.
   */
  async enterUntilT(url: string, signal: AbortSignal): Promise<LeaveQueue> {
    const { hung } = this.#originOf(url);
    await hung.enter(signal);
    return () => void setImmediate(() => hung.leave());
  }

  #originOf(url: string): Origin {
    return getOrCreate(this.#origins, originOf(url), () => ({
      answering: new Semaphore(this.#limits.answering),
      hung: new Semaphore(this.#limits.hung),
      answerMs: 0,
    }));
  }
}
