import { chmodSync, closeSync, mkdtempSync, openSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { exposedMode } from "./private-file.ts";

test.each([
  ["400", "755", "400"],
  ["440", "755", "440"],
  ["660", "2775", "600"],
  ["444", "755", "refused"],
  ["460", "755", "refused"],
  ["640", "2775", "refused"],
  ["660", "775", "refused"],
  ["664", "2775", "refused"],
])("an own secret of mode %s in a directory of mode %s: %s", (mode, directoryMode, expected) => {
  const directory = mkdtempSync(join(tmpdir(), "mesh-private-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  chmodSync(directory, directoryMode);
  const path = join(directory, "secret");
  const file = openSync(path, "w");
  chmodSync(path, mode);
  const isRefused = exposedMode(file, path) !== undefined;
  closeSync(file);
  expect(isRefused ? "refused" : (statSync(path).mode & 0o777).toString(8)).toBe(expected);
});
