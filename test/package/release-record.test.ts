// How a release check records its steps and continues, with stand-in steps in a temporary repository.
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { temporaryDirectory } from "../support/named.ts";
import { ROOT } from "../support/project.ts";

const STEPS = ["first", "shard-1/2", "last"];
/** The step that FAIL names fails, the one that KILL names kills the script, and the one that EDIT names edits a file. */
const SCRIPT = `TIME_LIMIT=600
source .ci/steps.sh
source .ci/resume.sh
prepare() { echo "ran prepare"; }
stand_in() {
  echo "ran $1"
  if [[ $1 == "\${KILL:-}" ]]; then kill -KILL $$; fi
  if [[ $1 == "\${EDIT:-}" ]]; then echo edited >code.ts; fi
  [[ $1 != "\${FAIL:-}" ]]
}
for name in ${STEPS.join(" ")}; do define_step "$name" stand_in "$name"; done
run_steps "$@"`;

function repositoryAt(cwd: string) {
  const settings = ["user.name=test", "user.email=test@example.com", "commit.gpgsign=false"];
  const git = (...args) =>
    execFileSync("git", [...settings.flatMap((each) => ["-c", each]), ...args], {
      cwd,
      encoding: "utf8",
    }).trim();
  return {
    cwd,
    git,
    commit(files = {}) {
      for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
      git("add", "--all");
      git("commit", "--quiet", "--message", "change");
      return git("rev-parse", "--short=12", "HEAD");
    },
    check(args = [], variables = {}) {
      const env = { ...process.env, ...variables };
      const ended = spawnSync("bash", ["check", ...args], { cwd, env, encoding: "utf8" });
      return { ...ended, ran: ended.stdout.match(/(?<=^ran ).*/gm) ?? [] };
    },
  };
}

function newRepository() {
  const repository = repositoryAt(temporaryDirectory());
  mkdirSync(join(repository.cwd, ".ci"));
  for (const path of [".ci/steps.sh", ".ci/resume.sh"])
    cpSync(join(ROOT, path), join(repository.cwd, path));
  repository.git("init", "--quiet");
  return { ...repository, start: repository.commit({ check: SCRIPT, "code.ts": "1" }) };
}

test("a failed step hides no other, and only it runs again", () => {
  const { check } = newRepository();
  expect(check([], { FAIL: "first" })).toMatchObject({ status: 1, ran: ["prepare", ...STEPS] });
  expect(check()).toMatchObject({ status: 0, ran: ["prepare", "first"] });
  expect(check()).toMatchObject({ status: 0, ran: [] });
});

test("a killed run continues in a fresh clone that has its record", () => {
  const { check, commit, git, cwd, start } = newRepository();
  expect(check([], { KILL: "shard-1/2" }).signal).toBe("SIGKILL");
  const record = readFileSync(join(cwd, ".ci/release-record.txt"), "utf8");
  expect(record).toMatch(new RegExp(`^first +${start} +\\d+ s\n$`));
  commit();
  const clone = repositoryAt(temporaryDirectory());
  git("clone", "--quiet", cwd, clone.cwd);
  expect(clone.check(["--list"]).stdout).toMatch(
    new RegExp(`^first +passed at ${start}\nshard-1/2 +to run\nlast +to run\n$`),
  );
  expect(clone.check()).toMatchObject({ status: 0, ran: ["prepare", "shard-1/2", "last"] });
});

test("a change of the code repeats every step", () => {
  const { check, commit } = newRepository();
  check();
  commit({ "code.ts": "2" });
  expect(check().ran).toEqual(["prepare", ...STEPS]);
});

test("after a small fix, --since keeps the passes from that commit on, and names their commits", () => {
  const { check, commit, start } = newRepository();
  check();
  const fix = commit({ "code.ts": "2" });
  expect(check(["last"]).ran).toEqual(["prepare", "last"]);
  const { status, ran, stdout } = check(["--since", start]);
  expect([status, ran]).toEqual([0, []]);
  expect(stdout).toMatch(new RegExp(`^first +passed at ${start}\n.*\nlast +passed at ${fix}\n`));
  expect(check(["--since", fix]).ran).toEqual(["prepare", "first", "shard-1/2"]);
});

test("--since keeps no shard once the test files are divided differently", () => {
  const { check, commit, start } = newRepository();
  check();
  commit({ "new.test.ts": "" });
  expect(check(["--since", start]).ran).toEqual(["prepare", "shard-1/2"]);
});

test("a step that fails when it is repeated no longer counts as passed", () => {
  const { check } = newRepository();
  check();
  expect(check(["last"], { FAIL: "last" }).status).toBe(1);
  expect(check().ran).toEqual(["prepare", "last"]);
});

test("nothing is recorded for code that is in no commit", () => {
  const { check, cwd, git } = newRepository();
  writeFileSync(join(cwd, "new.ts"), "");
  expect(check()).toMatchObject({ status: 2, ran: [] });
  rmSync(join(cwd, "new.ts"));
  expect(check([], { EDIT: "last" }).status).toBe(1);
  git("checkout", "--quiet", "code.ts");
  expect(check().ran).toEqual(["prepare", "last"]);
});

test.each(["nothing", "--since", "--since nothing"])("%s is refused before any step", (line) => {
  const { status, ran, stderr } = newRepository().check(line.split(" "));
  expect([status, ran]).toEqual([2, []]);
  expect(stderr).toMatch(/^release-check: .*got nothing/);
});
