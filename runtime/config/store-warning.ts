/** The warning for a `store` that looks as if it kept the named agents, but does not. */
import type { MeshOptions } from "../../api/mesh/mesh-api.ts";
import { hasKinds } from "./remote-kinds.ts";

/** Warns with MESH_STORE_WITHOUT_NODES if the options have kinds and a `store`, but no `nodes`. */
export function warnOfStoreWithoutNodes(options: MeshOptions): void {
  const { store, nodes, dataDir } = options;
  if (store === undefined || nodes !== undefined || !hasKinds(options)) return;
  const place =
    dataDir === undefined
      ? "in memory, and are lost with the process"
      : `on the local disk, in ${dataDir}, and are lost with it`;
  process.emitWarning(
    `store is set without nodes, so the database keeps only the conflict log. The named agents are ${place}. ` +
      "To keep them in the database, set `nodes: {}` and a dataDir (start --join store)",
    { code: "MESH_STORE_WITHOUT_NODES" },
  );
}
