import type { Clock } from "../../api/actor/ports.ts";
import type { Nodes } from "../../api/mesh/node-api.ts";
import type { SharedBackoff } from "./shared-backoff.ts";

/** Rebroadcast interval while a pause lasts, ms. */
const AGAIN_MS = 1_000;

/** This node's side of a shared pause. */
export interface BackoffBroadcast {
  /** Broadcasts a pause that began on this node, and repeats it for nodes that join while it lasts. */
  tell(): void;
  close(): void;
}

/**
 * Shares a rate-limit pause among all nodes. Nodes broadcast the remaining time because their clocks differ, so transit
 * time lengthens the pause slightly. `name` identifies it among those of all agent modules.
 */
export function broadcastBackoff(
  pause: SharedBackoff,
  nodes: Pick<Nodes, "tellOthers" | "onTold">,
  name: string,
  clock: Clock,
): BackoffBroadcast {
  let timer: NodeJS.Timeout | undefined;
  // Not rebroadcast, because each hop would lengthen the pause.
  nodes.onTold(name, (leftMs) => pause.begin(clock.nowMs() + Number(leftMs)));
  function tell(): void {
    clearTimeout(timer);
    const leftMs = pause.waitMs(clock.nowMs());
    if (leftMs === 0) return;
    nodes.tellOthers(name, leftMs);
    timer = setTimeout(tell, AGAIN_MS).unref();
  }
  return { tell, close: () => clearTimeout(timer) };
}
