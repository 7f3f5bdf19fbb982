import { isSameSize } from "../../../../base/coordination/topology/spawn-capacity.ts";
import type { TopologySize } from "../../../../base/coordination/topology/topology.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import {
  type JournalFolder,
  type JournalReader,
  readNodeFile,
} from "../../../../storage/journal/journal-files.ts";
import type { Handoff } from "./handoff-state.ts";

/** A sector's entry on this node's disk. */
export interface DiskSector {
  /** Epoch of the lease under which this node last held the sector. */
  readonly epoch: number;
  /** The agents' states when the sector was released; undefined if they are in the journal. */
  readonly left?: Handoff;
}

/** File name in the journal directory, so that it moves with the journal, even when that is set aside. */
export const SECTORS_FILE = "sectors";
/** Delay for batching writes, ms. Sectors usually move many at a time. */
const TOGETHER_MS = 10;

/** What the file has; undefined without one. Throws MESH_JOURNAL_CORRUPT. */
export function readSectorsFile(
  files: JournalReader,
): { readonly size: TopologySize; readonly sectors: [number, DiskSector][] } | undefined {
  return readNodeFile(files, SECTORS_FILE, (bytes) => {
    const stored = PayloadCodec.forwarding().decodeBytes(bytes);
    const [size, sectors] = stored as [TopologySize, [number, DiskSector][]];
    return { size, sectors: [...sectors] };
  });
}

/**
 * Records which sectors have state on this node's disk, and from which epoch. Lets a mesh recover when the server lost
 * its data while no node was running.
 */
export class DiskSectors {
  readonly #directory: JournalFolder;
  readonly #size: TopologySize;
  readonly #later: Scheduler;
  readonly #codec = PayloadCodec.forwarding();
  readonly #sectors: Map<number, DiskSector>;
  #saving: Promise<void> | undefined;

  /** Ignores a file written by a mesh of another size. Throws if the file cannot be read. */
  constructor(folder: JournalFolder, size: TopologySize, later: Scheduler) {
    this.#directory = folder;
    this.#size = size;
    this.#later = later;
    this.#sectors = new Map(this.#read());
  }

  get all(): readonly (readonly [sector: number, entry: DiskSector])[] {
    return [...this.#sectors];
  }

  get(sector: number): DiskSector | undefined {
    return this.#sectors.get(sector);
  }

  /** Resolves when the entry is on disk. */
  set(sector: number, entry: DiskSector): Promise<void> {
    this.#sectors.set(sector, entry);
    return this.#save();
  }

  delete(sector: number): Promise<void> {
    return this.#sectors.delete(sector) ? this.#save() : Promise.resolve();
  }

  /** Resolves when pending writes have finished. */
  async saved(): Promise<void> {
    await this.#saving;
  }

  #save(): Promise<void> {
    this.#saving ??= pauseOn(this.#later, TOGETHER_MS).then(() => {
      this.#saving = undefined;
      this.#directory.replace(SECTORS_FILE, this.#codec.encodeBytes([this.#size, this.all]));
    });
    return this.#saving;
  }

  #read(): readonly (readonly [number, DiskSector])[] {
    const { size, sectors = [] } = readSectorsFile(this.#directory) ?? {};
    if (size === undefined || !isSameSize(size, this.#size)) return [];
    // Earlier versions stored `left` as a plain array of state chunks.
    return sectors.map(([sector, { epoch, left }]) => [
      sector,
      Array.isArray(left)
        ? { epoch, left: { chunks: left, finished: [] } }
        : { epoch, ...(left && { left }) },
    ]);
  }
}
