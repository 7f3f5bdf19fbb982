// A program written against a release keeps compiling. The archive has the TypeScript examples and fixtures of 0.3.0.
import { execFileSync } from "node:child_process";
import { readdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { projectWith, ROOT } from "../support/project.ts";

const FLAGS = "--strict --noEmit --skipLibCheck --module nodenext --types node".split(" ");

test("the typed programs of 0.3.0 compile against the built package", async () => {
  const { directory, node } = projectWith({});
  const archive = join(ROOT, "test/fixtures/0.3.0/typed-programs.tar.gz");
  execFileSync("tar", ["-xzf", archive, "-C", directory]);
  for (const name of ["zod", "react", "react-dom", "vite", "@vitejs", "fastify"])
    symlinkSync(join(ROOT, "node_modules", name), join(directory, "node_modules", name));
  const fixtures = readdirSync(join(directory, "test/fixtures"));
  expect(fixtures).toHaveLength(7);
  const files = fixtures.map((name) => `test/fixtures/${name}`);

  const tsc = join(ROOT, "node_modules/typescript/bin/tsc");
  const compiled = { code: 0, stdout: "", stderr: "" };
  expect(await node(tsc, ...FLAGS, ...files, "examples/module-reload/counter.ts")).toEqual(
    compiled,
  );
  // Separately, because it declares its own type of user.
  expect(await node(tsc, "-p", "examples/board")).toEqual(compiled);
});
