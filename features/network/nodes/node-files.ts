import type { JournalReader } from "../../../storage/journal/journal-files.ts";
import { ALONE, readAloneMark } from "../../../storage/journal/journal-tail.ts";
import { ID_FILE, readMeshId } from "./postgres/mesh-registration.ts";
import { readSectorsFile, SECTORS_FILE } from "./replication/disk-sectors.ts";
import { NOTE, readNoted } from "./replication/journal-replicator.ts";

/** The files that a node has next to its journal, each with the function that reads it or throws MESH_JOURNAL_CORRUPT. */
export const NODE_FILES: Readonly<Record<string, (files: JournalReader) => unknown>> = {
  [ALONE]: readAloneMark,
  [ID_FILE]: readMeshId,
  [NOTE]: readNoted,
  [SECTORS_FILE]: readSectorsFile,
};
