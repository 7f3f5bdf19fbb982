import { readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { projectWith, ROOT } from "../support/project.ts";

test("results of named agents are inferred, and a wrong kind, action or argument does not compile", async () => {
  const source = readFileSync(join(ROOT, "test/fixtures/typed-kinds.ts"), "utf8");
  const project = projectWith({ "kinds.ts": source });
  symlinkSync(join(ROOT, "node_modules/zod"), join(project.directory, "node_modules/zod"));
  const tsc = join(ROOT, "node_modules/typescript/bin/tsc");
  const flags = "--strict --noEmit --declaration --skipLibCheck --module nodenext".split(" ");
  expect(await project.node(tsc, ...flags, "kinds.ts")).toEqual({
    code: 0,
    stdout: "",
    stderr: "",
  });
});
