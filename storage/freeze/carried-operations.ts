import type { Cut, CutGather, CutOperation } from "../../base/api/mesh/cut.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { SectorShare } from "../../operations/orchestrator/gather.ts";

/** The operations that a mesh resumes when it starts from a cut. */
export interface CarriedOperations {
  /** Each with the progress of its sectors. */
  readonly operations: readonly { gather: CutGather; shares: ReadonlyMap<number, SectorShare> }[];
  /** The number of sector parts that are resent; each is accepted once more. */
  readonly parts: number;
}

/**
 * Prepares a cut's operations for the orchestrator to resume. A sector that was working on its part gets it again, with
 * its progress. A sector that had not been sent its part gets it for the first time. A sector that has sent its final
 * report is left alone. So is one that finished but whose report was lost, because its agents must not act twice.
 */
export function carriedOperations(cut: Cut, topology: Topology): CarriedOperations {
  const parts = new Map(cut.operations.map((part) => [keyOf(part.operation, part.sector), part]));
  let resent = 0;
  const operations = cut.gathers.map((gather) => {
    const shares = new Map<number, SectorShare>();
    for (const { sector, map, maps, final, sent } of gather.shares) {
      const share = new SectorShare(sector, topology.agentsPerSector);
      const part = parts.get(keyOf(gather.operation, sector));
      share.adopt(map, final || part === undefined ? maps : part.progress);
      share.final = final || (sent && part === undefined);
      share.carried = part !== undefined;
      if (part !== undefined && !final) resent++;
      shares.set(sector, share);
    }
    return { gather, shares };
  });
  return { operations, parts: resent };
}

function keyOf(operation: CutOperation["operation"], sector: number): string {
  return `${operation} ${sector}`;
}
