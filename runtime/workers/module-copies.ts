import { mkdtempSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { mirrorFile } from "../machine/mirrored-file.ts";

/** Modules that are kept, to be gone back to; of further ones the first version is what their file says. */
const MAX_KEPT = 256;

/**
 * Versions of modules as files of their own: a worker that is replaced must find the version that holds, whatever the
 * module's file says by then. They lie in the data folder, for that of a module is often not to be written to.
 */
export class ModuleCopies {
  /** What the first versions were, by URL. */
  readonly #first = new Map<string, string>();
  /** Folders of the copies, by URL. */
  readonly #folders = new Map<string, string>();
  /** Without a data folder it is made with the first copy. */
  #home: string | undefined;
  #count = 0;

  /** Of `urls`, which are files. */
  constructor(urls: readonly string[], dataDir: string | undefined) {
    for (const url of urls.slice(0, MAX_KEPT))
      this.#first.set(url, readFileSync(fileURLToPath(url), "utf8"));
    this.#home = dataDir && join(dataDir, ".reloaded");
    // What a process left there that was killed.
    this.close();
  }

  /** A copy of what the module's file says now; its URL. Rejects when it cannot be read or written. */
  async now(url: string): Promise<string> {
    return this.#write(url, readFileSync(fileURLToPath(url), "utf8"));
  }

  /** A copy of what it said when the mesh was made; the module itself where that is not known. */
  async first(url: string): Promise<string> {
    const text = this.#first.get(url);
    return text === undefined ? url : this.#write(url, text);
  }

  /** Whether the file is known to say something else than when the mesh was made, or nothing any more. */
  hasChanged(url: string): boolean {
    const text = this.#first.get(url);
    try {
      return text !== undefined && text !== readFileSync(fileURLToPath(url), "utf8");
    } catch {
      return true;
    }
  }

  /** The version is needed no more; a module's own file is left alone. */
  async drop(url: string): Promise<void> {
    const folder = this.#folders.get(url);
    this.#folders.delete(url);
    if (folder !== undefined) await rm(folder, { recursive: true, force: true });
  }

  close(): void {
    if (this.#home !== undefined) rmSync(this.#home, { recursive: true, force: true });
  }

  async #write(url: string, text: string): Promise<string> {
    this.#home ??= mkdtempSync(join(tmpdir(), "mesh-reloaded-"));
    const folder = join(this.#home, String(++this.#count));
    const file = fileURLToPath(url);
    // What it imports lies where its folder really is. A link to the file itself may lead elsewhere by now, and what it
    // led to be gone: so Kubernetes changes files.
    const place = join(realpathSync(dirname(file)), basename(file));
    const copy = await mirrorFile(folder, place, text);
    const copied = pathToFileURL(copy).href;
    this.#folders.set(copied, folder);
    return copied;
  }
}
