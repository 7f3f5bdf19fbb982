/** What a freeze does about agents in other processes, which act at T by their own clocks. */

import type { ThreadContext } from "../../actors/thread/context.ts";
import { MARK_READY, MARK_SENT, markIn } from "../../base/coordination/registry/operation-mark.ts";
import { FLAG_ACTS } from "../../base/coordination/registry/registry.ts";
import { AVOIDED_MARKS, FROZEN_MARKS } from "../../base/coordination/routing/routes.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import type { Gather } from "../../operations/orchestrator/gather.ts";

/** Time that devices get to confirm a withdrawal, and the time between two checks, ms. */
const [CONFIRM_MS, CHECK_MS] = [2000, 10];

/** The planned acts of this node's devices and services. */
export interface DeviceActs {
  /** Withdraws the acts of the agents that are frozen now, and has those of the others sent again. */
  follow(isFrozen: (name: string) => boolean): void;
  readonly unstopped: number;
  readonly awaitsConfirmation: boolean;
}

/** The dependencies of {@link OutsideActs}. */
export interface OutsideActsPorts {
  readonly thread: Pick<ThreadContext, "view" | "ports">;
  readonly later: Scheduler;
  readonly gathers: { readonly all: readonly Gather[] };
  readonly isAvoided: (name: string) => boolean;
  readonly deviceActs: () => DeviceActs | undefined;
}

/** Withdraws the acts of frozen and avoided devices. The adapters' protocols have no way to do that, so their agents are only counted. */
export class OutsideActs {
  readonly #ports: OutsideActsPorts;
  #isAllFrozen = false;

  constructor(ports: OutsideActsPorts) {
    this.#ports = ports;
  }

  /** Call it when a freeze of the whole mesh begins, and after its thaw. A pause for a snapshot is no freeze. */
  setAllFrozen(isAllFrozen: boolean): void {
    this.#isAllFrozen = isAllFrozen;
    this.followParts();
  }

  /** Call it after a part has been frozen or thawed, and after a route has changed. */
  followParts(): void {
    const { thread, deviceActs, isAvoided } = this.#ports;
    const { names, routes } = thread.view;
    const isSetAside = (name: string): boolean => {
      if (this.#isAllFrozen || isAvoided(name)) return true;
      const row = routes.isClear ? -1 : (names?.rowOf(name) ?? -1);
      return row >= 0 && (this.#isFrozen(row) || routes.isAvoided(row, ~AVOIDED_MARKS));
    };
    deviceActs()?.follow(isSetAside);
  }

  /** Waits for the devices to confirm, and counts the frozen outside agents that may act all the same. */
  async countUnstopped(): Promise<number> {
    const { thread, later, deviceActs } = this.#ports;
    const { clock, log } = thread.ports;
    const adapters = this.#countToldAdapters();
    const endMs = clock.nowMs() + CONFIRM_MS;
    while (deviceActs()?.awaitsConfirmation && clock.nowMs() < endMs)
      await pauseOn(later, CHECK_MS);
    const devices = deviceActs()?.unstopped ?? 0;
    if (devices + adapters > 0)
      log.warn(
        { devices, adapters },
        "a freeze did not stop all outside agents, which may still act at T",
      );
    return devices + adapters;
  }

  /** The frozen agents of adapters that have been sent a T, and have not reported an act. */
  #countToldAdapters(): number {
    const { registry, remoteSigns, topology } = this.#ports.thread.view;
    const told = new Set<number>();
    for (const { operation, plan, shares } of this.#ports.gathers.all) {
      for (const share of plan.arrivalMs === 0 ? [] : shares.values()) {
        for (const bit of share.bits()) {
          const agent = share.sector * share.agents + bit;
          const isAdapter =
            remoteSigns.hasRemote[agent] === 1 && (registry.flags[agent] & FLAG_ACTS) !== 0;
          if (!isAdapter || isNamedRow(topology, agent) || !this.#isFrozen(agent)) continue;
          const mark = markIn(registry.mark[agent], operation);
          if (mark === MARK_SENT || mark === MARK_READY) told.add(agent);
        }
      }
    }
    return told.size;
  }

  #isFrozen(row: number): boolean {
    return this.#isAllFrozen || (this.#ports.thread.view.routes.marks[row] & FROZEN_MARKS) !== 0;
  }
}
