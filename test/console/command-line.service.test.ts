// The CLI end to end: the bin file, the built package and a real mesh in a separate process.
import { mkdirSync, mkdtempSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterEach, assert, beforeEach, test, vi } from "vitest";
import { freePort } from "../support/nats-server.ts";
import { type Ended, Program } from "../support/program.ts";
import { testWith } from "../support/programs.ts";
import { blocksOf, consoleOf, fileName } from "../support/snippets.ts";
import { type Places, placed, Terminal } from "../support/terminal.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const SMALL = ["--sectors", "2", "--clusters", "2", "--agents", "3", "--workers", "1"];

let cwd: string;
const programs: Program[] = [];

beforeEach(() => {
  cwd = mkdtempSync(join(tmpdir(), "mesh-process-"));
});

afterEach(() => {
  for (const { child } of programs.splice(0)) child.kill("SIGKILL");
});

function begin(words: readonly string[], input?: string | "nothing"): Program {
  const program = new Program(cwd, words, input);
  programs.push(program);
  return program;
}

/** Starts a mesh that gets no interactive input. */
async function beginMesh(...words: string[]): Promise<Program> {
  const mesh = begin(["start", ...SMALL, ...words], "nothing");
  await mesh.says(/mesh ready/);
  return mesh;
}

function run(...words: string[]): Promise<Ended> {
  return begin(words, "").ended;
}

test("start --for --no-repl --json prints one document and exits with 0", async () => {
  const { code, out } = await run("start", ...SMALL, "--for", "300ms", "--no-repl", "--json");
  assert.equal(code, 0);
  assert.lengthOf(out.trim().split("\n"), 1);
  const status = JSON.parse(out);
  assert.deepInclude(status.agents, { total: 12, active: 12 });
  assert.deepInclude(status, { workers: 1, lost: 0, mode: "FULL" });
});

/** Creates the directory layout of `runbook.md` and `deployment.md`, and returns its local paths. */
function serviceFolder(): Places {
  const unit = join(cwd, "etc/systemd/system");
  const data = join(cwd, ".mesh-30k");
  for (const folder of [unit, join(cwd, "node_modules")]) mkdirSync(folder, { recursive: true });
  symlinkSync(ROOT, join(cwd, "node_modules/mesh-30k"), "dir");
  const places = {
    "/etc/systemd/system": unit,
    "/run/mesh-30k/data": data,
    "/var/lib/mesh-30k/data": data,
    "/var/lib/mesh-30k": data,
    "/opt/mesh": cwd,
    // The path to Node differs between machines.
    "systemd-analyze verify": `sed -i 's#/usr/bin/node#${process.execPath}#' ${unit}/*; systemd-analyze verify`,
  };
  for (const name of ["mesh.yaml", "my-agent.js"]) {
    const block = blocksOf("docs/runbook.md").find((one) => fileName(one) === name);
    writeFileSync(join(cwd, name), placed(block?.text ?? "", places));
  }
  return places;
}

testWith("systemd-analyze")(
  "the guide's commands reach a running service; /dev/null does not stop it, SIGTERM does",
  async () => {
    const places = serviceFolder();
    const small = { MESH_CLUSTERS: "1", MESH_AGENTS: "1", MESH_HTTP: "127.0.0.1:0" };
    for (const [name, value] of Object.entries(small)) vi.stubEnv(name, value);
    const { typed } = consoleOf("docs/runbook.md", "mesh-30k start --config mesh.yaml");
    const mesh = begin(typed[0].split(" ").slice(1), "nothing");
    vi.unstubAllEnvs();
    await mesh.says(/mesh ready/);
    const crontab = [
      ...consoleOf("docs/runbook.md", "0 8 * * *").typed,
      ...consoleOf("docs/raspberry-pi.md", "# /etc/cron.d/mesh-30k").typed,
    ];
    await using terminal = new Terminal(cwd, places);
    const said = await terminal.run(
      // Without the time and the operator.
      ...crontab.map((line) => line.replace(/^(?:[\d*/]+ +){5}(?:mesh +)?/, "")),
      // Ends with an attach, which consumes all further input.
      ...consoleOf("docs/deployment.md", "sudo cp").typed,
      "status",
    );
    assert.match(said, /^HEALTHY: |^mail -s mesh needs you ops$/m);
    assert.lengthOf(readdirSync(join(cwd, ".mesh-30k/backups")), 1, said);
    assert.match(said, /│ Agents: 100 \/ 100 active \(100\.0%\) +│/);
    // Only the standard start-up lines, whatever is set up automatically: more appear only when something is wrong.
    const named = [...said.matchAll(/^│ ([A-Za-z ()]+):/gm)].map(([, name]) => name);
    const specified = "Agents, Sectors, Mean Impedance, Conflicts (last hour), Mode, Last cascade";
    assert.equal(named.join(", "), specified);
    const guest = begin(["attach", "--json"], "status\nagents --limit 2\n");
    const { code, out } = await guest.ended;
    assert.equal(code, 0);
    const lines = out.trim().split("\n");
    assert.deepEqual(
      lines.map((line) => JSON.parse(line).command),
      ["status", "agents"],
    );
    mesh.child.kill("SIGTERM");
    assert.equal((await mesh.ended).code, 0);
    assert.equal((await run("status")).code, 69);
  },
);

