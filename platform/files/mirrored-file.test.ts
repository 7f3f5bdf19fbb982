import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, assert, test } from "vitest";
import { mirrorFile } from "./mirrored-file.ts";

const folder = mkdtempSync(join(tmpdir(), "mesh-mirrored-"));
afterAll(() => rmSync(folder, { recursive: true }));

const run = (file: string): string => execFileSync(process.execPath, [file], { encoding: "utf8" });

test("a mirrored module belongs to the same package as its original, and to no other", async () => {
  const [alone, project] = ["alone", "project"].map((name) => join(folder, name));
  for (const made of [alone, project]) mkdirSync(made);
  writeFileSync(join(project, "package.json"), '{ "type": "module" }');
  const text = "console.log(typeof require);";
  const roots = [1, 2].map((count) => join(project, `copies-${count}`));
  assert.equal(run(await mirrorFile(roots[0], join(alone, "a.js"), text)), "function\n");
  assert.equal(run(await mirrorFile(roots[1], join(project, "a.js"), text)), "undefined\n");
});
