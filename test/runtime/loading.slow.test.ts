// What a small program loads. V8's coverage files list the scripts of each thread.
import { execFile } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { fileOf } from "../support/snippets.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
/** A file that only this kind of thread loads. */
const THREADS = {
  main: "lamps.js",
  worker: "worker-entry.js",
  store: "sqlite-thread.js",
  journal: "journal-worker.js",
  conflicts: "log-thread.js",
};

const KINDS = fileOf("docs/first-mesh.md", "kinds.js").text;
const PROGRAM = `
import { createMesh } from "mesh-30k";

const mesh = await createMesh({ kinds: "./kinds.js", dataDir: ".lamps", log: "silent" });
for (const key of ["porch", "hall"]) await mesh.get("lamp", key).set("gold");
await mesh.all("lamp", { at: "in 2s" }).set("green");
await mesh.stop();
`;

/** Runs `program` next to the guide's kinds. Returns its directory, and the scripts of each kind of thread. */
async function run(program: string): Promise<{ cwd: string; threads: Record<string, string[]> }> {
  const cwd = mkdtempSync(join(tmpdir(), "mesh-loading-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  mkdirSync(join(cwd, "node_modules"));
  symlinkSync(ROOT, join(cwd, "node_modules/mesh-30k"));
  writeFileSync(join(cwd, "package.json"), '{ "type": "module" }');
  writeFileSync(join(cwd, "kinds.js"), KINDS);
  writeFileSync(join(cwd, "lamps.js"), program);
  const coverage = join(cwd, "coverage");
  const env = { ...process.env, NODE_V8_COVERAGE: coverage };
  await promisify(execFile)(process.execPath, ["lamps.js"], { cwd, env });
  const threads: Record<string, string[]> = {};
  for (const name of readdirSync(coverage)) {
    const { result } = JSON.parse(readFileSync(join(coverage, name), "utf8"));
    const paths = result.flatMap(({ url }) => (url.startsWith("file:") ? fileURLToPath(url) : []));
    const [kind] = Object.entries(THREADS).find(([, file]) =>
      paths.some((path) => basename(path) === file),
    ) ?? ["other"];
    threads[kind] = [...new Set([...(threads[kind] ?? []), ...paths])];
  }
  return { cwd, threads };
}

const distinct = (paths: string[], pattern: RegExp): string[] =>
  [...new Set(paths.flatMap((path) => pattern.exec(path)?.[1] ?? []))].sort();
/** Without the bundler's own helpers. */
const chunksIn = (paths: string[]): string[] =>
  distinct(paths, /dist\/chunks\/(?!rolldown)(.+)-.{8}\.js$/);
const packagesIn = (paths: string[]): string[] => distinct(paths, /node_modules\/([^/]+)\//);
const classesIn = (paths: string[]): string[] =>
  paths.flatMap((path) =>
    Array.from(readFileSync(path, "utf8").matchAll(/^\w+ (\w+) = class\b/gm), ([, name]) => name),
  );

test("a mesh of named agents loads no model, devices, PostgreSQL, keys or conflict log", async () => {
  const { threads } = await run(PROGRAM);
  expect(Object.keys(threads).sort()).toEqual(["journal", "main", "store", "worker"]);
  expect(chunksIn(threads.main)).toEqual([
    "api",
    "assemble-mesh",
    "assembly",
    "backed-up-mesh",
    "boot",
    "boot-mesh",
    "control-server",
    "embedded-control",
    "exit",
    "main-services",
    "named",
    "named-agents",
    "signing",
    "text-width",
    "thread",
    "trust-service",
    "words",
  ]);
  expect(chunksIn(threads.worker)).toEqual(["api", "named", "named-worker", "thread", "words"]);

  const everywhere = Object.values(threads).flat();
  const unused = [
    "ModelClient",
    "HttpPool",
    "LocalDevices",
    "PostgresStore",
    "PgClient",
    "KeyStore",
  ];
  expect(classesIn(everywhere).filter((name) => unused.includes(name))).toEqual([]);
  expect(classesIn(threads.worker)).toContain("NamedHost");
  expect(classesIn(threads.main)).not.toContain("NamedHost");
  const large = ["undici", "pg", "ws", "zod", "pino", "yaml", "croner"];
  expect(packagesIn(everywhere).filter((name) => large.includes(name))).toEqual([]);
});

test("a stopped mesh that never needed its conflict log lists no conflicts", async () => {
  const { cwd } = await run(PROGRAM.replace(/^.*mesh\.all.*\n/m, ""));
  expect(existsSync(join(cwd, ".lamps/conflicts.sqlite"))).toBe(false);

  const command = [join(ROOT, "runtime/index.js"), "conflicts", "--data", ".lamps", "--json"];
  const { stdout } = await promisify(execFile)(process.execPath, command, { cwd });
  expect(JSON.parse(stdout)).toMatchObject({ conflicts: [] });
});
