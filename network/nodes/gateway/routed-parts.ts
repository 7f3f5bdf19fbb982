/** Applies the routes to a part before it goes to a node of 0.9.0 or earlier, whose sectors do not apply them at the send. */

import { type Gather, SectorShare } from "../../../actors/operations/orchestrator/gather.ts";
import { ProgressMap } from "../../../actors/operations/sector/sector-progress.ts";
import { routeBitsOf } from "../../../actors/operations/sector/send-routes.ts";
import type { ThreadContext } from "../../../actors/thread/context.ts";

/** Marks as skipped the unfinished agents of a part that the routes exclude now. */
export function skipUnroutable(thread: ThreadContext, gather: Gather, share: SectorShare): void {
  const routable = routableOf(thread, gather, share);
  const skips = new SectorShare(share.sector, share.agents);
  for (const bit of share.bits())
    if (!routable.addresses(bit) && !share.has(ProgressMap.DONE, bit))
      skips.note(ProgressMap.SKIPPED, bit);
  gather.mergeProgress(share.sector, skips.maps, false);
  share.carried = true;
}

/** The agents of a part that the routes admit now. */
export function routableOf(
  thread: ThreadContext,
  { plan }: Gather,
  share: SectorShare,
): SectorShare {
  const { sector, agents } = share;
  const routeBits = routeBitsOf(thread, plan.facts);
  const routable = new SectorShare(sector, agents);
  for (const bit of share.bits())
    if (routeBits.every((route) => thread.view.routes.isRoutable(sector * agents + bit, route)))
      routable.add(bit);
  return routable;
}
