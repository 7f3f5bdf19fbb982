/** During a rolling upgrade, work that this node's code cannot do waits until its sector has moved to a node that can. */
import type { AgentCell } from "../../../actors/cell/cell.ts";
import { deadlineOf } from "../../../actors/cell/current-message.ts";
import { ready } from "../../../base/api/actor/result.ts";
import { sectorOf } from "../../../base/coordination/topology/topology.ts";
import { FrameKind } from "../../../mailbox/frame.ts";
import { Count } from "../../../mailbox/layout.ts";
import { isOverflowed } from "../../../mailbox/overflow-store.ts";
import { errorReply } from "../calls/calls.ts";
import type { FeatureStatus } from "../calls/code-features.ts";
import { requestFeature } from "../calls/request-feature.ts";
import { entriesOf } from "../runs/waiting/waiting-calls.ts";
import { pause } from "../thread.ts";
import type { WorkerParts } from "../worker-parts.ts";

/** Interval at which a sector that is still waiting repeats its report to main, ms. */
const REPORT_MS = 1000;
/** A caller that waits for an absent node gets the error if less time is left, so that it does not time out instead, ms. */
const MIN_LEFT_MS = 2 * REPORT_MS;

/** One report of a missing feature to main. */
interface Report {
  readonly status: Promise<FeatureStatus>;
  /** Resolves when the next report is due. */
  readonly expired: Promise<void>;
}

/** See {@link upgradeWaits}. `loadError` is given if this code cannot load the agent, and so can run none of its calls. */
export type AwaitUpgrade = (
  cell: AgentCell,
  feature: string,
  hasCaller: boolean,
  loadError?: unknown,
) => Promise<void>;

/**
 * Returns a function that holds a turn whose call needs a feature (a kind, action or version) that this node lacks. The
 * unfinished call then moves with its sector to another node. The function resolves when the agent has left, when the
 * call's deadline has passed, or when waiting cannot help. If no node has the feature yet, only a call without a
 * waiting caller keeps waiting, and the callers behind it get `loadError`.
 */
export function upgradeWaits(parts: Pick<WorkerParts, "thread" | "callMain">): AwaitUpgrade {
  const { thread } = parts;
  /** The calls of one sector that need the same feature share a report for each interval. */
  const reports = new Map<string, Report>();

  function reportOf(sector: number, feature: string): Report {
    const key = `${sector} ${feature}`;
    let report = reports.get(key);
    if (report === undefined) {
      const status = requestFeature(parts, sector, feature);
      const expired = status.then(async (found) => {
        if (found !== "unknown") await pause(thread, REPORT_MS);
        reports.delete(key);
      });
      report = { status, expired };
      reports.set(key, report);
    }
    return report;
  }

  function mayWait(status: FeatureStatus, deadlineMs: number): boolean {
    if (status === "absent") return deadlineMs - thread.ports.clock.nowMs() > MIN_LEFT_MS;
    return status === "available";
  }

  /** Answers the calls in an agent's mailbox whose callers cannot wait. They would otherwise time out without a reason. */
  function failCallsBehind(row: number, status: FeatureStatus, error: unknown): void {
    const { view, mailboxes, replyRouter, counters, cycle, plan, context } = thread;
    for (const slot of entriesOf(thread, row)) {
      if (isOverflowed(slot) || view.custody.kindOf(slot) !== FrameKind.ASK) continue;
      if (mayWait(status, deadlineOf(view, slot))) continue;
      mailboxes.remove(row, (entry) => entry === slot);
      replyRouter.answer(slot, ready(errorReply(error, plan.maxPayloadBytes)), false);
      counters.counts[Count.HANDLED]++;
      cycle.finish(slot, true);
      context.nudge();
    }
  }

  return async function wait(cell, feature, hasCaller, loadError) {
    const sector = sectorOf(thread.view.topology, cell.self);
    const endMs = hasCaller ? cell.deadlineMs : Number.POSITIVE_INFINITY;
    while (cell.alive && thread.ports.clock.nowMs() < endMs) {
      const { status, expired } = reportOf(sector, feature);
      const found = await status;
      if (found === "unknown" || (hasCaller && !mayWait(found, endMs)) || !cell.alive) return;
      if (loadError !== undefined && found !== "available" && !thread.freezeBarrier.isFrozen)
        failCallsBehind(cell.self, found, loadError);
      cell.waitsFor(`a node whose kinds have ${feature}`);
      await expired;
    }
  };
}
