import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { buildIfChanged } from "../../scripts/build-stamp.mjs";

let root: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "mesh-30k-stamp-"));
  for (const directory of ["api", "dist"]) mkdirSync(join(root, directory));
  write("api/a.ts");
});
afterEach(() => rmSync(root, { recursive: true }));

function write(path: string, text = "first"): void {
  writeFileSync(join(root, path), text);
}

/** Whether a request for a build runs it. The build writes one file, and then ends with the result of `finish`. */
async function builds(flags: string[] = [], finish: () => number = () => 0): Promise<boolean> {
  let hasRun = false;
  await buildIfChanged(root, flags, async () => {
    hasRun = true;
    write("dist/a.js");
    return finish();
  });
  return hasRun;
}

test("a build is skipped if only tests and prose have changed", async () => {
  expect(await builds()).toBe(true);
  write("api/a.test.ts");
  write("README.md");
  expect(await builds()).toBe(false);
});

test.each([
  ["a source is edited", () => write("api/a.ts", "the second")],
  ["a source is added", () => write("api/b.ts")],
  ["a source is deleted", () => rmSync(join(root, "api/a.ts"))],
  ["an output is overwritten", () => write("dist/a.js", "the second")],
  ["an output is deleted", () => rmSync(join(root, "dist/a.js"))],
])("a build runs again after %s", async (_, change) => {
  await builds();
  change();
  expect(await builds()).toBe(true);
});

test("a build runs again after a failure, and after an edit during the build", async () => {
  await builds([], () => 2);
  const edit = (): number => {
    write("api/a.ts", "the second");
    return 0;
  };
  expect(await builds([], edit)).toBe(true);
  expect(await builds()).toBe(true);
});

test("a build with the type check serves for one without, but not the reverse", async () => {
  await builds(["--noCheck"]);
  expect(await builds()).toBe(true);
  expect(await builds(["--noCheck"])).toBe(false);
});
