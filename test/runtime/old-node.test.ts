// The package on a Node that says that it is old, and lacks what such a Node lacks.
import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";

const cwd = new URL("../../", import.meta.url);
const program = (file, call) => ["-e", `import("./dist/${file}").then((mesh) => mesh.${call})`];

function runAs(version, args) {
  const pretend = `if (${version.startsWith("22.")}) delete process.getBuiltinModule;
    Object.defineProperty(process.versions, "node", { value: "${version}" })`;
  const all = ["--import", `data:text/javascript,${pretend}`, ...args];
  return spawnSync(process.execPath, all, { cwd, encoding: "utf8" });
}

test.each([
  ["the command", ["runtime/index.js", "version"]],
  ["createMesh", program("index.js", "createMesh({})")],
  ["testMesh", program("testing/index.js", "testMesh({})")],
])("%s names the version that it requires", (_, args) => {
  for (const version of ["20.20.2", "22.1.0", "25.9.0"]) {
    const { status, stderr } = runAs(version, args);
    expect(stderr).toContain(
      `mesh-30k requires Node 26 or later, and this is Node ${version}; upgrade it`,
    );
    expect(status).not.toBe(0);
  }
});

test("a mesh runs on Node 26.0", () => {
  const options =
    '{ remoteKinds: { lamp: {} }, maxActive: 8, workers: 1, watchdogMs: 60000, log: "silent" }';
  const call = `createMesh(${options}).then((started) => started.stop())`;
  expect(runAs("26.0.0", program("index.js", call))).toMatchObject({ status: 0, stderr: "" });
});
