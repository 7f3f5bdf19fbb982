// The scripts of .ci/: a shard loses no test, and a failing step hides no other.
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { divide, secondsOf } from "../../.ci/shards.ts";
import { ROOT } from "../support/project.ts";

const GROUPS = [{ workers: 1 }, { workers: 2 }, { workers: 3 }];
const bash = (...args) => spawnSync("bash", args, { cwd: ROOT, encoding: "utf8" });

test("each job is in one shard, and no two shards differ by more than the longest job", async () => {
  const job = fc.record({ group: fc.constantFrom(...GROUPS), seconds: fc.nat(300) });
  await fc.assert(
    fc.property(
      fc.array(job, { minLength: 1, size: "large" }),
      fc.integer({ min: 1, max: 12 }),
      (drawn, count) => {
        const jobs = drawn.map((each, id) => ({ ...each, id }));
        const shards = divide(jobs, count);
        expect(shards.flat().sort((one, other) => one.id - other.id)).toEqual(jobs);
        const times = shards.map(secondsOf);
        const longest = Math.max(...jobs.map(({ seconds }) => seconds));
        expect(Math.max(...times) - Math.min(...times)).toBeLessThanOrEqual(longest);
      },
    ),
    { numRuns: 30 },
  );
});

test("a script continues after a failed check, names each one, and fails", () => {
  const steps =
    "check step 9 false one; check step 9 echo between; check step 9 false two; conclude";
  const { status, stdout } = bash("-c", `TIME_LIMIT=60; source .ci/steps.sh; ${steps}`);
  expect(status).toBe(1);
  expect(stdout).toContain("\nbetween\n");
  expect(stdout).toContain("== these steps have failed\nfalse one\nfalse two\n");
});

test.each(["--shard 11/10", "--shard=0/10", "--shard", "--shard 1/2 a.test.ts", "--shards 1/2"])(
  "test:all refuses %s before it installs anything",
  (line) => {
    const { status, stdout, stderr } = bash(".ci/all", ...line.split(" "));
    expect([status, stdout]).toEqual([2, ""]);
    expect(stderr).toMatch(/^test:all: .*--shard/);
  },
);

test("a release check has every shard of test:all, and each step has its own name", () => {
  const { status, stdout } = bash(".ci/release-check", "--list");
  const names = stdout.match(/^\S+/gm);
  expect([status, new Set(names).size]).toEqual([0, names.length]);
  const shards = names.filter((name) => name.startsWith("all-"));
  expect(shards).toEqual(shards.map((_, index) => `all-${index + 1}/${shards.length}`));
  expect(names).toEqual(
    expect.arrayContaining([
      shards[0],
      "full-worker-kills",
      "full-docs",
      "full-examples",
      "full-package",
    ]),
  );
});

const read = (path) => readFileSync(join(ROOT, path), "utf8");
const { scripts } = JSON.parse(read("package.json"));
const namesIn = (script) => scripts[script].split(" ").filter((word) => word.includes("/"));
const CORE_TESTS = read(".ci/core-tests.txt").match(/^[^#\n].*/gm);

// The runner ignores a name that matches nothing, so a renamed test would leave the gate silently.
test("each file in core-tests.txt exists", () => {
  expect(CORE_TESTS.filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
});

test.each(["test:docs", "test:examples"])("each name in %s matches a test file", (script) => {
  const all = readdirSync(join(ROOT, "test"), { recursive: true, encoding: "utf8" });
  const files = all.filter((path) => path.endsWith(".test.ts"));
  expect(namesIn(script).filter((name) => !files.some((path) => path.includes(name)))).toEqual([]);
});

test("each file of test:old-databases has a test with the title that it selects", () => {
  const [, title] = /-t "(.+)"/.exec(scripts["test:old-databases"]);
  for (const name of namesIn("test:old-databases"))
    expect(read(`test/${name}.test.ts`)).toMatch(new RegExp(`"opens .*${title}`));
});

test("the gate runs each slow test that opens a stored format", () => {
  const slow = read("test/fixtures/README.md").match(/test\/\S+\.(slow|heavy|service)\.test\.ts/g);
  const names = [...CORE_TESTS, ...namesIn("test:old-databases")];
  const missing = slow.filter((path) => !names.some((name) => path.includes(name)));
  expect(missing, "add these to .ci/core-tests.txt").toEqual([]);
});
