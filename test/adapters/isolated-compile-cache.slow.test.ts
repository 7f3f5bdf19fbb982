// Node's compile cache has the strings of a program's private modules, so an isolated agent must not see one.
import { chmodSync, existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { projectWithCopy } from "../support/installed-copy.ts";

const KEY = "made-up-key-4711";
const LEFT_BEHIND = "node_modules/.cache/node/v24.0.0-x64-0123abcd-0/4711";

const FILES = {
  "settings.js": `export const key = "${KEY}";`,
  "plugin/agent.js": `
    import { readdirSync, readFileSync } from "node:fs";
    function search(path) {
      try {
        return readdirSync(path).flatMap((name) => search(path + "/" + name));
      } catch {}
      try {
        return /made-up-key-\\d/.test(readFileSync(path, "latin1")) ? [path] : [];
      } catch {
        return [];
      }
    }
    export default { init: () => ({}), receive: (_, paths) => ({ state: 1, value: paths.flatMap(search) }) };`,
  "main.js": `
    import module from "node:module";
    import { resolve } from "node:path";
    if (process.argv[2]) {
      process.env.NODE_COMPILE_CACHE = resolve(process.argv[2]);
      module.enableCompileCache();
    }
    const { createMesh } = await import("mesh-30k");
    const agent = { module: resolve("plugin/agent.js"), isolation: "process", allowWithoutNamespaces: true, turnMs: 40000 };
    const mesh = await createMesh({ agent, topology: { total: 1 }, workers: 1, watchdogMs: 60000, log: "silent" });
    await import("./settings.js");
    module.flushCompileCache();
    const paths = ["node_modules/.cache", "node_modules/mesh-30k", "plugin", "caches", "settings.js"].map((path) => resolve(path));
    console.log(JSON.stringify((await mesh.ask("sector-1/cluster-1/agent-1", paths, { timeoutMs: 40000 })).value));
    await mesh.stop();`,
  [LEFT_BEHIND]: KEY,
};

test.each([
  ["the mesh's own cache", []],
  ["a cache in node_modules", ["node_modules/.cache/node"]],
  ["a cache next to its module", ["plugin/cache"]],
])("an isolated agent finds no private module in %s", async (_, args) => {
  const { directory, node } = projectWithCopy(FILES);
  chmodSync(join(directory, "settings.js"), 0o600);
  vi.stubEnv("NODE_COMPILE_CACHE", undefined);
  vi.stubEnv("XDG_CACHE_HOME", join(directory, "caches"));
  onTestFinished(() => void vi.unstubAllEnvs());
  const isLeft = () => existsSync(join(directory, LEFT_BEHIND));
  expect(isLeft()).toBe(true);

  for (let start = 0; start < 2; start++) {
    const { stdout, stderr } = await node("main.js", ...args);
    expect(stdout, stderr).toBe("[]\n");
    expect(isLeft()).toBe(false);
  }
  if (args.length > 0) return;
  const own = join(directory, "caches/mesh-30k/compile-cache");
  expect(readdirSync(own, { recursive: true }).length).toBeGreaterThan(1);
  expect(statSync(own).mode & 0o077).toBe(0);
});
