import { MAX_LISTENER_MS } from "../../../../actors/events/listener-line.ts";
import type { CallWait, MovedCalls } from "../../../../actors/events/moved-calls.ts";
import type { Clock } from "../../../../base/api/actor/ports.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import type { NodeRpc } from "../transport/node-rpc.ts";

const OPEN_CALLS = "sector.openListenerCalls";
/** Polling interval while a call is open, ms. */
const POLL_MS = 200;
/** The most agents that an answer names. With more, all of the sector's agents continue to wait. */
const MAX_NAMED = 1000;

/** Asks the live `nodes` for their open calls, and lets each agent continue that has none. Never rejects. */
export type AwaitListeners = (
  wait: CallWait,
  nodes: () => readonly string[],
  isWanted: () => boolean,
) => Promise<void>;

/** Answers other nodes' questions about this node's {@link MovedCalls}, and returns the function that asks them. */
export function listenerWaits(
  rpc: NodeRpc,
  calls: MovedCalls,
  later: Scheduler,
  clock: Clock,
): AwaitListeners {
  rpc.handlers[OPEN_CALLS] = (sector: number): string[] | null => {
    const agents = calls.agentsOf(sector);
    return agents.length > MAX_NAMED ? null : agents;
  };

  return async (wait, nodes, isWanted) => {
    const endMs = clock.nowMs() + MAX_LISTENER_MS;
    // A node that is live and silent may have a call of any agent.
    const busyOn = async (node: string): Promise<string[]> => {
      const answer = await rpc.ask(node, OPEN_CALLS, [wait.sector]).catch(() => null);
      return (answer as string[] | null) ?? (nodes().includes(node) ? [...wait.agents] : []);
    };
    while (wait.agents.size > 0 && isWanted() && clock.nowMs() < endMs) {
      const elsewhere = await Promise.all(nodes().map(busyOn));
      calls.narrow(wait, new Set([calls.agentsOf(wait.sector), ...elsewhere].flat()));
      if (wait.agents.size > 0) await pauseOn(later, POLL_MS);
    }
    calls.narrow(wait, new Set());
  };
}
