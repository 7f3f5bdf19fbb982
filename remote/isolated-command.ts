// How a process for agents that are not trusted is started: in namespaces of its own, under Node's permission model,
// and so that it dies with who started it.
import { existsSync, statSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { InvalidOptionError } from "../actors/errors.ts";
import { resolvingFlags } from "../runtime/machine/worker-flags.ts";
import { inNamespaces, whyNoNamespaces } from "./isolated-namespaces.ts";
import { type View, viewOf } from "./isolated-view.ts";

/** What such a process may reach. */
export interface Reach {
  /** Folders and files that it may read beside its module's folder. */
  readonly read: readonly string[];
  readonly network: boolean;
  /** It is started also where the machine gives it no namespaces. */
  readonly allowWithoutNamespaces: boolean;
  /** Of its mesh: kept from it wherever it lies. */
  readonly dataDir: string | undefined;
}

/** Starts a program that dies with the thread that started it. */
const SETPRIV = "/usr/bin/setpriv";

/** The command; InvalidOptionError where it would not keep from the module what it has to. */
export function isolatedCommand(module: string, reach: Reach, heapMb: number): string[] {
  const isSource = import.meta.url.endsWith(".ts");
  const host = fileURLToPath(new URL(`./isolated-host.${isSource ? "ts" : "js"}`, import.meta.url));
  const view = viewOf(module, reach.read, reach.dataDir);
  const flags = [`--max-old-space-size=${heapMb}`, "--no-warnings", "--no-addons"];
  const rules = isSource ? ["--import", "tsx"] : permission(view);
  const node = [process.execPath, ...flags, ...resolvingFlags(process.execArgv), ...rules, host];
  const why = whyNoNamespaces();
  if (why !== undefined) checkWithout(reach, view, why);
  const command = why === undefined ? inNamespaces(node, view, reach.network) : node;
  // Were its worker to be killed while it loops, nobody else would end it.
  return existsSync(SETPRIV) ? [SETPRIV, "--pdeathsig", "KILL", ...command] : command;
}

function checkWithout({ allowWithoutNamespaces }: Reach, { hidden }: View, why: string): void {
  if (!allowWithoutNamespaces)
    throw new InvalidOptionError(
      "agent.isolation",
      why,
      "a machine that gives these agents namespaces (Linux with unshare, and users who may), or " +
        "allowWithoutNamespaces: true, with which they can end this process and reach what its user can",
    );
  if (hidden.length > 0)
    throw new InvalidOptionError(
      "agent.module",
      hidden[0],
      "no secrets or sockets in folders that it may read, where there are no namespaces to hide them: move the " +
        "module, or them, into a folder of its own",
    );
}

/** It may read what it is shown, and write nothing, start nothing. */
function permission({ shown }: View): string[] {
  const name = process.allowedNodeEnvironmentFlags.has("--permission")
    ? "--permission"
    : "--experimental-permission";
  const isFolder = (path: string): boolean =>
    statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
  return [name, ...shown.map((path) => `--allow-fs-read=${path}${isFolder(path) ? "/*" : ""}`)];
}
