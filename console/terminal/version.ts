/** Reads the package version. */
import { readFileSync } from "node:fs";

/** The version in package.json, found from either the build or the source tree. */
export function packageVersion(): string {
  for (const place of ["../../package.json", "../../../package.json"]) {
    try {
      const found = JSON.parse(readFileSync(new URL(place, import.meta.url), "utf8")) as {
        name?: string;
        version?: string;
      };
      if (found.name === "mesh-30k" && found.version !== undefined) return found.version;
    } catch {
      // Try the next location.
    }
  }
  return "unknown";
}
