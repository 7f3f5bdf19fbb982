// The package under Node's flags, module formats, fake timers and bundlers: each test is a separate program.
import { deepStrictEqual } from "node:assert";
import { join } from "node:path";
import { build } from "rolldown";
import { expect, test, vi } from "vitest";
import { exactValues } from "../support/exact-values.ts";
import { call, createMesh, startMesh } from "../support/mesh.ts";
import { projectWith } from "../support/project.ts";

const IMPORTS = 'import { createMesh, defineAgent, ready } from "mesh-30k";';
const agent = (answer: string, more = ""): string =>
  `export default defineAgent({ init: () => 0, receive: () => ready(${answer}), ${more} });`;
/** Prints one agent's answer, and stops the mesh. */
const asking = (module: string): string => `
  const mesh = await createMesh({ agent: ${module}, topology: { total: 1 }, log: "silent" });
  console.log((await mesh.ask("sector-1/cluster-1/agent-1", "hi", { timeoutMs: 30_000 })).value);
  await mesh.stop();`;
const MAIN = IMPORTS + asking('"./agent.js"');
const HELLO = { code: 0, stdout: "hello\n", stderr: "" };

test("agents run under the flags of the program, and flags that a worker refuses are left out", async () => {
  const seen =
    "[database, globalThis.required, globalThis.imported, process.sourceMapsEnabled].join()";
  const project = projectWith({
    "package.json": '{"type":"module","imports":{"#db":{"staging":"./staging.js"}}}',
    "staging.js": 'export default "staging";',
    "required.cjs": "globalThis.required = true;",
    "imported.js": "globalThis.imported = true;",
    "agent.js": `${IMPORTS} import database from "#db"; ${agent(seen)}`,
  });
  const flags = "-C staging -r ./required.cjs --import=./imported.js --enable-source-maps";
  const refused = ["--max-old-space-size=1024", "--input-type=module", "-e", MAIN];
  const ended = await project.node(...flags.split(" "), ...refused);
  expect(ended).toEqual({ ...HELLO, stdout: "staging,true,true,true\n" });
});

test("the CommonJS output of tsc loads, with its named exports", async () => {
  const project = projectWith({
    "agent.cjs": `Object.defineProperty(exports, "__esModule", { value: true });
      exports.configure = configure;
      let word;
      function configure() { word = "hello"; }
      exports.default = { init: () => 0, receive: () => require("mesh-30k").ready(word) };`,
    "main.js": IMPORTS + asking('"./agent.cjs"'),
  });
  expect(await project.node("main.js")).toMatchObject({ code: 0, stdout: "hello\n" });
});

test("the process exits after stop although the agent module holds a timer and a socket", async () => {
  const open =
    'import net from "node:net"; setInterval(() => {}, 1000); net.createServer().listen(0, "127.0.0.1");';
  const project = projectWith({ "agent.js": IMPORTS + open + agent('"hello"'), "main.js": MAIN });
  expect(await project.node("main.js")).toEqual(HELLO);
});

const ownModule = (condition: string, more = "") =>
  projectWith({
    "main.js": `${IMPORTS} import { isMainThread } from "node:worker_threads";
      ${agent('"hello"', more)} if (${condition}) { ${asking("new URL(import.meta.url)")} }`,
  }).node("main.js");

test("a program with top-level await is its own agent module", async () => {
  expect(await ownModule("isMainThread")).toEqual(HELLO);
});

test("a program that is its own agent module is told when it lacks the isMainThread check", async () => {
  expect((await ownModule("true")).stderr).toContain("if (isMainThread)");
});

test("a program that is its own agent module is told when main would have to import it", async () => {
  const { stderr } = await ownModule("isMainThread", "weigh: () => 1");
  expect(stderr).toContain("is the program itself and has `weigh`");
});

test("a mesh starts, answers, times out and stops under vitest's fake timers", async () => {
  vi.useFakeTimers();
  try {
    const mesh = await startMesh("echo", { workers: 1 });
    expect(await call(mesh, 0, { value: 1 })).toBe(1);
    expect(await mesh.ask(0, { hang: true }, { timeoutMs: 50 })).toMatchObject({ state: 0 });
    await mesh.stop({ deadlineMs: 0 });
  } finally {
    vi.useRealTimers();
  }
});

test("a mesh runs under all the fake timers of node:test, with a data directory", async () => {
  const fake = 'import { mock } from "node:test"; mock.timers.enable();';
  const main = MAIN.replace(IMPORTS, IMPORTS + fake).replace("log:", 'dataDir: "data", log:');
  const project = projectWith({ "agent.js": IMPORTS + agent('"hello"'), "main.js": main });
  expect(await project.node("main.js")).toMatchObject({ code: 0, stdout: "hello\n" });
});

test.each([
  ["esm", "out/main.js"],
  ["cjs", "dist/main.cjs"],
] as const)(
  "a bundle in format %s runs with the package external, and otherwise says so",
  async (format, file) => {
    const main = `${IMPORTS} (async () => { ${asking('"./agent.js"')} })();`;
    const project = projectWith({ "agent.js": IMPORTS + agent('"hello"'), "main.js": main });
    const run = async (external: RegExp) => {
      const { directory: cwd } = project;
      // Not `file`: rolldown emits a chunk for the dynamic import of an unused export, even without code splitting.
      const output = { format, dir: cwd, entryFileNames: file, codeSplitting: false };
      await build({
        cwd,
        input: "main.js",
        platform: "node",
        external,
        logLevel: "silent",
        output,
      });
      return project.node(file);
    };
    expect((await run(/^(@a2a-js|@modelcontext|@nats-io|@opentel|pg$)/)).stderr).toContain(
      "Mark the package external",
    );
    expect(await run(/^mesh-30k$/)).toMatchObject({ code: 0, stdout: "hello\n" });
  },
);

test("an isolated CommonJS agent has exact values, and a circular answer is refused", async () => {
  const { directory } = projectWith({
    "agent.cjs": `exports.__esModule = true;
      const loop = {}; loop.self = loop;
      exports.default = { init: () => new Set(), snapshot: (seen) => seen, restore: (seen) => seen,
        receive: (seen, value) => ({ state: 1, value: value === "loop" ? loop : seen.add(value) }) };`,
  });
  const module = join(directory, "agent.cjs");
  const agent = { module, isolation: "process", allowWithoutNamespaces: true, turnMs: 20_000 };
  await using mesh = await createMesh({
    agent,
    topology: { total: 1 },
    log: "silent",
  });
  await expect(call(mesh, 0, "loop")).rejects.toMatchObject({ code: "MESH_UNSUPPORTED_VALUE" });
  const value = exactValues();
  deepStrictEqual(await call(mesh, 0, value), new Set([value]));
  expect(mesh.status().restarts.agents).toBe(0);
});
