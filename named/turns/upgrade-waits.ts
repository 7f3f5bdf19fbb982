/** During a rolling upgrade, work that this node's code cannot do waits until its sector has moved to a node that can. */
import type { AgentCell } from "../../actors/cell.ts";
import { sectorOf } from "../../coordination/topology/topology.ts";
import type { FeatureStatus } from "../calls/code-features.ts";
import { requestFeature } from "../calls/request-feature.ts";
import { pause } from "../thread.ts";
import type { WorkerParts } from "../worker-parts.ts";

/** Interval at which a sector that is still waiting repeats its report to main, ms. */
const REPORT_MS = 1000;

/** One report of a missing feature to main. */
interface Report {
  readonly status: Promise<FeatureStatus>;
  /** Resolves when the next report is due. */
  readonly expired: Promise<void>;
}

/** See {@link upgradeWaits}. */
export type AwaitUpgrade = (cell: AgentCell, feature: string, hasCaller: boolean) => Promise<void>;

/**
 * Returns a function that holds a turn whose call needs a feature (a kind, action or version) that this node lacks. The
 * unfinished call then moves with its sector to another node. The function resolves when the agent has left, when the
 * call's deadline has passed, or when waiting cannot help. If no node has the feature yet, only a call without a
 * waiting caller keeps waiting.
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

  return async function wait(cell, feature, hasCaller) {
    const sector = sectorOf(thread.view.topology, cell.self);
    const endMs = hasCaller ? cell.deadlineMs : Number.POSITIVE_INFINITY;
    while (cell.alive && thread.ports.clock.nowMs() < endMs) {
      const { status, expired } = reportOf(sector, feature);
      const found = await status;
      if (found === "unknown" || (found === "awaited" && hasCaller) || !cell.alive) return;
      cell.waitsFor(`a node whose kinds have ${feature}`);
      await expired;
    }
  };
}
