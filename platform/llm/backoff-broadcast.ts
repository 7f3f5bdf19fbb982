import type { Clock } from "../../api/actor/ports.ts";
import type { Nodes } from "../../api/mesh/node-api.ts";
import type { SharedBackoff } from "./shared-backoff.ts";

/** Rebroadcast interval while a pause lasts, ms. */
const AGAIN_MS = 1_000;

/** Dependencies of {@link BackoffBroadcast}. */
export interface BackoffBroadcastPorts {
  readonly pause: SharedBackoff;
  readonly nodes: Pick<Nodes, "tellOthers" | "onTold">;
  /** Identifies this pause among those of all agent modules. */
  readonly name: string;
  readonly clock: Clock;
}

/**
 * Shares a rate-limit pause among all nodes. Nodes broadcast the remaining time because their clocks differ, so transit
 * time lengthens the pause slightly.
 */
export class BackoffBroadcast {
  readonly #ports: BackoffBroadcastPorts;
  #timer: NodeJS.Timeout | undefined;

  constructor(ports: BackoffBroadcastPorts) {
    const { nodes, name, pause, clock } = ports;
    this.#ports = ports;
    // Not rebroadcast, because each hop would lengthen the pause.
    nodes.onTold(name, (leftMs) => pause.begin(clock.nowMs() + Number(leftMs)));
  }

  /** Broadcasts a pause that began on this node, and repeats it for nodes that join while it lasts. */
  tell(): void {
    const { pause, nodes, name, clock } = this.#ports;
    clearTimeout(this.#timer);
    const leftMs = pause.waitMs(clock.nowMs());
    if (leftMs === 0) return;
    nodes.tellOthers(name, leftMs);
    this.#timer = setTimeout(() => this.tell(), AGAIN_MS).unref();
  }

  close(): void {
    clearTimeout(this.#timer);
  }
}
