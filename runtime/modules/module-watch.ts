import { type FSWatcher, watch } from "node:fs";
import { basename, dirname } from "node:path";
import { fileURLToPath } from "node:url";
import type { Log } from "../../api/actor/ports.ts";

/** Debounce time, ms. Editors write a file in several steps. */
const QUIET_MS = 150;

/** Reports changes to module files until closed. Logs a warning for a directory that cannot be watched. */
export class ModuleWatch {
  readonly #watchers: FSWatcher[] = [];
  readonly #timers = new Map<string, NodeJS.Timeout>();

  constructor(urls: readonly string[], log: Pick<Log, "warn">, changed: (url: string) => void) {
    const folders = new Map<string, Map<string, string>>();
    for (const url of urls) {
      const file = fileURLToPath(url);
      const files = folders.get(dirname(file)) ?? new Map<string, string>();
      folders.set(dirname(file), files.set(basename(file), url));
    }
    for (const [folder, files] of folders) {
      const failed = (error: Error): void =>
        log.warn({ folder, error: error.message }, "modules are not watched");
      try {
        // Watch the directory, because a watch on the file is lost when the file is replaced.
        const watcher = watch(folder, { persistent: false }, (_event, name) => {
          const url = name === null ? undefined : files.get(name);
          if (url !== undefined) this.#later(url, changed);
        });
        this.#watchers.push(watcher.on("error", failed));
      } catch (error) {
        failed(error as Error);
      }
    }
  }

  close(): void {
    for (const watcher of this.#watchers) watcher.close();
    for (const timer of this.#timers.values()) clearTimeout(timer);
  }

  #later(url: string, changed: (url: string) => void): void {
    clearTimeout(this.#timers.get(url));
    this.#timers.set(url, setTimeout(changed, QUIET_MS, url));
  }
}
