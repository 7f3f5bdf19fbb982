// The MCP client configurations of docs/dashboard.md work as written.
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, assert, test } from "vitest";
import { INITIALIZE } from "../support/mcp-initialize.ts";
import { blocksOf } from "../support/snippets.ts";

const BIN = fileURLToPath(new URL("../../runtime/index.js", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "mesh-30k-mcp-config-"));

afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Resolves with the match once the process has printed it. */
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

test("both MCP configurations reach the mesh, over stdio and HTTP", async () => {
  const [byCommand, overHttp] = blocksOf("docs/dashboard.md")
    .filter(({ language }) => language === "json")
    .map(({ text }) => JSON.parse(text).mcpServers.mesh);
  const project = mkdtempSync(join(folder, "project-"));
  mkdirSync(join(project, "node_modules"), { recursive: true });
  symlinkSync(join(BIN, "../.."), join(project, "node_modules/mesh-30k"));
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
        "content-type": "application/json",
        accept: "application/json, text/event-stream",
        Authorization: overHttp.headers.Authorization.replace("TOKEN", token),
      },
      body: JSON.stringify(INITIALIZE),
    });
    assert.include(await answer.text(), '"serverInfo":{"name":"mesh-30k"');
  } finally {
    mesh.kill("SIGKILL");
  }
});
