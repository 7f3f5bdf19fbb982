// What the three types of agent share: their messages, and the heartbeat that each sends to its cluster's gateway.
import type { ActorContext } from "mesh-30k";

export type Message =
  /** From the agent's own timer. */
  | { readonly type: "beat" }
  | { readonly type: "heartbeat"; readonly from: string }
  /** Asks a gateway how many agents it has heard since its start. */
  | { readonly type: "roll-call" }
  /** The operation: agents prepare in `receive`, and `act` at T. */
  | { readonly type: "save-power" };

const HEARTBEAT_MS = 5_000;

/** Timers end with an incarnation, so call this in both `init` and `restore`. */
export function startHeartbeats(ctx: ActorContext<Message>): void {
  ctx.timers.every(HEARTBEAT_MS, { type: "beat" });
}

/** The first agent of each cluster is its gateway. */
export function sendHeartbeat(ctx: ActorContext<Message>): void {
  const gateway = ctx.address.replace(/\d+$/, "1");
  ctx.tell(gateway, { type: "heartbeat", from: ctx.address });
}
