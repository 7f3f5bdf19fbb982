/** Reads the package version. */
import { readFileSync } from "node:fs";
import { packageUrl } from "./package-files.ts";

/** The version in package.json; "unknown" if that file cannot be read. */
export function packageVersion(): string {
  try {
    const { name, version } = JSON.parse(readFileSync(packageUrl("package.json"), "utf8"));
    return (name === "mesh-30k" ? version : undefined) ?? "unknown";
  } catch {
    return "unknown";
  }
}
