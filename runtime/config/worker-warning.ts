/** The warning for a small tree that confines the named agents to fewer workers. */
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { DEFAULT_SHAPE } from "../../base/coordination/topology/shape.ts";
import { defaultWorkers } from "./default-workers.ts";
import type { Settings } from "./options.ts";

/** Warns with MESH_FEW_WORKERS if the named agents would have more workers without the tree. */
export function warnOfUnusedWorkers(options: MeshOptions, { topology, workers }: Settings): void {
  if (topology.tree === undefined || topology.named === 0) return;
  const most = DEFAULT_SHAPE.sectors;
  const wanted = Math.min(options.workers ?? defaultWorkers(most), most);
  if (workers >= wanted) return;
  process.emitWarning(
    `the named agents run on ${workers} of ${wanted} workers, because a mesh has no more workers than its tree has ` +
      `sectors. Give a group of the tree \`clusters: ${wanted}\`, or set \`workers: ${workers}\` to accept this`,
    { code: "MESH_FEW_WORKERS" },
  );
}
