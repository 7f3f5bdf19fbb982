import { readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { projectWith, ROOT } from "../support/project.ts";

test.each([
  ["streams, all and delegate", "typed-groups.ts"],
  ["tables, events, queries and steps", "typed-tables.ts"],
  ["signals, refusals and a helper's ctx", "typed-signals.ts"],
  ["steady ticks", "typed-every.ts"],
  ["tools and structured output", "typed-llm.ts"],
])("%s are typed, and their misuse does not compile", async (_, fixture) => {
  const source = readFileSync(join(ROOT, "test/fixtures", fixture), "utf8");
  const project = projectWith({ "kinds.ts": source });
  symlinkSync(join(ROOT, "node_modules/zod"), join(project.directory, "node_modules/zod"));
  const tsc = join(ROOT, "node_modules/typescript/bin/tsc");
  const flags = "--strict --noEmit --skipLibCheck --module nodenext".split(" ");
  expect(await project.node(tsc, ...flags, "kinds.ts")).toEqual({
    code: 0,
    stdout: "",
    stderr: "",
  });
});
