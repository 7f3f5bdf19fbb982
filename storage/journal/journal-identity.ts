/** What a journal records about its mesh, so that a later start can tell whether it fits. */

import { createHash, randomInt } from "node:crypto";
import { basename } from "node:path";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { createTopology, topologySize } from "../../base/coordination/topology/topology.ts";
import type { RefTable } from "../../base/coordination/topology/tree-refs.ts";
import { topologyFrom } from "../freeze/cut-topology.ts";
import type { JournalMesh, RecoveredJournal } from "./journal-recovery.ts";
import type { JournalSettings } from "./journal-settings.ts";
import { carriedClocks } from "./run-clocks.ts";

/** The distance between journal ids. A journal with more runs continues in the next id's numbers, as rarely taken as its own. */
export const RUNS: number = 2 ** 16;
/** The number of journal ids. */
const JOURNALS = 2 ** 28;

/** The record of the run that follows the `recovered` one. */
export function meshOf(
  settings: JournalSettings,
  options: MeshOptions,
  recovered: RecoveredJournal,
  refs: RefTable | undefined,
): JournalMesh {
  const { moduleOf, modules } = settings;
  const given = topologyFrom(options);
  const { classes } = given;
  return {
    // Larger than any run number, so that runs from before journals had ids still sort first.
    id: recovered.mesh?.id ?? randomInt(1, JOURNALS) * RUNS,
    run: (recovered.mesh?.run ?? 0) + 1,
    epoch: recovered.epoch,
    ...carriedClocks(recovered.mesh, recovered.live.origins),
    topology: {
      ...(refs && { refs }),
      ...topologySize(createTopology(given)),
      ...(classes !== undefined && { classes }),
    },
    modules: modules.map(moduleName),
    moduleOf: createHash("sha256")
      .update(moduleOf ?? "")
      .digest("hex"),
  };
}

/** A location-independent module name: the file name, or the digest of a `data:` URL. */
export function moduleName(url: string): string {
  if (url.startsWith("data:")) return `data:${createHash("sha256").update(url).digest("hex")}`;
  return basename(new URL(url).pathname);
}
