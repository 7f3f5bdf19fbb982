/** A node's use of the store that all nodes share for named agents. Without kinds, these functions do nothing. */

import { backOffMs } from "../../../../base/platform/back-off.ts";
import type { SharedStore } from "../../../named/stores/store.ts";
import { MARGIN } from "../leases/lease-records.ts";
import type { NodeParts } from "../node-parts.ts";
import type { CutStart } from "./cut-start.ts";

const RETRY_BACK_OFF = { firstMs: 50, mostMs: 2_000 };

/** The dependencies of these functions. */
export interface StoreFencePorts extends NodeParts<"leases" | "clock" | "wait" | "log"> {
  readonly store: SharedStore | undefined;
}

/** Resolves when no earlier holder can write the sector's agents, or when this node no longer `holds` it. */
export async function acquireSector(
  { store, leases, clock, wait, log }: StoreFencePorts,
  sector: number,
  holds: () => boolean,
): Promise<void> {
  const isLeased = (): boolean => holds() && clock.nowMs() < leases.validUntilMs;
  for (let tries = 1, isReported = false; store !== undefined && holds(); tries++) {
    try {
      if (await store.acquire(sector, isLeased)) return;
    } catch (error) {
      const fields = { sector: sector + 1, error: String(error) };
      if (!isReported) log.error(fields, "a sector cannot start until the store is back");
      isReported = true;
    }
    await wait(backOffMs(RETRY_BACK_OFF, tries));
  }
}

/**
 * Replaces the store's named agents with those of `cut`, or with none, and keeps the old ones aside. Does nothing if
 * another node has begun to run sectors.
 */
export async function resetStore(
  { store, leases, clock }: StoreFencePorts,
  cut: CutStart | undefined,
): Promise<void> {
  const isAlone = (): boolean =>
    leases.nodes.every(({ name, sectors, changedMs }) => {
      const isSilent = changedMs < clock.nowMs() - leases.longestMs * MARGIN;
      return name === leases.name || sectors === 0 || isSilent;
    });
  await store?.reset(cut?.name, cut?.stored ?? [], isAlone);
}
