import { existsSync } from "node:fs";
import { join } from "node:path";
import { attempt } from "../../base/coordination/primitives/values.ts";
import {
  createTopology,
  type TopologySize,
  topologySize,
} from "../../base/coordination/topology/topology.ts";
import { PopulationFile } from "../../supervisors/scaling/population-file.ts";
import { JOURNAL_DIRECTORY, openJournalFiles } from "./journal-files.ts";
import { type RecoveredJournal, recoverJournal } from "./journal-recovery.ts";
import { segmentName, segmentNumbers } from "./journal-segments.ts";
import type { JournalPlace } from "./journal-writer.ts";

/**
 * The size of the mesh that last ran in a data directory; undefined if there was none or it cannot be read. Read errors
 * are reported later, when the mesh opens the journal.
 */
export function sizeOfJournal(dataDir: string): TopologySize | undefined {
  return attempt(() => readSizeOfJournal(dataDir));
}

/** Like {@link sizeOfJournal}, but throws if the size cannot be read. */
export function readSizeOfJournal(dataDir: string): TopologySize | undefined {
  const directory = join(dataDir, JOURNAL_DIRECTORY);
  if (!existsSync(directory)) return undefined;
  return new PopulationFile(directory).size ?? sizeInSegments(directory);
}

/** For a mesh without a population file, which had no growth reserve and never changed size. */
function sizeInSegments(directory: string): TopologySize | undefined {
  const { mesh } = newestSegments(directory);
  return mesh && topologySize(createTopology(mesh.topology));
}

/**
 * The name of a stopped mesh's journal, as in `JournalTail`, and the end of its last whole batch. Undefined if it is
 * empty. Throws if it cannot be read.
 */
export function endOfJournal(dataDir: string): { name: string; end: JournalPlace } | undefined {
  const { mesh, read } = newestSegments(join(dataDir, JOURNAL_DIRECTORY));
  const last = read.segments.at(-1);
  if (mesh === undefined || last === undefined) return undefined;
  return { name: mesh.id.toString(36), end: { segment: last.number, offset: last.bytes } };
}

function newestSegments(directory: string): RecoveredJournal {
  const files = openJournalFiles(directory);
  // Every segment describes its mesh, but the last one may be empty.
  const newest = segmentNumbers(files.list()).slice(-2).map(segmentName);
  return recoverJournal({ list: () => newest, read: files.read });
}
