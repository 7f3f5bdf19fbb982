import { mkdtempSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { attempt } from "../../coordination/primitives/values.ts";
import { mirrorFile } from "../../platform/files/mirrored-file.ts";

/** Maximum number of modules whose original source is kept for rollback. The others fall back to their file. */
const MAX_KEPT = 256;

/**
 * Stores module versions as separate files, so that a replacement worker loads the active version even if the module's
 * file has changed. The copies go in the data directory, because a module's directory is often read-only.
 */
export class ModuleCopies {
  /** The original source of each module, by URL. */
  readonly #first = new Map<string, string>();
  /** The directory of each copy, by URL. */
  readonly #directories = new Map<string, string>();
  /** Without a data directory, a temporary one is created for the first copy. */
  #home: string | undefined;
  #count = 0;

  /** `urls` must be file URLs. */
  constructor(urls: readonly string[], dataDir: string | undefined) {
    for (const url of urls.slice(0, MAX_KEPT))
      this.#first.set(url, readFileSync(fileURLToPath(url), "utf8"));
    this.#home = dataDir && join(dataDir, ".reloaded");
    // Remove copies left by a killed process.
    this.close();
  }

  /** Copies the module's current file and returns the copy's URL. Rejects when it cannot be read or written. */
  async now(url: string): Promise<string> {
    return this.#write(url, readFileSync(fileURLToPath(url), "utf8"));
  }

  /** Copies the source as it was when the mesh was created. Returns `url` itself if that source was not kept. */
  async first(url: string): Promise<string> {
    const text = this.#first.get(url);
    return text === undefined ? url : this.#write(url, text);
  }

  /** Whether the file is known to have changed or disappeared since the mesh was created. */
  hasChanged(url: string): boolean {
    const text = this.#first.get(url);
    return text !== undefined && text !== attempt(() => readFileSync(fileURLToPath(url), "utf8"));
  }

  /** Deletes a copy that is no longer needed. A module's own file is never deleted. */
  async drop(url: string): Promise<void> {
    const folder = this.#directories.get(url);
    this.#directories.delete(url);
    if (folder !== undefined) await rm(folder, { recursive: true, force: true });
  }

  close(): void {
    if (this.#home !== undefined) rmSync(this.#home, { recursive: true, force: true });
  }

  async #write(url: string, text: string): Promise<string> {
    this.#home ??= mkdtempSync(join(tmpdir(), "mesh-reloaded-"));
    const folder = join(this.#home, String(++this.#count));
    const file = fileURLToPath(url);
    // Resolve the directory, where the imports are, but not the file: Kubernetes updates files by swapping symlinks, so
    // the link may have a new target and the old one may be gone.
    const place = join(realpathSync(dirname(file)), basename(file));
    const copy = await mirrorFile(folder, place, text);
    const copied = pathToFileURL(copy).href;
    this.#directories.set(copied, folder);
    return copied;
  }
}
