// Stored state through reloads, isolated processes, the command line and HTTP.
import { execFile } from "node:child_process";
import { mkdtempSync, readdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { readCut } from "../../storage/freeze/cut-file.ts";
import { agentModule, call, createMesh, until } from "../support/mesh.ts";
import { Person } from "../support/person.ts";
import { BIN, environmentOf } from "../support/program.ts";

const ONE = "sector-1/cluster-1/agent-1";
const TWO = "sector-1/cluster-1/agent-2";
const small = {
  topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 },
  workers: 1,
  log: "silent",
} as const;

function newDirectory(): string {
  return mkdtempSync(join(tmpdir(), "state-"));
}

/** The source of a counter; `turn` runs after it has added. */
function counter(turn = "", restore = "({ total })"): string {
  return `
    const refusal = (code) => ({ code, message: "no", [Symbol.for("mesh-30k.refusal")]: true });
    export default {
      init: () => ({ total: 0 }),
      receive(state, { add = 0, next }) {
        state.total += add;
        ${turn}
        return { state: 1, value: state.total };
      },
      snapshot: ({ total }) => total,
      restore: (total) => ${restore},
    };`;
}

test("a reload that is rolled back keeps what was acknowledged under the new version", async () => {
  const agent = join(newDirectory(), "counter.mjs");
  writeFileSync(agent, counter());
  await using mesh = await createMesh({ ...small, agent, dataDir: newDirectory() });
  await call(mesh, ONE, { add: 100 });
  writeFileSync(agent, counter('if (next) throw new Error("bug"); state.isNew = true;'));
  const reloading = mesh.reload(undefined, { windowMs: 60_000 });
  await until("the new version", async () => {
    await call(mesh, TWO, {});
    return JSON.stringify((await mesh.inspect(TWO)).state).includes("isNew");
  });
  await call(mesh, ONE, { add: 10 });
  await expect(call(mesh, ONE, { add: 1, next: true })).rejects.toThrow(/bug/);
  await reloading;
  expect(await call(mesh, ONE, { next: true })).toBe(110);
});

test("a reload that fixes restore starts the agents it had stopped", async () => {
  const agent = join(newDirectory(), "counter.mjs");
  writeFileSync(agent, counter('if (next) throw new Error("bug");', "total.no.field"));
  await using mesh = await createMesh({ ...small, agent, dataDir: newDirectory() });
  await call(mesh, ONE, { add: 100 });
  await expect(call(mesh, ONE, { next: true })).rejects.toThrow(/bug/);
  await until("the stop", () => mesh.status().unrestored?.count === 1);
  writeFileSync(agent, counter());
  await mesh.reload(undefined, { windowMs: 0 });
  expect(await call(mesh, ONE, {})).toBe(100);
});

test("an isolated agent refuses, and keeps its state through failures", async () => {
  const module = join(newDirectory(), "counter.mjs");
  const turn = `
    if (next === "return") return refusal("RETURNED");
    if (next === "throw") throw refusal("THROWN");
    if (next === "fail") throw new Error("bug");`;
  writeFileSync(module, counter(turn));
  const agent = { module, isolation: "process", allowWithoutNamespaces: true } as const;
  await using mesh = await createMesh({ ...small, agent, dataDir: newDirectory() });
  const rejection = (add: number, next: string) => expect(call(mesh, ONE, { add, next })).rejects;
  await rejection(100, "return").toMatchObject({ name: "RefusalError", code: "RETURNED" });
  await rejection(1, "throw").toMatchObject({ name: "RefusalError", code: "THROWN" });
  expect(mesh.status().restarts.agents).toBe(0);
  expect(await call(mesh, ONE, {})).toBe(100);
  await rejection(1, "fail").toMatchObject({ code: "MESH_AGENT_FAILED" });
  expect(await call(mesh, ONE, {})).toBe(100);
});

/** Options of a mesh of accounts in which ONE has 100 stored; with `isBroken` that cannot be restored. */
function accounts(dataDir: string, isBroken = false) {
  const agentOptions = isBroken ? { brokenFrom: 100 } : {};
  return { ...small, agent: agentModule("account"), agentOptions, dataDir };
}

async function storeHundred(): Promise<string> {
  const dataDir = newDirectory();
  await using mesh = await createMesh(accounts(dataDir));
  await call(mesh, ONE, { add: 100 });
  await call(mesh, TWO, { add: 1 });
  return dataDir;
}

test("a state that does not restore outlives the compaction of its segment", async () => {
  const dataDir = await storeHundred();
  const segments = () =>
    readdirSync(join(dataDir, "journal")).filter((name) => name.endsWith(".journal"));
  {
    await using mesh = await createMesh(accounts(dataDir, true));
    expect(mesh.status().unrestored?.addresses).toEqual([ONE]);
    const old = segments();
    expect(old).not.toEqual([]);
    const filler = { text: "x".repeat(60_000) };
    const isCompacted = async () => {
      await Promise.all(Array.from({ length: 8 }, () => mesh.tell(TWO, filler, { durable: true })));
      return !segments().some((name) => old.includes(name));
    };
    await until("the compaction", isCompacted, 50_000);
  }
  await using mesh = await createMesh(accounts(dataDir));
  expect(await call(mesh, ONE, {})).toBe(100);
}, 90_000);

test("a state that does not restore is in a backup", async () => {
  const dataDir = await storeHundred();
  const [backups, folder] = [newDirectory(), join(newDirectory(), "restored")];
  const broken = await run(dataDir, ["health", `backup --to ${backups}`], { BROKEN_FROM: "100" });
  expect(broken.said).toMatch(/stored states +1 could not be restored/);
  const backup = join(backups, readdirSync(backups)[0]);
  const person = new Person({ cwd: dataDir });
  expect(
    await person.run("restore", backup, "--data", folder, "--json"),
    broken.said + person.talk,
  ).toBe(0);
  const from = await readCut(JSON.parse(person.out).state);
  await using mesh = await createMesh({ ...accounts(folder), from });
  expect(await call(mesh, ONE, {})).toBe(100);
});

/** Starts a mesh of accounts, runs the lines and stops. */
function run(data: string, lines: readonly string[], env = {}) {
  const flags = ["--sectors", "1", "--clusters", "1", "--agents", "2", "--no-http", "--no-repl"];
  const agent = ["--agent", fileURLToPath(agentModule("account"))];
  const settings = ["--data", data];
  const args = [
    BIN,
    "start",
    ...agent,
    ...settings,
    ...flags,
    ...lines.flatMap((line) => ["--run", line]),
  ];
  return new Promise<{ code: unknown; said: string }>((resolve) => {
    execFile(
      process.execPath,
      args,
      { env: { ...environmentOf(data), ...env } },
      (error, out, err) => resolve({ code: error?.code ?? 0, said: out + err }),
    );
  });
}

test("the command line counts resets, undoes them, and reports states that do not restore", async () => {
  const data = newDirectory();
  const first = await run(data, [
    `ask ${ONE} '{"add": 4242}'`,
    `ask ${TWO} '{"add": 1}'`,
    "restart sector-1",
    "restart sector-1 --reset",
    "undo",
    `ask ${ONE} '{"add": 1}'`,
    `ask ${ONE} '{"next": "return-refusal"}'`,
  ]);
  expect(first.said).toMatch(
    /2 stored states reset[\s\S]*4243[\s\S]*balance is too low \(NO_FUNDS\)/,
  );
  expect(first.code).toBe(1);
  const second = await run(data, ["health"], { BROKEN_FROM: "100" });
  expect(second.said).toMatch(/stored states +1 could not be restored/);
  expect(second.code).toBe(1);
});
