import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { ownDependency } from "./own-dependency.ts";

test.each([
  ["git+ssh://git@git.example/mesh.git#main", "git+ssh://git@git.example/mesh.git#main"],
  ["github:owner/mesh", "github:owner/mesh"],
  ["owner/mesh#v1", "owner/mesh#v1"],
  ["https://files.example/mesh.tgz", "https://files.example/mesh.tgz"],
  ["file:vendor/my mesh.tgz", "file:../vendor/my mesh.tgz"],
  ["file:deleted.tgz", undefined],
  ["latest", undefined],
  [">=0.1.0", undefined],
  ["workspace:*", undefined],
  [undefined, undefined],
])("installed as %s, the package has a new project depend on %s", (source, expected) => {
  const installer = mkdtempSync(join(tmpdir(), "mesh-30k-installer-"));
  onTestFinished(() => rmSync(installer, { recursive: true }));
  mkdirSync(join(installer, "vendor"));
  writeFileSync(join(installer, "vendor/my mesh.tgz"), "");
  const manifest = { dependencies: { "mesh-30k": source } };
  writeFileSync(join(installer, "package.json"), JSON.stringify(manifest));
  for (const root of ["node_modules/mesh-30k/", "node_modules/.pnpm/m/node_modules/mesh-30k/"])
    expect(ownDependency(join(installer, "app"), join(installer, root))).toBe(expected);
});
