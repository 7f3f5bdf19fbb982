import { readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { projectWith, ROOT } from "../support/project.ts";

test("results of named agents are inferred, and a wrong kind, action or argument does not compile", async () => {
  const sourceOf = (name) => readFileSync(join(ROOT, `test/fixtures/typed-${name}.ts`), "utf8");
  const project = projectWith({ "kinds.ts": sourceOf("kinds"), "actions.ts": sourceOf("actions") });
  symlinkSync(join(ROOT, "node_modules/zod"), join(project.directory, "node_modules/zod"));
  const tsc = join(ROOT, "node_modules/typescript/bin/tsc");
  const flags = "--strict --noEmit --declaration --skipLibCheck --module nodenext".split(" ");
  expect(await project.node(tsc, ...flags, "kinds.ts", "actions.ts")).toEqual({
    code: 0,
    stdout: "",
    stderr: "",
  });
});
