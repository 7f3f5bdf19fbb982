/** A data directory remembers where its kinds' module is, so that commands find it while the mesh is stopped. */
import { writeFileSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { readIfPresent } from "../../base/platform/files/atomic-write.ts";

/** It has the path from the data directory, which stays valid when a project is moved with its data. */
const FILE = "kinds.path";

/** Records the module at `url`, if that is a file. Never throws: without the record, commands take --kinds. */
export function recordKindsPath(dataDir: string, url: string): void {
  attempt(() => {
    const path = fileURLToPath(url);
    if (recordedKindsPath(dataDir) !== path)
      writeFileSync(join(dataDir, FILE), relative(dataDir, path), { mode: 0o600 });
  });
}

/** The module's absolute path; undefined if none is recorded. */
export function recordedKindsPath(dataDir: string): string | undefined {
  const path = readIfPresent(join(dataDir, FILE));
  return path ? resolve(dataDir, path) : undefined;
}
