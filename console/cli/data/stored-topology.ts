/** The names of a stopped mesh. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { topologyWithMembers } from "../../../base/coordination/topology/stored-members.ts";
import type { Topology } from "../../../base/coordination/topology/topology.ts";
import { JOURNAL_LOCK } from "../../../base/platform/files/data-paths.ts";
import { whileLocked } from "../../../base/platform/locks/directory-lock.ts";
import { cutOfJournal } from "../../../storage/journal/journal-cut.ts";
import { JOURNAL_DIRECTORY } from "../../../storage/journal/journal-files.ts";
import { StoppedJournal } from "../../../storage/journal/stopped-journal.ts";

/**
 * The tree and the members that the journal of a data directory has; undefined if no mesh has run there. Rejects if a mesh
 * is using the directory, or if the journal is damaged.
 */
export async function storedTopology(dataDir: string): Promise<Topology | undefined> {
  if (!existsSync(join(dataDir, JOURNAL_DIRECTORY))) return undefined;
  return whileLocked(join(dataDir, JOURNAL_LOCK), async () => {
    const recovered = new StoppedJournal(dataDir).recover();
    return recovered.mesh && topologyWithMembers(cutOfJournal(recovered, "arrival", 0));
  });
}
