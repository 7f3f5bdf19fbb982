import { tmpdir } from "node:os";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import {
  closeInBackground,
  type FileRange,
  openUnnamedFile,
  readRange,
} from "../../../base/platform/files/file-chunks.ts";
import { scratchFile } from "../../../base/platform/files/scratch-file.ts";

/** Maximum bytes that a spool keeps in memory. Further blocks go to a temporary file. */
const MEMORY_BYTES = 1024 * 1024;

/** Keeps blocks of bytes to read back later: the first MiB in memory, and the rest in an unnamed temporary file. */
export class Spool implements Disposable {
  readonly #directory: string;
  #memoryBytes = 0;
  #fd: number | undefined;
  #fileBytes = 0;

  constructor(directory: string | undefined) {
    this.#directory = directory ?? tmpdir();
  }

  /**
   * Copies a block into the spool, and returns the handle to pass to {@link read}. Throws MESH_STORE_FULL if the file
   * cannot be written.
   */
  add(bytes: Uint8Array): SpooledBlock {
    const { length } = bytes;
    if (this.#memoryBytes + length <= MEMORY_BYTES) {
      this.#memoryBytes += length;
      return new Uint8Array(bytes);
    }
    try {
      this.#fd ??= openUnnamedFile(this.#directory);
      if (this.#fd === undefined) throw new Error("it cannot be created");
      scratchFile(this.#fd).write(bytes, length, this.#fileBytes);
    } catch (cause) {
      const text = `a temporary file in ${this.#directory} could not be written: ${thrownMessage(cause, 200)}; free some space there`;
      throw new MeshError("MESH_STORE_FULL", text, { cause });
    }
    this.#fileBytes += length;
    return { at: this.#fileBytes - length, length };
  }

  read(block: SpooledBlock): Uint8Array {
    return block instanceof Uint8Array ? block : readRange(this.#fd as number, block);
  }

  [Symbol.dispose](): void {
    if (this.#fd !== undefined) closeInBackground(this.#fd);
    this.#fd = undefined;
  }
}

/** A block, or where it is in a spool's file. */
export type SpooledBlock = Uint8Array | FileRange;
