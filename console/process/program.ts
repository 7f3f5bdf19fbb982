/** Locates the program's entry script, for commands that spawn another process. */
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { packageUrl } from "../../base/platform/package-files.ts";

/** The path of `runtime/index.js`, from the source tree or the build; undefined if it is not found. */
export function programScript(): string | undefined {
  const path = fileURLToPath(packageUrl("runtime/index.js"));
  return existsSync(path) ? path : undefined;
}
