import { type FSWatcher, watch } from "node:fs";
import { basename, dirname } from "node:path";
import { fileURLToPath } from "node:url";
import type { Log } from "../../base/api/actor/ports.ts";

/** Debounce time, ms. Editors write a file in several steps. */
const QUIET_MS = 150;

/** Reports changes to module files until the returned function is called. Warns of a directory that cannot be watched. */
export function watchModules(
  urls: readonly string[],
  log: Pick<Log, "warn">,
  changed: (url: string) => void,
): () => void {
  const watchers: FSWatcher[] = [];
  const timers = new Map<string, NodeJS.Timeout>();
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
        if (url === undefined) return;
        clearTimeout(timers.get(url));
        timers.set(url, setTimeout(changed, QUIET_MS, url));
      });
      watchers.push(watcher.on("error", failed));
    } catch (error) {
      failed(error as Error);
    }
  }
  return () => {
    for (const watcher of watchers) watcher.close();
    for (const timer of timers.values()) clearTimeout(timer);
  };
}
