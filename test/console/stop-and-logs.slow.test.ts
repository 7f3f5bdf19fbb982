// `logs` and `stop` at a mesh that is started with no option but its size.
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterEach, assert, beforeEach, expect, test } from "vitest";
import { serveMesh } from "../../console/cli/serve-mesh.ts";
import { agentModule, startMesh } from "../support/mesh.ts";
import { Program } from "../support/program.ts";

const AGENT = "sector-1/cluster-1/agent-1";
const START = [
  ..."start --sectors 1 --clusters 1 --agents 2 --workers 1 --no-repl --no-http --agent".split(" "),
  fileURLToPath(agentModule("logging")),
];
const SLOW = { timeout: 90_000 };

let cwd: string;
let programs: Program[];
beforeEach(() => {
  cwd = mkdtempSync(join(tmpdir(), "mesh-stop-"));
  programs = [];
});
afterEach(async () => {
  for (const { child } of programs) child.kill("SIGKILL");
  await Promise.all(programs.map(({ ended }) => ended));
  rmSync(cwd, { recursive: true });
});

function run(words: string[], input = ""): Program {
  const program = new Program(cwd, words, input);
  programs.push(program);
  return program;
}

test("logs shows a worker's lines, and stop returns when the mesh has stopped", SLOW, async () => {
  const mesh = run(START, "nothing");
  await mesh.says(/mesh ready/);
  const lines = [
    `ask ${AGENT} {"level": "warn", "log": "disk\\nis low"}`,
    `ask ${AGENT} {"level": "info", "log": "routine"}`,
    `logs worker-1 --level warn --since 10m --grep DISK`,
  ];
  const { out } = await run(["attach"], lines.join("\n")).ended;
  assert.match(out, /^\d{4}-\S+Z WARN +worker-1: .*disk\\nis low/m);
  assert.notInclude(out, "routine");

  assert.deepInclude(await run(["stop"]).ended, { code: 0, talk: "" });
  assert.isFalse(existsSync(join(cwd, ".mesh-30k", "mesh.pid")));
  assert.equal((await mesh.ended).code, 0);
  assert.match(mesh.talk, /stopping: up to .*\n(.*\n)*stopped\n/);
});

test("stop in attach ends the mesh and the session without an error", SLOW, async () => {
  const mesh = run(START, "nothing");
  await mesh.says(/mesh ready/);
  assert.deepInclude(await run(["attach"], "stop\nyes\n").ended, { code: 0, talk: "" });
  assert.equal((await mesh.ended).code, 0);
});

test("over HTTP, logs needs the role operate and stop the role admin", SLOW, async () => {
  await using mesh = await startMesh("logging");
  const statusesAs = async (tokenRole: string) => {
    await using server = await serveMesh(mesh, { tokenRole });
    const headers = { authorization: `Bearer ${server.token}`, "content-type": "application/json" };
    const post = async (name: string) =>
      (await fetch(`${server.origin}/v1/commands/${name}`, { method: "POST", headers, body: "{}" }))
        .status;
    return [await post("logs"), await post("stop")];
  };
  const states: string[] = [];
  mesh.on("state", (state) => states.push(state));
  assert.deepEqual(await statusesAs("observe"), [403, 403]);
  assert.deepEqual(await statusesAs("operate"), [200, 403]);
  assert.notInclude(states, "stopping");
  assert.deepEqual(await statusesAs("admin"), [200, 200]);
  await expect.poll(() => states, { timeout: 30_000 }).toContain("stopped");
});
