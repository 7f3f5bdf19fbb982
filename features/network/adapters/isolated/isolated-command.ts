// Builds the command that starts a process for untrusted agents. The process runs in its own namespaces under Node's
// permission model, and dies with its parent.

import { existsSync, statSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { InvalidOptionError } from "../../../../base/api/actor/errors.ts";
import { emptyCompileCache } from "../../../../base/platform/compile-cache.ts";
import { codeUrl, runsFromSource } from "../../../../base/platform/package-files.ts";
import { resolvingFlags } from "../../../../base/platform/worker-flags.ts";
import { inNamespaces, whyNoNamespaces } from "./isolated-namespaces.ts";
import { type View, viewOf } from "./isolated-view.ts";

/** What an isolated process may access. */
export interface Reach {
  /** Readable files and directories, in addition to the module's directory. */
  readonly read: readonly string[];
  readonly network: boolean;
  /** Start the process even if the machine provides no namespaces. */
  readonly allowWithoutNamespaces: boolean;
  /** The mesh's data directory, which is always hidden from the process. */
  readonly dataDir: string | undefined;
}

/** Used to start a program that is killed when its parent thread dies. */
const SETPRIV = "/usr/bin/setpriv";

/**
 * Returns the command line, and empties the compile caches that the process could read. Throws InvalidOptionError if the
 * required isolation cannot be provided.
 */
export function isolatedCommand(module: string, reach: Reach, heapMb: number): string[] {
  const host = fileURLToPath(codeUrl("features/network/adapters/isolated/isolated-host.ts"));
  const view = viewOf(module, reach.read, reach.dataDir);
  const flags = [`--max-old-space-size=${heapMb}`, "--no-warnings", "--no-addons"];
  const rules = runsFromSource() ? ["--import", "tsx"] : permission(view, reach.network);
  const node = [process.execPath, ...flags, ...resolvingFlags(process.execArgv), ...rules, host];
  const why = whyNoNamespaces();
  if (why !== undefined) checkWithout(reach, view, why);
  for (const cache of view.caches) emptyOrRefuse(cache, why === undefined);
  const command = why === undefined ? inNamespaces(node, view, reach.network) : node;
  // Otherwise a looping process would outlive a killed worker.
  return existsSync(SETPRIV) ? [SETPRIV, "--pdeathsig", "KILL", ...command] : command;
}

function emptyOrRefuse(cache: string, isHidden: boolean): void {
  try {
    emptyCompileCache(cache);
  } catch (error) {
    if (isHidden) return;
    throw new InvalidOptionError(
      "agent.isolation",
      cache,
      `no compile cache that the agent can read; delete it, because this process cannot (${Object(error).code})`,
    );
  }
}

function checkWithout({ allowWithoutNamespaces }: Reach, { hidden }: View, why: string): void {
  if (!allowWithoutNamespaces)
    throw new InvalidOptionError(
      "agent.isolation",
      why,
      "a host that supports namespaces (Linux with unshare and unprivileged user namespaces), or " +
        "allowWithoutNamespaces: true, which lets these agents kill this process and access whatever its user can",
    );
  if (hidden.length > 0)
    throw new InvalidOptionError(
      "agent.module",
      hidden[0],
      "no secrets or sockets in directories that the agent can read, because without namespaces they cannot be hidden: move the " +
        "module, or those files, to a separate directory",
    );
}

/** Permission flags: the process may read the visible paths, but may not write files or spawn processes. */
function permission({ shown }: View, network: boolean): string[] {
  const isFolder = (path: string): boolean =>
    statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
  const reads = shown.map((path) => `--allow-fs-read=${path}${isFolder(path) ? "/*" : ""}`);
  return ["--permission", ...reads, ...(network ? ["--allow-net"] : [])];
}
