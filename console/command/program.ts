/** Locates the program's entry script, for commands that spawn another process. */
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** The path of `runtime/index.js`, from the source tree or the build; undefined if it is not found. */
export function programScript(): string | undefined {
  return ["../../runtime/index.js", "../../../runtime/index.js"]
    .map((place) => fileURLToPath(new URL(place, import.meta.url)))
    .find((path) => existsSync(path));
}
