// A swarm of calls against simulated chat endpoints, through the real slot queue, on a virtual clock.

import { backOffMs } from "../../base/platform/back-off.ts";
import { seededRandom } from "../../base/platform/clock.ts";
import type { RequestOutcome } from "../../features/llm/limit/adaptive-limit.ts";
import { SlotQueue } from "../../features/llm/limit/slot-queue.ts";

/** How an endpoint behaves. Without limits it takes every request at once. */
export interface SimulatedEndpoint {
  /** The time to the first token and the time from there to the end, ms. `chance` is in [0, 1). */
  readonly times: (chance: () => number, nowMs: number) => readonly [number, number];
  /** The requests that it works on at once. Further ones are refused, unless it `queues`. */
  readonly slots?: (nowMs: number) => number;
  readonly queues?: boolean;
  /** Takes one request from a quota, and returns 0, or else the time until there is room, ms. */
  readonly quota?: (nowMs: number) => number;
  /** Its refusals name neither the quota nor a wait. */
  readonly isTerse?: boolean;
  /** One way. Default 10 ms. */
  readonly networkMs?: number;
}

/** What a swarm has cost. */
export interface SwarmOutcome {
  readonly elapsedMs: number;
  readonly refusedShare: number;
  /** The sum of the times that the endpoint worked on requests, ms. */
  readonly workMs: number;
  /** The longest wait in the endpoint's own queue, ms. */
  readonly longestWaitMs: number;
}

const BACK_OFF = { firstMs: 500, mostMs: 30_000 };

/** A quota that is renewed in full at the start of every minute. */
export function fixedWindow(perMinute: number): (nowMs: number) => number {
  const used: number[] = [];
  return (nowMs) => {
    const minute = Math.floor(nowMs / 60_000);
    used[minute] = (used[minute] ?? 0) + 1;
    return used[minute] <= perMinute ? 0 : Math.ceil((60_000 - (nowMs % 60_000)) / 1000) * 1000;
  };
}

/** A quota that is renewed continuously, and saves up at most `burst` requests. */
export function tokenBucket(perMinute: number, burst: number): (nowMs: number) => number {
  let [tokens, lastMs] = [burst, 0];
  return (nowMs) => {
    tokens = Math.min(burst, tokens + ((nowMs - lastMs) * perMinute) / 60_000);
    lastMs = nowMs;
    if (tokens < 1) return ((1 - tokens) * 60_000) / perMinute;
    tokens--;
    return 0;
  };
}

/** Makes `calls` calls at once, and retries each as the model client does. */
export async function simulateSwarm(
  calls: number,
  endpoint: SimulatedEndpoint,
  seed = 1,
): Promise<SwarmOutcome> {
  const { networkMs = 10, slots = () => Number.POSITIVE_INFINITY } = endpoint;
  const { next: chance } = seededRandom(seed);
  /** Latest first. */
  const timers: { atMs: number; act: (() => void) | undefined }[] = [];
  const queued: (() => void)[] = [];
  let [nowMs, working, answered, refused] = [0, 0, 0, 0];
  let [workMs, longestWaitMs] = [0, 0];

  function later(delayMs: number, act: () => void): () => void {
    const timer: (typeof timers)[number] = { atMs: nowMs + delayMs, act };
    let [low, high] = [0, timers.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (timers[middle].atMs > timer.atMs) low = middle + 1;
      else high = middle;
    }
    timers.splice(low, 0, timer);
    return () => {
      timer.act = undefined;
    };
  }

  const queue = new SlotQueue(4096, {
    clock: { nowMs: () => nowMs },
    later,
    onPauseChange() {},
    onLongPause() {},
    onKeepsRefusing() {},
  });

  function attempt(call: number, refusals: number): void {
    const id = `${call} ${refusals}`;
    const rank = Math.min(1, refusals);
    void queue.serve({ slot: "take", id, thread: 1, rank })?.then(() => {
      const sentMs = nowMs;
      later(networkMs, () => arrive(id, sentMs, call, refusals));
    });
  }

  function arrive(id: string, sentMs: number, call: number, refusals: number): void {
    const isFull = working >= slots(nowMs);
    const quotaMs = endpoint.quota?.(nowMs) ?? 0;
    if (quotaMs === 0 && !isFull) work(id, sentMs);
    else if (quotaMs === 0 && endpoint.queues) queued.push(() => work(id, sentMs));
    else later(networkMs, () => refuse(id, endpoint.isTerse ? 0 : quotaMs, call, refusals + 1));
  }

  function refuse(id: string, quotaMs: number, call: number, refusals: number): void {
    refused++;
    const waitMs = quotaMs >= 100 ? quotaMs : backOffMs(BACK_OFF, 1, chance());
    const outcome: RequestOutcome =
      quotaMs > 0 ? { type: "quota", pauseMs: waitMs, why: "quota" } : { type: "busy" };
    queue.serve({ slot: "release", id, outcome });
    later(quotaMs > 0 ? 0 : backOffMs(BACK_OFF, refusals, chance()), () => attempt(call, refusals));
  }

  function work(id: string, sentMs: number): void {
    const [firstMs, restMs] = endpoint.times(chance, nowMs);
    working++;
    workMs += firstMs + restMs;
    longestWaitMs = Math.max(longestWaitMs, nowMs - sentMs - networkMs);
    later(firstMs + networkMs, () =>
      queue.serve({ slot: "first-token", id, timeMs: nowMs - sentMs, isThrottled: false }),
    );
    later(firstMs + restMs, () => {
      working--;
      while (queued.length > 0 && working < slots(nowMs)) queued.shift()?.();
      later(networkMs, () => {
        answered++;
        queue.serve({ slot: "release", id, outcome: { type: "answered" } });
      });
    });
  }

  for (let call = 0; call < calls; call++) attempt(call, 0);
  while (answered < calls) {
    // Lets the calls that got a slot send their requests.
    await Promise.resolve();
    const timer = timers.pop();
    if (timer === undefined) throw new Error(`${calls - answered} calls wait forever`);
    nowMs = timer.atMs;
    timer.act?.();
  }
  return { elapsedMs: nowMs, refusedShare: refused / (refused + calls), workMs, longestWaitMs };
}