test("a new mesh can use the directory of a killed one", async () => {
  const mesh = await beginMesh();
  mesh.child.kill("SIGKILL");
  await mesh.ended;
  const { code, talk } = await run("status");
  assert.equal(code, 69);
  assert.match(talk, /has died/);
  assert.equal((await run("start", ...SMALL, "--for", "10ms", "--no-repl")).code, 0);
});

test("a reader that closes the pipe early causes no error", async () => {
  const help = begin(["help", "--json"], "");
  help.child.stdout?.destroy();
  const { code, talk } = await help.ended;
  assert.equal(code, 0);
  assert.equal(talk, "");
});

const PUPPETS = [
  "--agent",
  fileURLToPath(new URL("../agents/commanded-agent.mjs", import.meta.url)),
];

test("start --run runs a cascade, an ask and tasks on real agents, prints a document for each, and exits", async () => {
  const lines = [
    `cascade act '{"do":"readyNothing"}' --strategy wave --at now --count 3`,
    `scatter '{"do":"readyNothing"}' --at "in 1s" --select CLASS_A_EDGE`,
    `ask --sample 5 '{"do":"echo","value":"same"}'`,
    `broadcast '{"do":"readyNothing"}'`,
    `delegate '{"do":"echo","value":7}'`,
    "status",
  ].flatMap((line) => ["--run", line]);
  const { code, out, talk } = await run("start", ...SMALL, ...PUPPETS, "--json", ...lines);
  assert.equal(code, 0, talk);
  const [cascade, scatter, ask, broadcast, delegate, status] = out
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  assert.deepInclude(cascade, { command: "cascade", verb: "act", strategy: "wave", count: 3 });
  assert.deepInclude(cascade, { achieved: 3, ready: 36, conflict: 0, transit: 0, skipped: 0 });
  assert.isTrue(0 < cascade.p50Ms && cascade.p50Ms <= cascade.p95Ms, `${cascade.p50Ms}`);
  assert.deepInclude(cascade.tiers.agents, { expected: 36, reached: 36 });
  assert.deepInclude(scatter, { command: "scatter", verb: "sync", achieved: 1, conflict: 0 });
  assert.isAbove(scatter.ready, 0);
  assert.equal(scatter.addressed + scatter.skipped, scatter.selected);
  assert.isNumber(scatter.arrivalErrorMs.p99);
  assert.deepInclude(ask, { command: "ask", asked: 5, responses: 5 });
  assert.deepInclude(ask.groups[0], { count: 5, outcome: { state: 1, value: "same" } });
  assert.deepInclude(broadcast, { received: 12, acknowledged: 12 });
  assert.deepInclude(delegate.answer, { state: 1, value: 7 });
  assert.deepInclude(status, { command: "status", lost: 0 });
});

test("start --run exits with 1 when agents report a conflict instead of READY", async () => {
  const line = `cascade '{"do":"conflict","detail":{"type":"HASH_MISMATCH"}}' --at now`;
  const { code, out } = await run("start", ...SMALL, ...PUPPETS, "--run", line, "--run", "version");
  assert.equal(code, 1);
  assert.match(out, /^quorum missed sync wave cascade to 12 agents\nRESOLVE_CONFLICTS: /);
  assert.match(out, /\nin conflict +sector-\S+: HASH_MISMATCH\n/);
  assert.match(out, /\nmesh-30k +\d/);
});

test("an error prints one message and the usage, never a stack trace", async () => {
  const { code, out, talk } = await run("start", "--agents", "ten");
  assert.equal(code, 2);
  assert.equal(out, "");
  assert.equal(
    talk,
    'error: agents: expected a whole number from 1 to 1,000, got "ten" (--agents)\n',
  );
});

test("a fork runs alongside a mesh whose HTTP address comes from an environment variable", async () => {
  vi.stubEnv("MESH_HTTP", `127.0.0.1:${await freePort()}`);
  try {
    await beginMesh("--no-repl");
    const { code, talk, out } = await run("fork", "--json");
    assert.equal(code, 0, talk);
    assert.equal((await run("fork", "--stop", JSON.parse(out).id)).code, 0);
  } finally {
    vi.unstubAllEnvs();
  }
});

