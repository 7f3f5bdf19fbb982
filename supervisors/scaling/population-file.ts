import { join } from "node:path";
import { MeshError } from "../../base/api/actor/errors.ts";
import { isRecord, parseJson } from "../../base/coordination/primitives/values.ts";
import { isSameSize } from "../../base/coordination/topology/spawn-capacity.ts";
import type { TopologySize } from "../../base/coordination/topology/topology.ts";
import { readIfPresent, replaceFile } from "../../base/platform/files/atomic-write.ts";

/** The occupied agent slots of a mesh, as ranges; `to` is exclusive. */
export type Runs = readonly { readonly from: number; readonly to: number }[];

/** Stored in the journal's directory, so that it moves with the journal, even when that is set aside. */
const NAME = "population.json";

/**
 * Stores which agent slots of a growing mesh are occupied, so that additions and removals survive a crash. The file is
 * replaced atomically when a mesh with a reserve first runs, and at each change of size.
 */
export class PopulationFile {
  readonly #path: string;

  constructor(directory: string) {
    this.#path = join(directory, NAME);
  }

  /** The size including the reserve; undefined when there is no file. Throws when it cannot be read. */
  get size(): TopologySize | undefined {
    return this.#read()?.size;
  }

  /** Undefined when there is no file or it is for a mesh of another size. Throws when it cannot be read. */
  read(size: TopologySize): Runs | undefined {
    const kept = this.#read();
    return kept !== undefined && isSameSize(kept.size, size) ? kept.agents : undefined;
  }

  /** Returns when it is on disk. */
  write(size: TopologySize, agents: Runs): void {
    replaceFile(this.#path, Buffer.from(`${JSON.stringify({ size, agents })}\n`));
  }

  #read(): { readonly size: TopologySize; readonly agents: Runs } | undefined {
    const text = readIfPresent(this.#path);
    if (text === undefined) return undefined;
    const { size, agents } = Object(parseJson(text));
    if (isRecord(size) && Array.isArray(agents)) return { size: size as never, agents };
    throw new MeshError(
      "MESH_JOURNAL_CORRUPT",
      `${this.#path} is damaged; copy what is intact into a new directory (mesh-30k salvage --to DIR)`,
    );
  }
}
