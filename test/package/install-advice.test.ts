// The package is on no registry, so advice to fetch it by name would fail, or install a stranger's code.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { ROOT } from "../support/project.ts";

const BY_NAME =
  /\b(?:npm|pnpm|yarn|bun) (?:install|i|add)(?: [\w@/.-]+)* mesh-30k(?![\w./-]|@(?:file|git|\$))|"npx", "args": \["mesh-30k"/;
/** `init` is the one command that is typed before a project exists. Only this page installs the package first. */
const INIT_PAGE = join("docs", "first-mesh.md");

const texts = ["docs", "examples", "deploy", "console"]
  .flatMap((directory) =>
    readdirSync(join(ROOT, directory), { recursive: true, encoding: "utf8" }).map((name) =>
      join(directory, name),
    ),
  )
  .filter((path) => /(?<!\.test)\.(?:md|ts|js|jsx|yaml)$|Dockerfile$/.test(path))
  .concat("README.md", "llms.txt")
  .map((path) => ({ path, text: readFileSync(join(ROOT, path), "utf8") }));

test("no page, example or message installs the package by its name", () => {
  expect(texts.filter(({ text }) => BY_NAME.test(text)).map(({ path }) => path)).toEqual([]);
});

test("`npx mesh-30k init` is advised only after the package is installed", () => {
  const advising = texts.filter(({ text }) => text.includes("npx mesh-30k init"));
  expect(advising.map(({ path }) => path)).toEqual([INIT_PAGE]);
});
