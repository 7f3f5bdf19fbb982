import type { ThreadContext } from "../../actors/thread/context.ts";
import type { ScaleProgress } from "../../base/api/services/scale-api.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_CURRENT } from "../../mailbox/layout.ts";
import type { ScalingPorts } from "./scaling.ts";

/** Polling interval, ms, and the number of consecutive polls for which an agent must be idle. */
const POLL_MS = 20;
const IDLE_POLLS = 3;

/** What draining needs. */
export interface DrainingPorts
  extends Pick<ScalingPorts, "thread" | "population" | "oldestOperationMs"> {
  readonly wait: (ms: number) => Promise<void>;
  readonly tell: (progress: ScaleProgress) => void;
}

/**
 * Routes traffic around agents and waits until they have finished their messages. Returns the agents that drained, and
 * those still busy after `drainMs`. All of them stay routed around.
 */
export async function drain(
  { thread, population, oldestOperationMs, wait, tell }: DrainingPorts,
  agents: readonly number[],
  drainMs: number,
): Promise<{ readonly quiet: readonly number[]; readonly busy: readonly number[] }> {
  population.keepOutside(agents, true);
  const markedMs = thread.ports.clock.nowMs();
  const total = agents.length;
  const idlePolls = new Map(agents.map((agent) => [agent, 0]));
  const isQuiet = (agent: number): boolean => (idlePolls.get(agent) ?? 0) >= IDLE_POLLS;
  for (let waitedMs = 0; ; waitedMs += POLL_MS) {
    // An operation that started earlier may still be in transit to any of them.
    const isClear = oldestOperationMs() > markedMs;
    for (const [agent, idle] of idlePolls)
      idlePolls.set(agent, isClear && isIdle(thread, agent) ? idle + 1 : 0);
    const quiet = agents.filter(isQuiet);
    tell({ action: "remove", phase: "draining", done: quiet.length, total, conflicts: 0 });
    if (quiet.length === total || waitedMs >= drainMs)
      return { quiet, busy: agents.filter((agent) => !isQuiet(agent)) };
    await wait(POLL_MS);
  }
}

function isIdle({ view, plan }: ThreadContext, agent: number): boolean {
  const { queueDepth, currentSinceMs } = view.registry;
  if (queueDepth[agent] > 0 || currentSinceMs[agent] > 0) return false;
  const control = controlOf(plan.memory.control, view.placement[agent]);
  return Atomics.load(control, CONTROL_CURRENT) !== agent + 1;
}
