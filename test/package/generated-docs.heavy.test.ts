// The generated parts of the docs match what the scripts produce from the current code.
import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { assert, test } from "vitest";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

function run(args: readonly string[]): string {
  const options = { cwd: ROOT, encoding: "utf8", timeout: 60_000, maxBuffer: 1 << 24 } as const;
  const { status, stdout, stderr } = spawnSync(process.execPath, args, options);
  assert.equal(status, 0, stdout + stderr);
  return stdout;
}

const written = (name: string): string => readFileSync(join(ROOT, "docs", name), "utf8");

const entriesOf = (text: string): string[] => text.match(/(?<=^### )\w+$/gm) ?? [];

test("the API reference matches the doc comments", () => {
  const now = run(["scripts/api-reference.mjs", "--print"]);
  assert.isTrue(now === written("api.md"), "docs/api.md is out of date: npm run docs:api");
});

test("docs/api.md is short, and begins with a mesh of kinds", () => {
  const page = written("api.md");
  assert.isBelow(page.split(/\s+/).length, 6000, "select less in scripts/api-selection.mjs");
  assert.equal(entriesOf(page)[0], "createMesh");
  assert.match(/^export function createMesh.*?\): /ms.exec(page)?.[0] ?? "", /kinds: string/);
});

test("docs/errors.md describes every error code in the source", () => {
  const now = run(["scripts/error-index.mjs", "--print"]);
  assert.isTrue(now === written("errors.md"), "docs/errors.md is out of date: npm run docs:errors");
});

test("docs/cli.md matches the command table and lists every command of --help", () => {
  const now = run(["--import", "tsx", "scripts/cli-reference.mjs", "--print"]);
  assert.isTrue(now === written("cli.md"), "docs/cli.md is out of date: npm run docs:cli");
  const names = (text: string, pattern: RegExp) =>
    [...text.matchAll(pattern)].map(([, name]) => name);
  const known = names(run(["runtime/index.js", "--help"]), /^ {2}([a-z-]+) {2,}/gm);
  assert.include(known, "cascade");
  assert.deepEqual(names(now, /^### (.*)$/gm), known);
});

test("the prediction plots match the predictor's output", () => {
  const folder = mkdtempSync(join(tmpdir(), "mesh-30k-plots-"));
  try {
    run(["scripts/prediction-plots.mjs", folder]);
    const names = readdirSync(folder).sort();
    assert.deepEqual(
      names,
      ["arrivals", "learning", "price"].map((name) => `prediction-${name}.svg`),
    );
    for (const name of names) {
      const now = readFileSync(join(folder, name), "utf8");
      const picture = written(`../bench/pictures/${name}`);
      assert.isTrue(now === picture, `bench/pictures/${name} is out of date: npm run docs:plots`);
    }
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});
