/** The start of a node whose database or disk may have gone back in time. See `features/network/nodes/postgres/database-mark.ts`. */

import { existsSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { MeshError } from "../../base/api/actor/errors.ts";
import { schemaVersion } from "../../base/platform/databases/postgres-migrations.ts";
import type { StorePlan } from "../../base/platform/databases/store-plan.ts";
import { whenFree } from "../../base/platform/deploys.ts";
import { readIfPresent, syncDirectory } from "../../base/platform/files/atomic-write.ts";
import { STORE_ANCHOR } from "../../base/platform/files/data-paths.ts";
import { markValues } from "../../features/network/nodes/postgres/database-mark.ts";
import { markPathOf, readMark } from "../../features/network/nodes/postgres/mark-file.ts";
import { MeshDatabase } from "../../features/network/nodes/postgres/mesh-database.ts";
import { ID_FILE } from "../../features/network/nodes/postgres/mesh-registration.ts";
import { isDiskOutdated } from "../../features/network/nodes/postgres/outdated-disk.ts";
import { NODES_SCHEMA, SQL } from "../../features/network/nodes/postgres/schema.ts";
import { assertUnlocked, setJournalAside } from "../../storage/journal/journal-directory.ts";
import { JOURNAL_DIRECTORY } from "../../storage/journal/journal-files.ts";

/** A node that is about to start. */
export interface MarkedStart {
  readonly plan: StorePlan;
  readonly mesh: string;
  readonly dataDir: string;
  readonly dataWaitMs: number;
  /** Whether it starts empty or from a mesh snapshot, and so does not continue its journal. */
  readonly beginsAgain: boolean;
  /** Whether it has named agents, which are stored in the database. */
  readonly hasAgents: boolean;
  readonly signal: AbortSignal | undefined;
}

/**
 * If the database is behind the directory or ahead of it, sets the journal and the head of the conflict chain aside, and
 * warns. Changes nothing in the database. Rejects with MESH_DATA_IN_USE, or with MESH_STORE, also if the database is empty.
 */
export async function followDatabase(start: MarkedStart): Promise<void> {
  const { plan, mesh, dataDir, dataWaitMs, beginsAgain, signal } = start;
  const hasMark = existsSync(markPathOf(dataDir));
  // A node's directory may lack the mark.
  const hasMeshId = existsSync(join(dataDir, JOURNAL_DIRECTORY, ID_FILE));
  if (!hasMark && !(start.hasAgents && hasMeshId)) return;
  // An earlier process may still be writing the mark.
  await whenFree(() => assertUnlocked(dataDir), "MESH_DATA_IN_USE", dataWaitMs, signal);
  const found = await MeshDatabase.use(plan, mesh, (database) => compare(dataDir, database));
  if (found === "empty" && !hasMark) return;
  if (found === "empty" && !beginsAgain)
    throw new MeshError(
      "MESH_STORE",
      `store ${plan.shown} has no mesh named ${mesh}, although the data directory ${dataDir} has run on one. ` +
        "Check the URL and the mesh's name, or restore the database first. To start empty, use a new data directory",
    );
  if (found === "current") return;
  // The head goes first, because the mark must stay until all is done.
  const [anchor, journal] = [join(dataDir, STORE_ANCHOR), join(dataDir, JOURNAL_DIRECTORY)];
  if (existsSync(anchor)) renameSync(anchor, join(journal, STORE_ANCHOR));
  syncDirectory(dataDir);
  if (beginsAgain) return rmSync(markPathOf(dataDir), { force: true });
  const aside = setJournalAside(dataDir);
  const outcome = `The node continues from what the database has. Its journal was moved to ${aside}, which you can delete`;
  if (found === "ahead")
    process.emitWarning(
      `the data directory ${dataDir} is older than store ${plan.shown}, as after a return to a disk snapshot or a power cut. ${outcome}`,
      { code: "MESH_DISK_BEHIND" },
    );
  else
    process.emitWarning(
      `store ${plan.shown} lacks commits that it had confirmed to this node, as after a restore or a failover. ${outcome}`,
      { code: "MESH_STORE_BEHIND" },
    );
}

async function compare(
  dataDir: string,
  database: MeshDatabase,
): Promise<"empty" | "behind" | "ahead" | "current"> {
  const hasTables = (await schemaVersion(database.client, NODES_SCHEMA)) > 0;
  const [row] = hasTables ? await database.query(SQL.mesh) : [];
  if (row === undefined) return "empty";
  const mark = readMark(dataDir);
  // Registration refuses another mesh's database, and a mesh on JetStream repairs its store from the disks.
  const isOwn = row.id === readIfPresent(join(dataDir, JOURNAL_DIRECTORY, ID_FILE));
  if (!isOwn || row.shared_store !== "postgres") return "current";
  if (mark === "void") return "behind";
  // This comes first, because the database may have deleted the entry that an old disk has marked.
  if (await isDiskOutdated(dataDir, mark, database)) return "ahead";
  const [{ has_mark }] = await database.query(SQL.hasMark, ...markValues(mark));
  return has_mark === true ? "current" : "behind";
}
