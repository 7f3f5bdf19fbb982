/**
 * Restricts the file names that a caller may pass. A local caller may name any file, since the mesh runs under the same
 * account. An HTTP or MCP caller would gain the mesh's file permissions, whatever its role, so it may name only frozen
 * meshes in the data directory.
 */
import { existsSync } from "node:fs";
import { dirname, join, resolve, sep } from "node:path";
import { type Caller, placeBeyond, RefusedError } from "../operator/role.ts";
import type { Command, FileUse } from "./command.ts";

/** Throws RefusedError for a file that this caller may not name. `dataDir` is the mesh's data directory. */
export function checkNamedFiles(
  { name, parameters }: Pick<Command, "name" | "parameters">,
  args: Readonly<Record<string, unknown>>,
  caller: Pick<Caller, "from" | "face">,
  dataDir: string | undefined,
): void {
  if (placeBeyond(caller) === undefined) return;
  for (const [argument, { file, orWord }] of Object.entries(parameters)) {
    const named = args[argument];
    if (file === undefined || typeof named !== "string" || named === orWord) continue;
    const expected = expectedOf(file, resolve(named), dataDir && resolve(dataDir));
    if (expected === undefined) continue;
    const message = `${name}: ${argument}: over HTTP and MCP expected ${expected}`;
    throw new RefusedError("role", message);
  }
}

/** Describes what is allowed instead of this path; undefined if the path is allowed. */
function expectedOf(use: FileUse, path: string, dataDir = ""): string | undefined {
  if (use === "elsewhere" || dataDir === "")
    return "no path: pass it at the console on the mesh's machine";
  const isCut = path.endsWith(".mesh");
  if (use === "reads") {
    const isInside = path.startsWith(dataDir + sep);
    return isCut && isInside ? undefined : `a frozen mesh (.mesh) under ${dataDir}`;
  }
  const frozen = join(dataDir, "frozen");
  const isNew = isCut && dirname(path) === frozen && !existsSync(path);
  return isNew ? undefined : `a new file (.mesh) in ${frozen}`;
}
