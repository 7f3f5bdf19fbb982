// Data that a release stored must open whole in every later release. Each directory of test/fixtures/ that has an
// expected.json holds a data directory (left by kill -9), a frozen file and a backup.
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { copyOfData } from "../support/fixtures.ts";
import { agentModule, call, createMesh, SMALL } from "../support/mesh.ts";
import { Program } from "../support/program.ts";

const { readCut } = await import(new URL("../../dist/index.js", import.meta.url).href);
const FIXTURES = fileURLToPath(new URL("../fixtures/", import.meta.url));
const releases = fs
  .readdirSync(FIXTURES)
  .filter((name) => fs.existsSync(join(FIXTURES, name, "expected.json")));

/** Revives the values of expected.json that JSON has no form for. */
function revive(_key, value) {
  if (value?.$date) return new Date(value.$date);
  if (value?.$bytes) return Buffer.from(value.$bytes, "hex");
  return value?.$bigint ? BigInt(value.$bigint) : value;
}

test("the first release has a fixture", () => expect(releases).toContain("0.1.0"));

describe.each(releases)("stored by %s", (release) => {
  const expected = JSON.parse(
    fs.readFileSync(join(FIXTURES, release, "expected.json"), "utf8"),
    revive,
  );
  const { topology } = expected;
  let copy: string;

  beforeEach(() => {
    copy = fs.mkdtempSync(join(tmpdir(), "mesh-stored-"));
    fs.cpSync(join(FIXTURES, release), copy, { recursive: true });
    // Git does not keep modes, and a data directory must be private.
    for (const name of fs.readdirSync(copy, { recursive: true, encoding: "utf8" }))
      fs.chmodSync(join(copy, name), fs.statSync(join(copy, name)).isDirectory() ? 0o700 : 0o600);
    vi.stubEnv("MESH_KEYS_PASSPHRASE", expected.passphrase);
  });

  afterEach(() => {
    vi.unstubAllEnvs();
    fs.rmSync(copy, { recursive: true });
  });

  async function run(line: string) {
    const { code, out, talk } = await new Program(copy, line.split(" "), "").ended;
    expect(code, talk + out).toBe(0);
    return out;
  }

  /** Starts a mesh in `directory` and checks that every state is there, with each unfinished message applied once. */
  async function open(directory: string, options, check = async (_mesh) => {}) {
    const agent = join(copy, "account.mjs");
    const mesh = await createMesh({
      agent,
      dataDir: join(copy, directory),
      log: "silent",
      ...options,
    });
    try {
      // Priority 0 waits behind the messages that are delivered again.
      for (const [address, state] of Object.entries(expected.states))
        expect(await mesh.ask(address, {}, { priority: 0, timeoutMs: 20_000 }), address).toEqual({
          state: 1,
          value: state,
        });
      await check(mesh);
    } finally {
      await mesh.stop();
    }
  }

  async function checkConflicts(mesh) {
    expect(await mesh.conflicts.verify()).toMatchObject({ ok: true });
    expect(await mesh.conflicts.list()).toHaveLength(expected.conflicts.length);
    for (const { state, quarantined, ...record } of expected.conflicts) {
      expect(await mesh.conflicts.get(record.conflictId)).toMatchObject({ state, record });
      expect((await mesh.quarantine.show(record.conflictId))?.value).toEqual(quarantined);
    }
    const items = await mesh.inbox.list();
    expect(items).toMatchObject(
      expected.inbox.map((item) => ({
        ...item,
        comments: item.comments.map((text) => ({ text })),
      })),
    );
    for (const { itemId } of items) await mesh.inbox.approve(itemId, { by: "test" });
    await mesh.conflicts.settled();
    expect(await mesh.conflicts.verify()).toMatchObject({ ok: true });
  }

  test("the data directory opens intact, and its logs can be continued", async () => {
    await open("data", { topology, workers: 1 }, async (mesh) => {
      expect(mesh.journal.status().restored.messages).toBe(expected.unfinished);
      await checkConflicts(mesh);
    });
    const size = `--sectors ${topology.sectors} --clusters ${topology.clustersPerSector} --agents ${topology.agentsPerCluster}`;
    await run(`start --agent ./account.mjs ${size} --data data --no-http --no-repl --run status`);
    await run(`audit verify --head ${expected.audit.head} --data data`);
    const audit = await run("audit --outcome done --limit 100 --data data --json");
    for (const name of expected.audit.commands) expect(audit).toContain(`"${name}"`);
    await open("data", { topology, workers: 2 });
  });

  test("the frozen file opens intact", async () => {
    await open("thawed", { from: await readCut(join(copy, "frozen.mesh")), workers: 1 });
  });

  test("the backup opens intact", async () => {
    await run("restore backup --data restored");
    const [file] = fs.readdirSync(join(copy, "restored/frozen"));
    const from = await readCut(join(copy, "restored/frozen", file));
    await open("restored", { from, workers: 2 }, checkConflicts);
  });
});

test.each([
  [
    "exact-values",
    {
      map: new Map([[{ id: 1 }, new Set(["a"])]]),
      floats: Float32Array.of(0.5),
      pattern: /a+/giu,
      zero: -0,
      surrogate: "\ud800",
    },
  ],
  ["converted-values", { map: { a: 1 }, set: [7], bytes: Buffer.of(1, 2), pattern: ["a+", "g"] }],
])("the journal of %s opens as it was written", async (fixture, state) => {
  const copy = fs.mkdtempSync(join(tmpdir(), "mesh-stored-"));
  onTestFinished(() => fs.rmSync(copy, { recursive: true }));
  fs.cpSync(join(FIXTURES, fixture), copy, { recursive: true });
  const [agent, dataDir] = [join(copy, "holder.mjs"), join(copy, "data")];
  fs.chmodSync(dataDir, 0o700);
  await using mesh = await createMesh({ agent, dataDir, topology: { total: 1 }, log: "silent" });
  expect(await call(mesh, "sector-1/cluster-1/agent-1", {})).toEqual(state);
});

test("a wave that two kills have interrupted ends as a wave, and counts all its agents", () => {
  const killedMs = 1_798_967_527_042;
  const options = { ...SMALL, agent: agentModule("durable"), dataDir: copyOfData("resumed-wave") };
  const script = `
    import { createMesh } from ${JSON.stringify(new URL("../../dist/index.js", import.meta.url))};
    const mesh = await createMesh(${JSON.stringify(options)});
    while (mesh.live.endedCount === 0) await new Promise(setImmediate);
    console.log(JSON.stringify(mesh.live.endedOperations()[0]));
    await mesh.stop();
  `;
  // The wave has a deadline, so the process starts on the date of the fixture.
  const env = {
    ...process.env,
    NODE_OPTIONS: `--import ${new URL("../support/clock-apart.mjs", import.meta.url)}`,
    CLOCK_APART_MS: String(killedMs - Date.now()),
  };
  const output = execFileSync(process.execPath, ["--input-type=module", "--eval", script], {
    env,
    encoding: "utf8",
    timeout: 60_000,
  });
  expect(JSON.parse(output)).toMatchObject({
    strategy: "wave",
    agents: { selected: 40, ready: 40 },
  });
});
