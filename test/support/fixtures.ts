// Opens the stored data of `test/fixtures`.
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import { temporaryDirectory } from "./named.ts";

/** The absolute path of a file in `test/fixtures`. */
export function fixturePath(path: string): string {
  return fileURLToPath(new URL(`../fixtures/${path}`, import.meta.url));
}

/** A temporary copy of a fixture's `data` directory, with its `.gz` files decompressed. */
export function copyOfData(fixture: string): string {
  const dataDir = temporaryDirectory();
  cpSync(fixturePath(`${fixture}/data`), dataDir, { recursive: true });
  for (const name of readdirSync(dataDir, { recursive: true, encoding: "utf8" })) {
    if (!name.endsWith(".gz")) continue;
    const path = join(dataDir, name);
    writeFileSync(path.replace(/\.gz$/, ""), gunzipSync(readFileSync(path)));
    rmSync(path);
  }
  return dataDir;
}
