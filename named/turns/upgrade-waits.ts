import type { AgentCell } from "../../actors/cell.ts";
import { sectorOf } from "../../coordination/topology/topology.ts";
import type { FeatureRequest } from "../calls/code-features.ts";
import { pause } from "../thread.ts";
import type { WorkerParts } from "../worker-parts.ts";

/** Interval between reports of a sector that is still waiting, ms. */
const REPORT_MS = 1000;

/** Holds calls that this node's code cannot run during a rolling upgrade. They move with their sector, unfinished. */
export function upgradeWaits({
  thread,
  callMain,
}: WorkerParts): (cell: AgentCell, feature: string, mayWait: boolean) => Promise<void> {
  /** The calls of one sector that need the same feature share a report. */
  const reports = new Map<string, Promise<boolean>>();

  async function sendReport(request: FeatureRequest): Promise<boolean> {
    if ((await callMain(request).catch(() => true)) !== true) return false;
    await pause(thread, REPORT_MS);
    return true;
  }

  /** Asks for the sector to move. With `mayWait`, resolves only when the agent has left, or no node has the feature. */
  return async function wait(cell, feature, mayWait) {
    const sector = sectorOf(thread.view.topology, cell.self);
    for (let isWanted = thread.plan.hasNodes; isWanted && cell.alive; ) {
      const key = `${sector} ${feature}`;
      const report =
        reports.get(key) ??
        sendReport({ type: "missing feature", sector, feature }).finally(() => reports.delete(key));
      reports.set(key, report);
      if (mayWait) cell.waitsFor(`a node whose kinds have ${feature}`);
      isWanted = mayWait && (await report);
    }
  };
}
