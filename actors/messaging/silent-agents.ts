import { isDeviceRow } from "../../base/coordination/planning/device-traffic.ts";
import type { Registry } from "../../base/coordination/registry/registry.ts";
import { isPerson } from "../../base/coordination/registry/timing-class.ts";
import { FROZEN_MARKS } from "../../base/coordination/routing/routes.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_CURRENT, CONTROL_SINCE_F64 } from "../../mailbox/layout.ts";
import type { ThreadContext } from "../thread/context.ts";
import { stalledMs } from "../thread/stalls.ts";

/**
 * Whether it is the agent's own fault that a message sent `waitedMs` ago has no answer: one of its turns has run for
 * much longer than the agent needs. A message that only waited for the worker is no evidence, and neither is a turn
 * that waits for another agent. False for an agent of another node. Reads shared memory only, from any thread.
 */
export function isSilent(thread: ThreadContext, agent: number, waitedMs: number): boolean {
  const { registry, routes, placement, topology } = thread.view;
  if (placement[agent] === 0 || registry.waitsOn[agent] >= 0) return false;
  if ((routes.marks[agent] & FROZEN_MARKS) !== 0) return false;
  // A silent device goes offline by itself, and shares nothing with the others of its cluster.
  if (isDeviceRow(topology, registry, agent)) return false;
  return isTooLong(registry, agent, Math.min(waitedMs, ownTurnMs(thread, agent, waitedMs)));
}

/** How long the agent's open turn, or one that it abandoned within `withinMs`, has run, excluding stalls, ms. */
function ownTurnMs({ view, plan, ports }: ThreadContext, agent: number, withinMs: number): number {
  const { registry, placement, threadDoubles } = view;
  const nowMs = ports.clock.nowMs();
  const worker = threadDoubles[placement[agent]];
  const running = Atomics.load(controlOf(plan.memory.control, placement[agent]), CONTROL_CURRENT);
  if (running === agent + 1) {
    const sinceMs = worker[CONTROL_SINCE_F64];
    return nowMs - sinceMs - stalledMs(threadDoubles[0], sinceMs, nowMs);
  }
  const abandonedMs = registry.abandonedSinceMs[agent];
  const sinceMs = abandonedMs >= nowMs - withinMs ? abandonedMs : registry.currentSinceMs[agent];
  if (sinceMs === 0) return 0;
  // Bounded, so that a turn that never ends is also found on a worker that never catches up.
  const backlogMs = Math.min(stalledMs(worker, sinceMs, nowMs), CRASHED_AFTER_MS);
  return nowMs - sinceMs - Math.max(backlogMs, stalledMs(threadDoubles[0], sinceMs, nowMs));
}

/** A timeout shorter than this says nothing about the agent, ms. */
const MIN_SILENCE_MS = 100;

/** An agent with no sign of life for this long is considered crashed, ms. */
export const CRASHED_AFTER_MS = 30_000;

/** Whether `waitedMs` is too long for this agent, rather than the caller being impatient. Never true of a human. */
export function isTooLong(registry: Registry, agent: number, waitedMs: number): boolean {
  if (isPerson(registry, agent)) return false;
  const processingMs = registry.processingMs[agent];
  const queuedMs = Math.max(
    registry.queuedWorkMs[agent],
    registry.queueDepth[agent] * processingMs,
  );
  const needsMs = 2 * registry.latencyMs[agent] + queuedMs + processingMs;
  return waitedMs >= Math.min(CRASHED_AFTER_MS, Math.max(MIN_SILENCE_MS, 2 * needsMs));
}