test("a fork has the original's settings and per-class agents, or those of --config", async () => {
  const agent = { CLASS_A_EDGE: PUPPETS[1], default: { trace: {} } };
  const classes = { CLASS_A_EDGE: 1 };
  const json = ["--agent", JSON.stringify(agent), "--classes", JSON.stringify(classes)];
  await beginMesh("--no-repl", "--max-payload", "200KiB", ...json);
  const long = JSON.stringify({ do: "echo", value: "x".repeat(100_000) });
  const answerOf = async (copy: Ended): Promise<string> => {
    assert.equal(copy.code, 0, copy.talk);
    const { id, data } = JSON.parse(copy.out);
    const ask = `ask sector-1/cluster-1/agent-1 ${long}\n`;
    const { out, talk } = await begin(["attach", "--data", data], ask).ended;
    assert.equal((await run("fork", "--stop", id)).code, 0);
    return out + talk;
  };
  assert.match(await answerOf(await run("fork", "--json")), /^READY x/);
  writeFileSync(join(cwd, "copy.yaml"), "max-payload: 64KiB\n");
  const other = await answerOf(await run("fork", "--config", "copy.yaml", "--json"));
  assert.match(other, /^error: payload is 100011 bytes/);
});

test("a killed fork is not stopped, because its process id may have been reused", async () => {
  const stranger = begin(["start", ...SMALL, "--no-repl", "--no-http", "--data", "other"]);
  const data = join(cwd, ".mesh-30k", "forks", "fork-1");
  mkdirSync(data, { recursive: true });
  writeFileSync(join(data, "mesh.pid"), `${stranger.child.pid}\n`);
  const { code, talk } = await run("fork", "--stop", "fork-1");
  assert.equal(code, 2);
  assert.match(talk, /fork-1 has already stopped/);
  await stranger.says(/mesh ready/);
});

test("a mesh is frozen from another terminal, thawed, and forked", async () => {
  await beginMesh("--no-repl");
  const frozen = await run("freeze", "--json");
  const { file, preserved } = JSON.parse(frozen.out);
  assert.deepInclude(preserved, { file, snapshots: 0, withoutSnapshot: 12, operations: 0 });
  assert.match((await run("status")).out, /Frozen: all since/);
  const forked = await run("fork", file, "--workers", "2", "--json");
  assert.equal(forked.code, 0, forked.talk);
  const { id, pid, data } = JSON.parse(forked.out);
  try {
    // The fork runs while the original is frozen.
    assert.equal(id, "fork-1");
    const copy = JSON.parse((await run("status", "--json", "--data", data)).out);
    assert.deepInclude(copy, { state: "running", workers: 2 });
    assert.equal(copy.agents.total, 12);
    assert.equal(JSON.parse((await run("status", "--json")).out).state, "frozen");
    assert.match((await run("thaw")).out, /^MESH THAWED\n12 agents resumed after/);
    const { out: difference } = await run("diff", file);
    assert.match(difference, /messages in flight in both/);
    assert.match((await run("fork", "--stop", id)).out, /^fork-1 is stopping/);
    for (let gone = false; !gone;) {
      await new Promise((resolve) => setTimeout(resolve, 20));
      gone = (await run("fork", "--stop", id)).code !== 0;
    }
    assert.equal(JSON.parse((await run("status", "--json")).out).state, "running");
    // Fork the running mesh: it keeps running alongside the fork.
    const live = await run("fork", "--workers", "1");
    assert.match(
      live.out,
      /^fork-2 runs alongside the original.*\nthe original was paused for \d/,
      live.talk,
    );
    assert.equal(JSON.parse((await run("status", "--json")).out).state, "running");
    const beside = join(cwd, ".mesh-30k", "forks", "fork-2");
    assert.equal(
      JSON.parse((await run("status", "--json", "--data", beside)).out).agents.total,
      12,
    );
    assert.match((await run("undo")).out, /^fork undone: fork --stop fork-2/);
    const dry = await run("fork", "--dry-run");
    assert.equal(dry.code, 0, dry.talk);
    const missing = await run("fork", "nowhere.mesh");
    assert.match(missing.talk, /nowhere.mesh does not exist/);
    // The file is not a frozen mesh: the fork reports this, and the error reaches the caller.
    const wrong = await run("fork", join(cwd, ".mesh-30k", "mesh.pid"));
    assert.match(wrong.talk, /the copy failed to start: .*this is not a frozen mesh/);
    assert.notInclude(readdirSync(join(cwd, ".mesh-30k", "forks")), "fork-3");
  } finally {
    try {
      process.kill(pid, "SIGKILL");
    } catch {
      // It has stopped as requested.
    }
  }
});
