/** Reads the package version. */

import { readFileSync } from "node:fs";
import { attempt } from "../coordination/primitives/values.ts";
import { packageUrl } from "./package-files.ts";

/** The version in package.json; "unknown" if that file cannot be read. */
export function packageVersion(): string {
  const manifest = attempt(() => JSON.parse(readFileSync(packageUrl("package.json"), "utf8")));
  return (manifest?.name === "mesh-30k" ? manifest.version : undefined) ?? "unknown";
}
