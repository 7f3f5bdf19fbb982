// The package on a Node that says that it is too old.
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";

const cwd = new URL("../../", import.meta.url);
const { engines } = JSON.parse(readFileSync(new URL("package.json", cwd), "utf8"));
const pretend = 'Object.defineProperty(process.versions, "node", { value: "20.9.0" })';
const program = (file, call) => ["-e", `import("./dist/${file}").then((mesh) => mesh.${call})`];

test.each([
  ["the command", ["runtime/index.js", "version"]],
  ["createMesh", program("index.js", "createMesh({})")],
  ["testMesh", program("testing/index.js", "testMesh({})")],
])("%s names the version that it requires", (_, args) => {
  const all = ["--import", `data:text/javascript,${pretend}`, ...args];
  const { status, stderr } = spawnSync(process.execPath, all, { cwd, encoding: "utf8" });
  const minimum = /\d+\.\d+/.exec(engines.node)[0];
  expect(stderr).toContain(`requires Node ${minimum} or later, and this is Node 20.9.0`);
  expect(status).not.toBe(0);
});
