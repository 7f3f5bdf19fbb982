// Starts meshes with the kinds of `test/agents/named-kinds.mjs`.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { createMesh, until } from "./mesh.ts";

export const KINDS = new URL("../agents/named-kinds.mjs", import.meta.url);
const PACKAGE = new URL("../../dist/index.js", import.meta.url);

/** Eight sectors on two workers, unless `options` override them. */
export function startNamed(options = {}) {
  return createMesh({ kinds: KINDS, maxActive: 64, workers: 2, log: "silent", ...options });
}

/** Runs a function as an action of `puppet:key`. It is sent as source, so it can use only its arguments. */
export function run(mesh, key, action, ...args) {
  return mesh.get("puppet", key).run(String(action), ...args);
}

/** Waits until none of these agents is active. */
export function unloaded(mesh, ...names) {
  return until(`${names[0]} is unloaded`, () => names.every((name) => mesh.named.rowOf(name) < 0));
}

/** A directory that is removed after the test. */
export function temporaryDirectory() {
  const directory = mkdtempSync(join(tmpdir(), "mesh-30k-named-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** Writes a module that has `defineKind` and `createMesh` in scope; returns its path. */
export function kindsModule(source, name = "kinds.mjs") {
  const path = join(temporaryDirectory(), name);
  writeFileSync(path, `import { createMesh, defineKind } from "${PACKAGE}";\n${source}`);
  return path;
}
