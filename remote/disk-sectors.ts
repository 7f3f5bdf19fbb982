import { isDeepStrictEqual } from "node:util";
import type { TopologySize } from "../coordination/topology.ts";
import { PayloadCodec } from "../mailbox/payload.ts";
import type { JournalFolder } from "../runtime/journal/journal-files.ts";
import type { Later } from "../runtime/machine/later.ts";
import type { Parcel } from "./state-parcel.ts";

/** What a node's disk has of a sector. */
export interface DiskSector {
  /** Of the lease under which the node had it last. */
  readonly epoch: number;
  /** What its agents were when it was given up; undefined when their states are in the journal. */
  readonly left?: Parcel;
}

/** In the journal's folder: it goes wherever the journal goes, also when that is set aside. */
const NAME = "sectors";
/** Sectors come and go many at a time: they are written together, ms. */
const TOGETHER_MS = 10;

/**
 * Of which sectors a node's disk has the states, and from when they are: with that a mesh goes on whose server has lost
 * its data while no node ran.
 */
export class DiskSectors {
  readonly #folder: JournalFolder;
  readonly #size: TopologySize;
  readonly #later: Later;
  readonly #codec = PayloadCodec.forwarding();
  readonly #sectors: Map<number, DiskSector>;
  #saving: Promise<void> | undefined;

  /** Of a mesh of another size nothing is there. Throws when the file cannot be read. */
  constructor(folder: JournalFolder, size: TopologySize, later: Later) {
    this.#folder = folder;
    this.#size = size;
    this.#later = later;
    this.#sectors = new Map(this.#read());
  }

  get all(): readonly (readonly [post: number, sector: DiskSector])[] {
    return [...this.#sectors];
  }

  get(post: number): DiskSector | undefined {
    return this.#sectors.get(post);
  }

  /** Resolves when it is on disk. */
  set(post: number, sector: DiskSector): Promise<void> {
    this.#sectors.set(post, sector);
    return this.#save();
  }

  delete(post: number): Promise<void> {
    return this.#sectors.delete(post) ? this.#save() : Promise.resolve();
  }

  /** Resolves when nothing is left to be written. */
  async saved(): Promise<void> {
    await this.#saving;
  }

  #save(): Promise<void> {
    this.#saving ??= new Promise((resolve, reject) => {
      this.#later(TOGETHER_MS, () => {
        this.#saving = undefined;
        try {
          const length = this.#codec.encode([this.#size, this.all]);
          this.#folder.replace(NAME, this.#codec.bytes.subarray(0, length));
          resolve();
        } catch (error) {
          reject(error);
        }
      });
    });
    return this.#saving;
  }

  #read(): readonly (readonly [number, DiskSector])[] {
    if (!this.#folder.list().includes(NAME)) return [];
    const bytes = this.#folder.read(NAME);
    const [size, sectors] = this.#codec.decodeBytes(bytes) as [
      TopologySize,
      [number, DiskSector][],
    ];
    if (!isDeepStrictEqual(size, this.#size)) return [];
    // Earlier versions left the states alone.
    return sectors.map(([post, { epoch, left }]) => [
      post,
      Array.isArray(left)
        ? { epoch, left: { chunks: left, finished: [] } }
        : { epoch, ...(left && { left }) },
    ]);
  }
}
