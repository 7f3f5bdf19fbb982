// The README's own words: its example runs and prints what it says, its commands exist.
import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, assert, test } from "vitest";
import { NatsServer } from "../../bench/nats-server.ts";
import { INITIALIZE } from "../mcp-initialize.ts";
import { testWith } from "../programs.ts";
import { consoleOf, shape } from "../snippets.ts";
import { placed, Terminal } from "../terminal.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const BIN = join(ROOT, "runtime/index.js");
const readme = readFileSync(join(ROOT, "README.md"), "utf8");
const folder = mkdtempSync(join(tmpdir(), "mesh-30k-readme-"));

afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Insides of the fenced blocks that open so. */
function blocks(opening: string): string[] {
  return readme
    .split(/^```/m)
    .filter((_, index) => index % 2 === 1)
    .filter((block) => block.startsWith(opening))
    .map((block) => block.slice(block.indexOf("\n") + 1));
}

/** Resolves when a process has said this. */
async function heard(child: ChildProcessWithoutNullStreams, words: RegExp): Promise<string[]> {
  let said = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (said += chunk));
  for (;;) {
    const found = words.exec(said);
    if (found !== null) return [...found];
    assert.isNull(child.exitCode, said);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}

function run(args: readonly string[], cwd: string): string {
  const done = spawnSync(process.execPath, args, { cwd, encoding: "utf8", timeout: 60_000 });
  assert.equal(done.status, 0, `${args.join(" ")}\n${done.stdout}${done.stderr}`);
  return done.stdout;
}

test("the embedding examples print what the README says", () => {
  mkdirSync(join(folder, "node_modules"));
  symlinkSync(ROOT, join(folder, "node_modules/mesh-30k"), "dir");
  writeFileSync(join(folder, "package.json"), '{ "type": "module" }\n');
  const named = new Map(
    blocks("js\n").map((text) => [text.slice(3, text.indexOf("\n")), text] as const),
  );
  const names = ["counter.js", "main.js", "starters.js", "together.js"];
  assert.sameMembers([...named.keys()], names);
  for (const [name, text] of named) writeFileSync(join(folder, name), text);
  for (const name of ["main", "together"]) {
    const printed = run([`${name}.js`], folder);
    const expected = readme.split(`\`node ${name}.js\` prints:\n\n\`\`\`\n`)[1]?.split("```")[0];
    assert.equal(printed, expected);
  }
});

test("an MCP client that is configured so reaches the mesh, by a command and over HTTP", async () => {
  const [byCommand, overHttp] = blocks("json\n").map((text) => JSON.parse(text).mcpServers.mesh);
  const project = mkdtempSync(join(folder, "project-"));
  mkdirSync(join(project, "node_modules/.bin"), { recursive: true });
  symlinkSync(BIN, join(project, "node_modules/.bin/mesh-30k"));
  const size = ["--sectors", "1", "--clusters", "1", "--agents", "2", "--workers", "1"];
  const mesh = spawn(process.execPath, [BIN, "start", ...size, "--http", "127.0.0.1:0"], {
    cwd: project,
  });
  try {
    const [, url, token] = await heard(mesh, /dashboard (http:\S+?)\/\?token=(\S+)/);
    const args = byCommand.args.map((arg: string) => arg.replace("/path/to/project", project));
    const server = spawn(byCommand.command, args, { cwd: project });
    server.stdin.write(`${JSON.stringify(INITIALIZE)}\n`);
    await heard(server, /"serverInfo":\{"name":"mesh-30k"/);
    server.stdin.end();
    const answer = await fetch(overHttp.url.replace("http://127.0.0.1:7300", url), {
      method: "POST",
      headers: {
        ...{ "content-type": "application/json", accept: "application/json, text/event-stream" },
        Authorization: overHttp.headers.Authorization.replace("TOKEN", token),
      },
      body: JSON.stringify(INITIALIZE),
    });
    assert.include(await answer.text(), '"serverInfo":{"name":"mesh-30k"');
  } finally {
    mesh.kill("SIGKILL");
  }
});

testWith("nats-server")(
  "two nodes that are started as it says are one mesh, and `status` shows them as it does",
  async () => {
    await using server = await NatsServer.start();
    const places = {
      "127.0.0.1:4222": `127.0.0.1:${server.port}`,
      "127.0.0.1:7301": "127.0.0.1:0",
    };
    const cwd = mkdtempSync(join(folder, "nodes-"));
    const [config = ""] = blocks("yaml\n").filter((text) => /^join: /m.test(text));
    writeFileSync(join(cwd, "mesh.yaml"), placed(config, places));
    const small = { MESH_CLUSTERS: "1", MESH_AGENTS: "1", MESH_WORKERS: "1" };
    await using one = new Terminal(cwd, places, small);
    await using two = new Terminal(cwd, places, small);
    const { typed } = consoleOf("README.md", "mesh-30k start --config mesh.yaml --node one");
    one.type(typed[0]);
    two.type(typed[1]);
    await Promise.all([one.says(/mesh ready/), two.says(/mesh ready/)]);
    const shown = blocks("\n").find((text) => text.startsWith("│ Node one: ")) ?? "";
    // Until both have their share of the sectors.
    const asking = setInterval(() => one.type("status"), 1_000);
    try {
      // Either may have come first, and is the orchestrator.
      for (const line of shown.trim().split("\n"))
        await one.says(shape(line.replace(/(, orchestrator)? +│$/, "… │")));
    } finally {
      clearInterval(asking);
    }
  },
);

test("every command of the table is one of `mesh-30k --help`, and the other way round", () => {
  const help = run(["runtime/index.js", "--help"], ROOT);
  const known = [...help.matchAll(/^ {2}([a-z-]+) {2,}/gm)].map(([, name]) => name);
  const listed = [...readme.matchAll(/^\| `mesh-30k ([a-z-]+)` \|/gm)].map(([, name]) => name);
  assert.sameMembers(listed, known);
});

test("every file that the README points to is there", () => {
  for (const [, path] of readme.matchAll(/\]\((?!https?:|#)([^)#]+)\)/g)) {
    assert.doesNotThrow(() => readFileSync(join(ROOT, path as string)), `${path} is missing`);
  }
});
