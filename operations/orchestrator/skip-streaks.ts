import { operationIdOf } from "../../actors/sending/shared-payloads.ts";
import { addressIn } from "../../actors/thread/addresses.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { describeSkips } from "../../base/api/mesh/skip-counts.ts";
import { isVacantPlace } from "../../base/coordination/registry/place-departures.ts";
import { isPerson } from "../../base/coordination/registry/timing-class.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { Gather } from "./gather.ts";
import { countSkips, type Skip } from "./skips.ts";

/** An agent is logged when this many operations in a row have skipped it. */
const STREAK = 3;
/** Agents that one line names; the others are counted. */
const MAX_NAMED = 10;
/** Least time between two lines, ms. An agent whose streak falls in between is logged if it is still skipped then. */
const PAUSE_MS = 10_000;

/** Logs agents that are skipped repeatedly, once for each streak. A successful operation would otherwise hide them. */
export function skipStreakLog(
  thread: ThreadContext,
): (gather: Gather, skips: readonly Skip[]) => void {
  /** By row: its skips in a row, or Infinity once they are logged. */
  const streaks = new Map<number, number>();
  let quietUntilMs = 0;
  thread.departures.onAgent((agent) => streaks.delete(agent));

  /** Records a finished operation, which reached all of its agents but `skips`. */
  return function record({ shares, plan }: Gather, skips: readonly Skip[]): void {
    if (streaks.size + skips.length === 0) return;
    const { view, ports, nowMs } = thread;
    const { agentsPerSector } = view.topology;
    const skipped = new Set(skips.map(({ agent }) => agent));
    for (const agent of streaks.keys()) {
      const share = shares.get(Math.floor(agent / agentsPerSector));
      if (share?.addresses(agent % agentsPerSector) && !skipped.has(agent)) streaks.delete(agent);
    }
    const due = skips.filter(({ agent, reason }) => {
      if (isVacantPlace(view, agent)) return false;
      // People are expected to miss a T that was chosen for machines.
      if (reason === "insufficient_lead_time" && isPerson(view.registry, agent)) return false;
      const streak = (streaks.get(agent) ?? 0) + 1;
      streaks.set(agent, streak);
      return streak >= STREAK && Number.isFinite(streak);
    });
    if (due.length === 0 || nowMs < quietUntilMs) return;
    quietUntilMs = nowMs + PAUSE_MS;
    for (const { agent } of due) streaks.set(agent, Number.POSITIVE_INFINITY);
    const skippedBy = countSkips(due);
    const agents = due.slice(0, MAX_NAMED).map(({ agent, reason, wouldNeedMs, availableMs }) => ({
      actor: addressIn(view, agent),
      reason,
      ...(wouldNeedMs !== undefined && { wouldNeedMs, availableMs }),
    }));
    // The earliest T of a quorum leaves out the slowest agents by design.
    const isByDesign =
      (plan.flags & OperationFlag.EARLIEST) !== 0 &&
      skippedBy.insufficient_lead_time === due.length;
    const who = due.length === 1 ? `${agents[0].actor} was` : `${due.length} agents were`;
    ports.log[isByDesign ? "info" : "warn"](
      { operationId: operationIdOf(plan.facts), count: due.length, skippedBy, agents },
      `${who} skipped in ${STREAK} operations in a row: ${describeSkips(skippedBy)}`,
    );
  };
}
