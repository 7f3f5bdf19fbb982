import type { WorkerParts } from "../worker-parts.ts";
import type { FeatureStatus } from "./code-features.ts";

/** Asks for the sector to move to a node that has the feature. Never rejects. */
export async function requestFeature(
  { thread, callMain }: Pick<WorkerParts, "thread" | "callMain">,
  sector: number,
  feature: string,
): Promise<FeatureStatus> {
  if (!thread.plan.hasNodes) return "unknown";
  try {
    return (await callMain({ type: "missing feature", sector, feature })) as FeatureStatus;
  } catch {
    // Main is stopping, so the work continues on another node or at the next start.
    return "available";
  }
}
