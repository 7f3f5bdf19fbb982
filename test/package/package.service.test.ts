// The package as its users get it: packed, installed in an empty project, imported, type-checked, run.

import { spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:net";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, assert, beforeAll, describe, onTestFinished, test, vi } from "vitest";
import { testStarters } from "../support/installed-starters.ts";
import { machineCertificates } from "../support/own-certificates.ts";
import { startServer } from "../support/pages.ts";
import { IS_RELEASE_CHECK } from "../support/release-check.ts";
import { consoleOf } from "../support/snippets.ts";
import { placed, Terminal } from "../support/terminal.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
/** Paths that packing must not modify, because other tests use this tree's build concurrently. */
const LEFT_BEHIND: ReadonlySet<string> = new Set([".git", ".mesh-30k", "dist", "node_modules"]);

const folder = mkdtempSync(join(realpathSync(tmpdir()), "mesh-30k-package-"));
/** The install path that the guide uses for a small machine. */
const project = join(folder, "opt/mesh");
/** The name of the packed file in `folder`. */
let tarball: string;

/** Runs a command and returns its stdout. If it fails, the error includes all its output. */
function run(command: string, args: readonly string[], cwd: string): string {
  const done = spawnSync(command, args, { cwd, encoding: "utf8", timeout: 300_000 });
  const said = `${done.error ?? ""}${done.stdout}${done.stderr}`;
  assert.equal(done.status, 0, `${command} ${args.join(" ")}\n${said}`);
  return done.stdout;
}

beforeAll(async () => {
  const copy = join(folder, "tree");
  mkdirSync(copy);
  for (const entry of readdirSync(ROOT)) {
    if (!LEFT_BEHIND.has(entry)) cpSync(join(ROOT, entry), join(copy, entry), { recursive: true });
  }
  symlinkSync(realpathSync(join(ROOT, "node_modules")), join(copy, "node_modules"), "dir");
  // A release check packs as `npm publish` does, with a clean build. Other runs pack the build that they test.
  if (!IS_RELEASE_CHECK) cpSync(join(ROOT, "dist"), join(copy, "dist"), { recursive: true });
  run("npm", ["pack", `--ignore-scripts=${!IS_RELEASE_CHECK}`, "--pack-destination", folder], copy);
  tarball = readdirSync(folder).find((name) => name.endsWith(".tgz")) as string;
  const { typed } = consoleOf("docs/deployment.md", "sudo apt-get install");
  const inProject = consoleOf("docs/first-mesh.md", "npm init").typed.join(" && ");
  assert.include(typed.at(-1), inProject, "the same words wherever it is installed");
  // Install the tracing packages at the same time, so that npm runs only once.
  const [traces] = consoleOf("docs/dashboard.md", "npm install").typed;
  const quick = "--prefer-offline --no-audit --no-fund";
  const places = {
    "/opt/mesh": project,
    "npm install /path/to/mesh-30k.tgz": `${traces} ${quick} ${join(folder, tarball)}`,
  };
  // npm finds its settings and packages in the home directory.
  await using terminal = new Terminal(folder, places, {
    HOME: homedir(),
    ...machineCertificates(),
  });
  await terminal.run(...typed);
}, 480_000);

afterAll(() => rmSync(folder, { recursive: true, force: true }), 600_000);

const AGENT = `
import { defineAgent, ready } from "mesh-30k";
export default defineAgent({
  capabilities: ["add"],
  init: () => ({ sum: 0 }),
  receive(state, message) {
    state.sum += message.add;
    return ready(state.sum);
  },
});
`;

const USER = `
import { createMesh } from "mesh-30k";
const mesh = await createMesh({
  agent: new URL("./agent.js", import.meta.url),
  topology: { sectors: 2, clustersPerSector: 2, agentsPerCluster: 5 },
  workers: 2,
  log: "silent",
});
const answers = await Promise.all(mesh.select("add").map((agent) => mesh.ask(agent, { add: 2 })));
await mesh.stop();
console.log(answers.reduce((sum, answer) => sum + answer.value, 0));
`;

/** Serves a mesh, and fetches the page and all its resources. */
const SERVER = `
import { createMesh, serveMesh } from "mesh-30k";
const mesh = await createMesh({
  agent: new URL("./agent.js", import.meta.url),
  topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 3 },
  log: "silent",
});
const server = await serveMesh(mesh);
const page = await (await fetch(server.url)).text();
const waiting = [...page.matchAll(/(?:src|href)="([/]dashboard[^"]+)"/g)].map(([, path]) => path);
const seen = new Set(waiting);
for (const path of waiting) {
  const response = await fetch(server.origin + path);
  if (response.status !== 200) throw new Error(path + ": " + response.status);
  for (const [, name] of (await response.text()).matchAll(/from "([.][^"]+[.]js)"/g)) {
    const { pathname } = new URL(name, response.url);
    if (!seen.has(pathname)) waiting.push(pathname);
    seen.add(pathname);
  }
}
const headers = { authorization: "Bearer " + server.token };
const status = await (await fetch(server.origin + "/v1/commands/status", { headers })).json();
await server.close();
await mesh.stop();
console.log(JSON.stringify({ files: [...seen], agents: status.agents.active }));
`;

/** Compiles only if inference works: a wrong message and an answer used without a READY check must be errors. */
const TYPED_USER = `
import { type Answer, createMesh, defineAgent, type Mesh, ready } from "mesh-30k";
import { createTopology } from "mesh-30k/coordination";

const behavior = defineAgent({
  init: () => ({ sum: 0 }),
  receive(state, message: { add: number }) {
    state.sum += message.add;
    return ready(state.sum);
  },
});

export async function add(mesh: Mesh, target: string): Promise<number> {
  const answer: Answer<number> = await mesh.ask<{ add: number }, number>(target, { add: 1 });
  // @ts-expect-error not every answer has a value
  answer.value;
  // @ts-expect-error no policy has this name
  await createMesh({ agent: "./agent.js", restart: "sometimes" });
  return answer.state === 1 ? answer.value : 0;
}

export const sectors: number = createTopology().sectors;
export { behavior };
`;

describe("the package, installed in an empty project", () => {
  test("its public entry point runs a mesh", () => {
    writeFileSync(join(project, "agent.js"), AGENT);
    writeFileSync(join(project, "user.js"), USER);
    assert.equal(run(process.execPath, ["user.js"], project).trim(), "40");
  });

  test("its source maps put the source files into a stack", () => {
    const program = `import { createMesh } from "mesh-30k";
      await createMesh({ workers: -1 }).catch(({ stack }) => console.log(stack));`;
    const flags = ["--enable-source-maps", "--input-type=module", "--eval", program];
    assert.match(run(process.execPath, flags, project), /mesh-30k\/runtime\/\S+\.ts:\d+/);
  });

  test("it serves a mesh, with the dashboard and all its resources", () => {
    writeFileSync(join(project, "agent.js"), AGENT);
    writeFileSync(join(project, "server.js"), SERVER);
    const { files, agents } = JSON.parse(run(process.execPath, ["server.js"], project));
    assert.equal(agents, 3);
    assert.includeMembers(files, [
      "/dashboard/main.js",
      "/dashboard/style.css",
      "/dashboard/icon.svg",
      "/dashboard/field.js",
      "/dashboard/wire.js",
    ]);
  });

  test("it has llms.txt with the pages that it lists, and the guide in llms-full.txt", () => {
    const read = (path: string): string =>
      readFileSync(join(project, "node_modules/mesh-30k", path), "utf8");
    for (const [, page] of read("llms.txt").matchAll(/\]\((\S+)\)/g)) assert.isNotEmpty(read(page));
    assert.include(read("llms-full.txt"), "\n# Named agents\n");
  });

  test("its types compile in strict mode", () => {
    writeFileSync(join(project, "user.ts"), TYPED_USER);
    const options = ["--strict", "--noEmit", "--module", "nodenext", "--target", "es2023"];
    const libraries = ["--lib", "es2024,esnext.disposable", "--types", "node"];
    const typeRoots = ["--typeRoots", join(ROOT, "node_modules/@types")];
    run(
      process.execPath,
      [
        join(ROOT, "node_modules/typescript/bin/tsc"),
        ...options,
        ...libraries,
        ...typeRoots,
        "user.ts",
      ],
      project,
    );
  });

  test("its example of named agents runs, passes its test and survives the simulator", () => {
    const rooms = join(project, "rooms");
    cpSync(join(project, "node_modules/mesh-30k/examples/rooms"), rooms, { recursive: true });
    assert.equal(run(process.execPath, ["main.js"], rooms), "kitchen 23, cellar 11, mean 17\n");
    assert.match(run(process.execPath, ["--test", "--test-reporter=tap"], rooms), /^# pass 2$/m);
    const words = "simulate --kinds kinds.js --scenario scenario.js --seeds 1..3".split(" ");
    const page = run("npx", ["--no-install", "mesh-30k", ...words], rooms);
    assert.match(page, /3 of 1\.\.3 run\n.*kill-worker.*\n.*all held/);
  });

  test("its command boots 30,000 agents", () => {
    const args = ["--no-install", "mesh-30k", "start", "--for", "100ms", "--no-repl", "--json"];
    args.push("--http", "127.0.0.1:0");
    const status = JSON.parse(run("npx", args, project));
    assert.equal(status.agents.total, 30_000);
    assert.equal(status.agents.active, 30_000);
    assert.equal(status.lost, 0);
  });

  test("it does not install the optional MCP library, and explains how to install it", () => {
    assert.isFalse(existsSync(join(project, "node_modules/@modelcontextprotocol")));
    const mcp = spawnSync("npx", ["--no-install", "mesh-30k", "mcp"], {
      cwd: project,
      encoding: "utf8",
    });
    assert.match(mcp.stderr, /not installed: npm install @modelcontextprotocol\/server@/);
  });

  test("`init` writes a project whose tests pass", () => {
    // A subdirectory finds the installed package, and has none of the other tests' files.
    const cwd = join(project, "lamps");
    mkdirSync(cwd);
    const { typed } = consoleOf("docs/first-mesh.md", "npx mesh-30k init");
    assert.match(run("sh", ["-c", typed.join(" && ")], cwd), /pass 3\b/);
  });

  test("the runbook and the deployment page work on the starter's server.js", async () => {
    const [app, state, backups] = ["opt/app", "var/lib/app", "mnt/backups"].map((path) =>
      join(folder, path),
    );
    const units = join(app, "etc/systemd/system");
    for (const path of [units, state]) mkdirSync(path, { recursive: true });
    symlinkSync(join(project, "node_modules"), join(app, "node_modules"), "dir");
    const MESH_PROGRAM = join(project, "node_modules/mesh-30k/runtime/index.js");
    run(process.execPath, [MESH_PROGRAM, "init"], app);
    const places = {
      "/opt/app": app,
      "/var/lib/app": state,
      "/mnt/backups": backups,
      "/etc/systemd/system": units,
    };
    const unit = readFileSync(join(ROOT, "docs/app.service"), "utf8");
    const dockerfile = readFileSync(join(app, "Dockerfile"), "utf8");
    const [, ...args] = JSON.parse(/^CMD (.*)/m.exec(dockerfile)[1]);
    assert.include(unit, `ExecStart=/usr/bin/node ${args.join(" ")}\n`);
    const server = readFileSync(join(app, "server.js"), "utf8");
    for (const [, name] of `${unit}${dockerfile}`.matchAll(/\b(?!NODE_ENV)([A-Z_]{4,})=/g))
      assert.include(server, name);
    const MESH_DATA = placed(/MESH_DATA=(.*)/.exec(unit)[1], places);
    const probe = createServer().listen(0, "127.0.0.1");
    await once(probe, "listening");
    const metricsPort = probe.address().port;
    await once(probe.close(), "close");
    vi.stubEnv("MESH_DATA", MESH_DATA).stubEnv("METRICS_PORT", String(metricsPort));
    onTestFinished(() => void vi.unstubAllEnvs());
    const type = async (...snippets): Promise<string> => {
      await using terminal = new Terminal(app, places, { MESH_PROGRAM, MESH_DATA });
      const lines = snippets.flatMap(({ typed }) => typed);
      return await terminal.run("set -o pipefail", ...lines);
    };
    const colorAt = async (port: number): Promise<string> => {
      const response = await fetch(`http://127.0.0.1:${port}/mesh/lamp/porch/status`, {
        method: "POST",
      });
      return response.text();
    };

    const first = await startServer(args, app);
    assert.equal((await fetch(`http://127.0.0.1:${first.port}/readyz`)).status, 200);
    const said = await type(
      consoleOf("docs/deployment.md", "sudo useradd"),
      consoleOf("docs/deployment.md", "cd /opt/app"),
      consoleOf("docs/deployment.md", "docker volume create"),
      consoleOf("docs/runbook.md", "npx mesh-30k health"),
      consoleOf("docs/runbook.md", "npx mesh-30k top"),
      consoleOf("docs/runbook.md", "npx mesh-30k dead-letters replay"),
      consoleOf("docs/deployment.md", "npx mesh-30k backup --to"),
    );
    for (const expected of [/HEALTHY/, /Kind lamp: 3 active/, /color: 'gray'/, /Imported 1 agent/])
      assert.match(said, expected);
    assert.include(
      await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text(),
      'mesh_action_calls_total{kind="lamp",action="set"} 1',
    );
    assert.include(await colorAt(first.port), "green");
    await type({ typed: ["npx mesh-30k ask lamp:porch set gray"] });
    assert.equal(await first.stop(), 0);

    await type(consoleOf("docs/deployment.md", "mv "));
    const restored = await startServer(args, app);
    assert.include(await colorAt(restored.port), "green");
    assert.equal(await restored.stop(), 0);
  }, 300_000);

  test("it ships its license and changelog, but not its own tests", () => {
    const installed = join(project, "node_modules/mesh-30k");
    const files = readdirSync(installed, { recursive: true, encoding: "utf8" });
    assert.includeMembers(files, ["LICENSE", "README.md", "CHANGELOG.md", "dist/index.d.ts"]);
    assert.deepEqual(
      files.filter((path) => /(^|\/)(test|bench)\/|^(?!examples\/).*\.test\./.test(path)),
      [],
    );
  });
});

// A release check has already run them with every other test, and starters-from-git.service.test.ts repeats them.
describe.skipIf(IS_RELEASE_CHECK)("its starters", () => {
  testStarters(folder, () => ({ installer: project, dependency: `file:../${tarball}` }));
});
