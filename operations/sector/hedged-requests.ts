import type { TimerTarget } from "../../actors/thread/timer-wheel.ts";
import type { ArrivalPlannerParts } from "./arrival-planner.ts";
import type { OpenParts } from "./open-parts.ts";
import type { OperationGates } from "./operation-gates.ts";
import type { Hedge, SectorOperation } from "./sector-operation.ts";

/** Delay after T before a straggler is hedged, and the interval between checks, ms. */
const LOOK_MS = 10;

/** The collaborators of {@link HedgedRequests}. */
export interface HedgedRequestsParts
  extends Pick<ArrivalPlannerParts, "thread" | "cells" | "turnRunner"> {
  readonly parts: OpenParts;
  readonly gates: OperationGates;
}

/**
 * Hedged requests for idempotent operations (Dean and Barroso, The Tail at Scale). After T, an idle READY agent of the
 * same cluster and class tries once on behalf of each straggler, and the first to finish counts. If agents act at T,
 * the hedging agent also acts, immediately.
 */
export class HedgedRequests implements TimerTarget {
  readonly #ports: HedgedRequestsParts;

  constructor(ports: HedgedRequestsParts) {
    this.#ports = ports;
  }

  /** Starts checking `part` for stragglers. */
  begin(part: SectorOperation): void {
    const { wheel, nowMs } = this.#ports.thread;
    if (part.open > 0 && !part.closed)
      part.hedgeTimer = wheel.schedule(nowMs + LOOK_MS, this, part.slot);
  }

  onTimer(slot: number): void {
    const part = this.#ports.parts.partIn(slot);
    if (part === undefined || part.closed || !this.#ports.gates.isOpen(part)) return;
    for (let bit = 0; bit < part.agents; bit++) {
      const isStraggler = part.waitsFor(bit) && !part.helped.has(bit);
      const peer = isStraggler ? this.#idlePeer(part, bit) : -1;
      if (peer < 0) continue;
      part.hedges.set(peer, { straggler: bit, acts: false });
      part.helped.add(bit);
      this.#ports.parts.enqueue(part, part.firstAgent + peer, part.priority);
    }
    this.begin(part);
  }

  /** Has a READY hedging agent act for its straggler; false if it has nothing more to do. */
  act(part: SectorOperation, peer: number, hedge: Hedge): boolean {
    const agent = part.firstAgent + peer;
    if (hedge.acts || !part.holds) return false;
    if (this.#ports.cells.cellOf(agent)?.behavior.act === undefined) return false;
    hedge.acts = true;
    this.#ports.parts.enqueue(part, agent, 3);
    return true;
  }

  /** Bit of an agent that can hedge for agent `bit`; −1 if its cluster has none. */
  #idlePeer(part: SectorOperation, bit: number): number {
    const { view, mailboxes } = this.#ports.thread;
    const { registry, topology, routes } = view;
    const { agentsPerCluster } = topology;
    const from = Math.floor(bit / agentsPerCluster) * agentsPerCluster;
    const straggler = part.firstAgent + bit;
    for (let peer = from; peer < from + agentsPerCluster; peer++) {
      const agent = part.firstAgent + peer;
      if (
        part.progress.trinary(peer) === 1 &&
        (!part.holds || !part.isYetToAct(peer)) &&
        !part.hedges.has(peer) &&
        mailboxes.depth[agent] === 0 &&
        !this.#ports.turnRunner.isBusy(agent) &&
        routes.isRoutable(agent) &&
        registry.class[agent] === registry.class[straggler] &&
        part.hasRequiredCapabilities(registry, agent)
      )
        return peer;
    }
    return -1;
  }
}
