/** Notices a data directory that changes between a single mesh and a node of several. Its states do not follow. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { MeshError } from "../../base/api/actor/errors.ts";
import { isNamedRow, type Topology } from "../../base/coordination/topology/topology.ts";
import type { MeshJournal } from "../../storage/journal/journal.ts";
import { JOURNAL_DIRECTORY } from "../../storage/journal/journal-files.ts";

/** Only a node writes these files of the journal's directory. They are spelled out, so that a single mesh loads no code of nodes. */
const NODE_FILES = ["log", "alone", "sectors"];

const HOW_TO_MOVE =
  'restore a backup into a new directory (see "Moving to several machines" in docs/multi-node.md)';

/**
 * Throws MESH_JOURNAL_MISMATCH if a node would discard the states of a single mesh's fixed agents. Throws MESH_NODE_ALONE
 * if a node's directory starts as a single mesh.
 */
export function checkDirectoryUse(dataDir: string, journal: MeshJournal, topology: Topology): void {
  const wasNode = NODE_FILES.some((name) => existsSync(join(dataDir, JOURNAL_DIRECTORY, name)));
  const isNode = journal.tail !== undefined;
  if (wasNode && !isNode)
    throw new MeshError(
      "MESH_NODE_ALONE",
      `the data directory ${dataDir} belongs to one of several nodes, and lacks the states of the others. ` +
        `Check nodes, --join or DATABASE_URL. To go back to one node, ${HOW_TO_MOVE}`,
    );
  if (wasNode || !isNode) return;
  const states = journal.cut?.snapshots.filter(({ agent }) => !isNamedRow(topology, agent)) ?? [];
  if (states.length > 0)
    throw new MeshError(
      "MESH_JOURNAL_MISMATCH",
      `nodes: the data directory ${dataDir} has the states of ${states.length} fixed agents of a single mesh, which a node would discard. ` +
        `To keep them, start without nodes and ${HOW_TO_MOVE}. To start empty, use a new data directory`,
    );
}
