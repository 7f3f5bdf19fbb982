import { existsSync, mkdtempSync, readFileSync, realpathSync } from "node:fs";
import { readdir, rmdir } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { Log } from "../../base/api/actor/ports.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { mirrorFile, removeMirror } from "../../base/platform/files/mirrored-file.ts";
import { withOwnPlace } from "./own-place.ts";

/** Maximum number of modules whose original source is kept for rollback. The others fall back to their file. */
const MAX_KEPT = 256;
/** Maximum number of files that one warning lists. */
const MAX_LISTED = 10;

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
  readonly #urls: readonly string[];
  readonly #log: Log;
  /** Resolves once the copies of a killed process are gone. */
  readonly #cleared: Promise<void>;

  /** `urls` must be file URLs. */
  constructor(urls: readonly string[], dataDir: string | undefined, log: Log) {
    for (const url of urls.slice(0, MAX_KEPT))
      this.#first.set(url, readFileSync(fileURLToPath(url), "utf8"));
    this.#home = dataDir && join(dataDir, ".reloaded");
    this.#urls = urls;
    this.#log = log;
    this.#cleared = this.#removeAll();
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

  /** Deletes a copy that is no longer needed. Files that its module has written stay, with a warning. Never rejects. */
  async drop(url: string): Promise<void> {
    const folder = this.#directories.get(url);
    this.#directories.delete(url);
    if (folder !== undefined) await this.#remove(folder);
  }

  /** Drops all copies. */
  async close(): Promise<void> {
    await this.#cleared;
    for (const url of this.#directories.keys()) await this.drop(url);
    await this.#removeHome();
  }

  async #removeAll(): Promise<void> {
    const home = this.#home;
    if (home === undefined || !existsSync(home)) return;
    const names = await readdir(home).catch((error) => this.#warnOfFailure(home, error));
    for (const name of names ?? []) await this.#remove(join(home, name));
    await this.#removeHome();
  }

  async #removeHome(): Promise<void> {
    // It fails if there is none, or if it still has files, which have been reported.
    if (this.#home !== undefined) await rmdir(this.#home).catch(() => {});
  }

  async #remove(folder: string): Promise<void> {
    const modules = this.#urls.flatMap((url) => attempt(() => placeOf(url)) ?? []);
    const left = await removeMirror(folder, modules).catch((error) =>
      this.#warnOfFailure(folder, error),
    );
    if (left === undefined || left.length === 0) return;
    this.#log.warn(
      { files: left.slice(0, MAX_LISTED), count: left.length },
      "there are files next to the temporary copy of a reloaded module; move them to the module's directory",
    );
  }

  #warnOfFailure(directory: string, { message: error }: Error): undefined {
    this.#log.warn({ directory, error }, "a module's copy could not be deleted");
  }

  async #write(url: string, text: string): Promise<string> {
    await this.#cleared;
    this.#home ??= mkdtempSync(join(tmpdir(), "mesh-reloaded-"));
    let folder: string;
    // An earlier process may have left files.
    do folder = join(this.#home, String(++this.#count));
    while (existsSync(folder));
    const file = placeOf(url);
    const copy = await mirrorFile(folder, file, withOwnPlace(text, file)).catch(async (error) => {
      if (existsSync(folder)) await this.#remove(folder);
      throw error;
    });
    const copied = pathToFileURL(copy).href;
    this.#directories.set(copied, folder);
    return copied;
  }
}

/**
 * A module's path, with its directory resolved, where the imports are, but not the file: Kubernetes updates files by
 * swapping symlinks, so the link may have a new target and the old one may be gone.
 */
function placeOf(url: string): string {
  const file = fileURLToPath(url);
  return join(realpathSync(dirname(file)), basename(file));
}
