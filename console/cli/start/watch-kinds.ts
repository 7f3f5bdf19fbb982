/**
 * `start --kinds --watch`: restarts the mesh on its data directory when the kinds change. New threads load every import
 * again, and states pass through `migrate` as they do in a deployment.
 */
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { attempt } from "../../../base/coordination/primitives/values.ts";
import { watchModules } from "../../../runtime/modules/module-watch.ts";
import { type FrontEnd, say } from "../../command/front-end.ts";
import { report } from "../../command/perform.ts";
import { StopSignals } from "../../command/stop-signals.ts";
import { escapeControls } from "../../terminal/text-width.ts";

/** A match in a comment or string only adds a file to the watch. */
const RELATIVE_IMPORT = /\b(?:from|import|require)[\s(]*["'](\.\.?\/[^"'\n]+)["']/g;

/**
 * Calls `run` again for as long as it ends because `changed` has aborted. Rejects if the first run fails; after a later
 * failure it waits for the next change.
 */
export async function watchKinds<Outcome extends { readonly restarts: boolean }>(
  frontEnd: FrontEnd,
  kinds: string,
  run: (changed: AbortSignal, isFirst: boolean) => Promise<Outcome>,
): Promise<Outcome> {
  const warn = (fields: unknown, message?: string): void =>
    say(frontEnd, escapeControls(`${message}: ${JSON.stringify(fields)}`));
  for (let outcome: Outcome | undefined; ;) {
    const change = new AbortController();
    const stopWatching = watchModules(sourcesOf(kinds), { warn }, () => change.abort());
    try {
      outcome = await run(change.signal, outcome === undefined);
      if (!outcome.restarts) return outcome;
    } catch (error) {
      if (outcome === undefined) throw error;
      report(frontEnd, error, "brief");
      if (!(await waitForChange(frontEnd, change.signal))) return outcome;
    } finally {
      stopWatching();
    }
    say(frontEnd, "the kinds have changed; restarting");
  }
}

/** False if a stop signal comes first. */
async function waitForChange(frontEnd: FrontEnd, changed: AbortSignal): Promise<boolean> {
  using stops = new StopSignals(frontEnd);
  say(frontEnd, "the states are kept; waiting for the next change");
  // Neither the watch nor a signal handler keeps the process alive.
  const alive = setInterval(() => {}, 3_600_000);
  if (!changed.aborted) await Promise.race([once(changed, "abort"), once(stops.signal, "abort")]);
  clearInterval(alive);
  return !stops.signal.aborted;
}

/** The URLs of a module and of the files that it imports by relative paths, at any depth. */
function sourcesOf(entry: string): string[] {
  const files = new Set([entry]);
  for (const file of files) {
    // The start reports a missing file, and the watch notices when it appears.
    const source = attempt(() => readFileSync(file, "utf8"), "");
    for (const [, specifier] of source.matchAll(RELATIVE_IMPORT)) {
      const path = resolve(dirname(file), specifier);
      const endings = [".ts", ".js", "/index.ts", "/index.js"];
      const variants = [path.replace(/js$/, "ts"), ...endings.map((ending) => path + ending)];
      for (const each of [path, ...variants.filter(existsSync)]) files.add(each);
    }
  }
  return [...files].map((file) => pathToFileURL(file).href);
}
