import { execFile, spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { packageVersion } from "../../base/platform/version.ts";
import { ROOT } from "../support/project.ts";
import { consoleOf } from "../support/snippets.ts";

const run = promisify(execFile);

/** The path of a project that does not exist yet. It has a space, which a shell would split. */
function newProject(): string {
  const parent = mkdtempSync(join(tmpdir(), "mesh-30k-init-"));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  return join(parent, "my lamps");
}

test("in a clone, the guide's commands make a project that runs offline, and that carries the package", async () => {
  const project = newProject();
  const env = { ...process.env, npm_config_offline: "true" };
  const { typed } = consoleOf("docs/first-mesh.md", "node runtime init");
  const script = typed.join(" && ").replaceAll("../lamps", `"${project}"`);
  const { stdout } = await run("sh", ["-c", script], { cwd: ROOT, env });
  expect(stdout).toContain("next, in that directory: node --test");
  expect(stdout).toMatch(/pass [1-9]/);

  const version = await run("npx", ["--no-install", "mesh-30k", "--version"], {
    cwd: project,
    env,
  });
  expect(version.stdout).toContain(packageVersion());

  const tarball = `mesh-30k-${packageVersion()}.tgz`;
  const { dependencies } = JSON.parse(readFileSync(join(project, "package.json"), "utf8"));
  expect(dependencies).toEqual({ "mesh-30k": `file:${tarball}` });
  const listed = await run("tar", ["-tzf", tarball], { cwd: project });
  expect(listed.stdout.split("\n")).toContain("package/dist/index.js");
}, 240_000);

test("without npm, init names the fix and writes no file", async () => {
  const project = newProject();
  const init = run(process.execPath, ["runtime", "init", project], {
    cwd: ROOT,
    env: { PATH: "" },
  });
  await expect(init).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringContaining("check that npm is on the PATH"),
  });
  expect(existsSync(project) ? readdirSync(project) : []).toEqual([]);
});

test("init does not write into the clone itself", () => {
  const { status, stderr } = spawnSync(process.execPath, ["runtime", "init"], {
    cwd: ROOT,
    encoding: "utf8",
  });
  expect([status === 0, stderr]).toEqual([false, expect.stringContaining("init ../lamps")]);
});

test("a clone without its install says to run npm ci", () => {
  const clone = mkdtempSync(join(tmpdir(), "mesh-clone-"));
  for (const file of ["package.json", "runtime/index.js", "console/cli/main.ts"])
    cpSync(join(ROOT, file), join(clone, file));
  const { status, stderr } = spawnSync(process.execPath, ["runtime", "start"], {
    cwd: clone,
    encoding: "utf8",
  });
  expect([status, stderr]).toEqual([69, expect.stringContaining("npm ci")]);
});
