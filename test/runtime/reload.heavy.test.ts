// Agent modules that change while their mesh runs.
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, assert, beforeAll, beforeEach, describe, test } from "vitest";
import type { Mesh, ReloadResult } from "../../index.ts";
import { call, createMesh, pause, SMALL, until } from "../support/mesh.ts";

const { tryVersion }: typeof import("../../runtime/modules/reload-preflight.ts") = await import(
  new URL("../../dist/runtime/modules/reload-preflight.js", import.meta.url).href
);

const ONE = "sector-1/cluster-1/agent-1";
const LAST = "sector-4/cluster-2/agent-5";
const FAST = { windowMs: 300 };

/** A counter in TypeScript; its reply says which version counted. */
function counter(version: string, turn = "", restore = "({ total })"): string {
  return `
    type State = { total: number };
    export default {
      init: (): State => ({ total: 0 }),
      async receive(state: State, message: { add?: number; waitMs?: number }) {
        ${turn}
        if (message.waitMs) await new Promise((done) => setTimeout(done, message.waitMs));
        state.total += message.add ?? 0;
        return { state: 1, value: "${version} " + state.total };
      },
      snapshot: (state: State) => state.total,
      restore: (total: number): State => ${restore},
    };
  `;
}

/** Kills a worker; resolves when its successor is serving. */
async function replace(mesh: Mesh, worker: string): Promise<void> {
  const back = new Promise((resolve) => mesh.on("workerBack", resolve));
  await mesh.kill(worker);
  await back;
}

describe("a module whose file has changed", () => {
  const folder = mkdtempSync(join(tmpdir(), "mesh-reload-"));
  const file = join(folder, "counter.ts");
  let mesh: Mesh;
  beforeAll(async () => {
    writeFileSync(file, counter("v1"));
    mesh = await createMesh({ ...SMALL, agent: file });
  });
  beforeEach(async () => {
    writeFileSync(file, counter("v1"));
    await mesh.reload("counter.ts", { windowMs: 0 });
    for (const agent of [ONE, LAST]) await call(mesh, agent, { add: 1 });
  });
  afterAll(async () => {
    await mesh.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  async function total(agent: string): Promise<number> {
    return Number(String(await call(mesh, agent, {})).split(" ")[1]);
  }

  test("is reloaded on all threads, keeping every agent's state", async () => {
    const before = [await total(ONE), await total(LAST)];
    writeFileSync(file, counter("v2"));
    const [result] = await mesh.reload(undefined, FAST);
    assert.deepEqual(result, {
      module: pathToFileURL(file).href,
      outcome: "reloaded",
      agents: 40,
    });
    assert.equal(await call(mesh, ONE, { add: 2 }), `v2 ${before[0] + 2}`);
    assert.equal(await call(mesh, LAST, {}), `v2 ${before[1]}`);
    await mesh.kill("worker-1");
    assert.equal(await call(mesh, ONE, {}), `v2 ${before[0] + 2}`, "also after its worker's death");
  });

  test("waits for a running turn, which finishes on the version it started with", async () => {
    const before = await total(ONE);
    const under = call(mesh, ONE, { add: 5, waitMs: 150 });
    await pause(30);
    writeFileSync(file, counter("v2"));
    const [result] = await mesh.reload(file, FAST);
    assert.equal(result.outcome, "reloaded");
    assert.equal(await under, `v1 ${before + 5}`);
    assert.equal(await call(mesh, ONE, {}), `v2 ${before + 5}`);
  });

  test("is refused when it cannot be loaded, and nothing changes", async () => {
    const before = await total(ONE);
    for (const text of ["export default {", "export default { init: () => 0 };", "throw 7;"]) {
      writeFileSync(file, text);
      const [result] = await mesh.reload("counter.ts", FAST);
      assert.deepInclude(result, { outcome: "refused", agents: 0 });
      assert.isNotEmpty(result.why);
    }
    assert.equal(await call(mesh, ONE, {}), `v1 ${before}`);
  });

  test("is rejected when loading it would exit the process or fails asynchronously", async () => {
    const before = await total(ONE);
    const ends = [
      ["process.exit(3);", /exits while loading, with code 3/],
      ['const db = Promise.reject(new Error("no database"));', /no database/],
    ] as const;
    for (const [text, why] of ends) {
      writeFileSync(file, `${text}\n${counter("v2")}`);
      const [result] = await mesh.reload("counter.ts", FAST);
      assert.deepInclude(result, { outcome: "refused", agents: 0 });
      assert.match(String(result.why), why);
    }
    assert.equal(await call(mesh, ONE, {}), `v1 ${before}`);
  });

  test.each([
    ["a worker is lost with it", "setImmediate(() => process.exit(3));", /^worker-1 was lost: /],
    [
      "it leaves a rejection unhandled",
      'Promise.reject(new Error("nobody waits"));',
      /^worker-1: Error: nobody waits$/,
    ],
  ])("is rolled back when %s", async (_, fault, why) => {
    const before = [await total(ONE), await total(LAST)];
    writeFileSync(file, counter("v2", `if (message.add === 13) ${fault}`));
    const reloading = mesh.reload("counter.ts", { windowMs: 20_000 });
    await until("the new version", async () => String(await call(mesh, ONE, {})).startsWith("v2"));
    mesh.tell(ONE, { add: 13 });
    const [result] = await reloading;
    assert.equal(result.outcome, "reverted");
    assert.match(String(result.why), why);
    assert.match(String(await call(mesh, ONE, {})), /^v1 /);
    assert.isAtLeast(await total(ONE), before[0]);
    assert.equal(await call(mesh, LAST, {}), `v1 ${before[1]}`);
  });

  test("stays loaded when an operator kills a worker during the reload", async () => {
    writeFileSync(file, counter("v2"));
    const reloading = mesh.reload("counter.ts", { windowMs: 2000 });
    await until("the new version", async () => String(await call(mesh, ONE, {})).startsWith("v2"));
    await mesh.kill("worker-1");
    const [result] = await reloading;
    assert.equal(result.outcome, "reloaded");
    assert.match(String(await call(mesh, ONE, {})), /^v2 /);
  });

  test("is rolled back when it cannot restore a state", async () => {
    const before = [await total(ONE), await total(LAST)];
    const thrown = 'total > 0 ? (() => { throw new Error("no such total"); })() : { total }';
    writeFileSync(file, counter("v2", "", thrown));
    const [result] = await mesh.reload("counter.ts", FAST);
    assert.deepInclude(result, { outcome: "reverted", why: "no such total" });
    assert.equal(await call(mesh, ONE, {}), `v1 ${before[0]}`);
    assert.equal(await call(mesh, LAST, {}), `v1 ${before[1]}`);
  });

  test("is rolled back when its first turns fail, and the failed agents also get their states back", async () => {
    const before = [await total(ONE), await total(LAST)];
    writeFileSync(file, counter("v2", 'if (message.add === 13) throw new Error("unlucky");'));
    const reloading = mesh.reload("counter.ts", { windowMs: 20_000 });
    await until("the new version", async () => /^v2/.test(String(await call(mesh, ONE, {}))));
    const other = await until("the new version", async () => {
      const answer = String(await call(mesh, LAST, {}));
      return answer.startsWith("v2") && call(mesh, LAST, { add: 4 });
    });
    assert.equal(other, `v2 ${before[1] + 4}`);
    const error = await call(mesh, ONE, { add: 13 }).catch((failed: Error) => failed.message);
    assert.match(String(error), /unlucky/);
    const [result] = await reloading;
    assert.deepInclude(result, { outcome: "reverted", why: `${ONE}: Error: unlucky` });
    assert.equal(await call(mesh, ONE, {}), `v1 ${before[0]}`);
    assert.equal(
      await call(mesh, LAST, {}),
      `v1 ${before[1] + 4}`,
      "with what it has counted since",
    );
    await mesh.kill("worker-1");
    assert.match(String(await call(mesh, ONE, {})), /^v1 /, "whatever the file says by now");
  });

  test("is rolled back after its open turns end, keeping successful changes and discarding failed ones", async () => {
    const two = "sector-2/cluster-2/agent-2";
    await call(mesh, two, { add: 2 });
    const before = [await total(ONE), await total(two), await total(LAST)];
    const late = "await new Promise((done) => setTimeout(done, 200));";
    const unlucky = `if (message.add > 12) { if (message.add > 13) ${late} throw new Error("unlucky"); }`;
    writeFileSync(file, counter("v2", unlucky));
    const reloading = mesh.reload("counter.ts", { windowMs: 20_000 });
    for (const agent of [ONE, LAST])
      await until("the new version", async () => /^v2/.test(String(await call(mesh, agent, {}))));
    const good = call(mesh, LAST, { add: 4, waitMs: 200 });
    const bad = [call(mesh, two, { add: 14 }), call(mesh, ONE, { add: 13 })];
    const ends = await Promise.allSettled(bad);
    assert.deepEqual(
      ends.map(({ status }) => status),
      ["rejected", "rejected"],
    );
    assert.equal((await reloading)[0].outcome, "reverted");
    assert.equal(await good, `v2 ${before[2] + 4}`);
    await mesh.kill("worker-1");
    assert.equal(await call(mesh, ONE, {}), `v1 ${before[0]}`);
    assert.equal(await call(mesh, two, {}), `v1 ${before[1]}`);
    assert.equal(await call(mesh, LAST, {}), `v1 ${before[2] + 4}`);
  });

  test.each([
    ["an agent", 'throw new Error("unlucky");', false],
    ["a worker", "setImmediate(() => process.exit(3));", false],
    ["an agent, on workers that have begun with it,", 'throw new Error("unlucky");', true],
  ])(
    "is rolled back for %s with the earlier states when the old version cannot read its snapshots",
    async (_, fault, areReplaced) => {
      const other = "sector-2/cluster-1/agent-1";
      const before = [await total(ONE), await total(LAST)];
      const restore = 'typeof total === "number" ? { total } : { total: (total as any).sum }';
      const text = counter("v2", `if (message.add === 13) ${fault}`, restore);
      writeFileSync(file, text.replace("=> state.total,", "=> ({ sum: state.total }),"));
      const reloading = mesh.reload("counter.ts", { windowMs: 20_000 });
      for (const [i, agent] of [ONE, LAST].entries()) {
        await until("the new version", async () => /^v2/.test(String(await call(mesh, agent, {}))));
        if (areReplaced) await replace(mesh, `worker-${i + 1}`);
        await call(mesh, agent, { add: 4 });
      }
      mesh.tell(other, { add: 13 });
      assert.equal((await reloading)[0].outcome, "reverted");
      await mesh.kill("worker-2");
      assert.equal(await call(mesh, ONE, { add: 1 }), `v1 ${before[0] + 1}`);
      assert.equal(await call(mesh, LAST, {}), `v1 ${before[1]}`);
      await replace(mesh, "worker-1");
      assert.equal(await call(mesh, ONE, {}), `v1 ${before[0] + 1}`, "and only once");
    },
  );

  test("stays rolled back if a worker dies as soon as it has confirmed that", async () => {
    const before = await total(LAST);
    const restore = 'typeof total === "number" ? { total } : { total: (total as any).sum }';
    const text = counter("v2", 'if (message.add === 13) throw new Error("unlucky");', restore);
    // After the promises that send the confirmation, and before the next cycle.
    const exit = 'reason === "reloaded" && process.nextTick(() => process.exit(3))';
    const hooks = `=> ({ sum: state.total }), cleanup: (_: State, { reason }: any) => void (${exit}),`;
    writeFileSync(file, text.replace("=> state.total,", hooks));
    const reloading = mesh.reload("counter.ts", { windowMs: 20_000 });
    for (const agent of [ONE, LAST])
      await until("the new version", async () => /^v2/.test(String(await call(mesh, agent, {}))));
    const back = new Set<string>();
    const off = mesh.on("workerBack", ({ worker }) => back.add(worker));
    mesh.tell(ONE, { add: 13 });
    assert.equal((await reloading)[0].outcome, "reverted");
    await until("both workers are back", () => back.size === 2).finally(off);
    assert.equal(await call(mesh, LAST, {}), `v1 ${before}`);
  });

  test("is rolled back after an open turn on a worker that started with the new version", async () => {
    writeFileSync(file, counter("v2", 'if (message.add === 13) throw new Error("unlucky");'));
    const reloading = mesh.reload("counter.ts", { windowMs: 20_000 });
    for (const agent of [ONE, LAST])
      await until("the new version", async () => /^v2/.test(String(await call(mesh, agent, {}))));
    await replace(mesh, "worker-2");
    const before = await total(LAST);
    const open = call(mesh, LAST, { add: 4, waitMs: 500 });
    mesh.tell(ONE, { add: 13 });
    assert.equal((await reloading)[0].outcome, "reverted");
    await open;
    assert.equal(await call(mesh, LAST, {}), `v1 ${before + 4}`);
  });

  test("must be one of the mesh's modules", async () => {
    const error = await mesh.reload("other.ts").catch((failed: Error) => failed.message);
    assert.match(String(error), /module: expected one of counter\.ts, got "other\.ts"/);
  });
});

test.each([
  ["is half written", (file: string) => writeFileSync(file, "export default {")],
  ["is another version", (file: string) => writeFileSync(file, counter("v2"))],
  ["is gone", (file: string) => rmSync(file)],
])("a worker starts with the first version while its file %s", async (_, change) => {
  const folder = mkdtempSync(join(tmpdir(), "mesh-first-"));
  const file = join(folder, "counter.ts");
  writeFileSync(file, counter("v1"));
  try {
    await using mesh = await createMesh({ ...SMALL, agent: file });
    await call(mesh, ONE, { add: 3 });
    change(file);
    const lost = new Promise((resolve) => mesh.on("workerLost", resolve));
    await mesh.kill("worker-1");
    await lost;
    assert.equal(await call(mesh, ONE, {}), "v1 3");
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

test("an agent that is still starting switches version before its first message", async () => {
  const folder = mkdtempSync(join(tmpdir(), "mesh-beginning-"));
  const [file, gate] = ["gated.mjs", "shut"].map((name) => join(folder, name));
  const gated = (version: string): string =>
    `import { existsSync } from "node:fs";
     import { setTimeout } from "node:timers/promises";
     export default {
       async init() { while (existsSync(${JSON.stringify(gate)})) await setTimeout(5); },
       receive: () => ({ state: 1, value: "${version}" }),
     };`;
  writeFileSync(file, gated("v1"));
  try {
    await using mesh = await createMesh({ ...SMALL, agent: file });
    writeFileSync(gate, "");
    const restarted = mesh.restart(ONE);
    writeFileSync(file, gated("v2"));
    await mesh.reload(undefined, { windowMs: 0 });
    rmSync(gate);
    await restarted;
    assert.equal(await call(mesh, ONE, {}), "v2");
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

test("a file that is watched is reloaded when it is written", async () => {
  const folder = mkdtempSync(join(tmpdir(), "mesh-watch-"));
  const file = join(folder, "counter.ts");
  writeFileSync(file, counter("v1"));
  try {
    await using mesh = await createMesh({ ...SMALL, agent: { module: file }, watch: FAST });
    await call(mesh, ONE, { add: 3 });
    const told = new Promise<ReloadResult>((resolve) => mesh.on("reload", resolve));
    writeFileSync(file, counter("v2"));
    assert.deepInclude(await told, { outcome: "reloaded", agents: 40 });
    assert.equal(await call(mesh, ONE, {}), "v2 3");
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

test("timers that a version starts in `restore` replace those of the previous version", async () => {
  const folder = mkdtempSync(join(tmpdir(), "mesh-ticks-"));
  const file = join(folder, "ticks.mjs");
  const ticks = (version: string): string =>
    `const start = (state, ctx) => { ctx.timers.every(10, "${version}"); return state; };
     export default {
       init: (ctx) => start([], ctx),
       receive(state, message) {
         if (message !== "read") state.push(message);
         return { state: 1, value: state };
       },
       snapshot: (state) => state,
       restore: start,
     };`;
  writeFileSync(file, ticks("v1"));
  try {
    await using mesh = await createMesh({ ...SMALL, agent: file });
    writeFileSync(file, ticks("v2"));
    await mesh.reload(undefined, { windowMs: 0 });
    const heard = await until("ticks of the new one", async () => {
      const all = (await call(mesh, ONE, "read")) as string[];
      const since = all.includes("v2") ? all.slice(all.indexOf("v2")) : [];
      return since.length >= 10 ? since : undefined;
    });
    assert.deepEqual([...new Set(heard)], ["v2"]);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

test("a version that never finishes loading is abandoned", async () => {
  const folder = mkdtempSync(join(tmpdir(), "mesh-endless-"));
  const file = join(folder, "endless.mjs");
  writeFileSync(file, "setInterval(() => {}, 1000); await new Promise(() => {});");
  try {
    const trial = { url: pathToFileURL(file).href, options: undefined, threads: 2 };
    const end = await tryVersion({ ...trial, topology: SMALL.topology ?? {} }, 500);
    assert.deepEqual(end, { why: "it was not loaded within 500 ms" });
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

test("a worker that is just restarting switches version when its agents are ready", async () => {
  const folder = mkdtempSync(join(tmpdir(), "mesh-slow-"));
  const file = join(folder, "slow.mjs");
  const slow = (version: string): string =>
    `export const configure = () => new Promise((done) => setTimeout(done, 1000));
     export default { init: () => 0, receive: () => ({ state: 1, value: "${version}" }) };`;
  writeFileSync(file, slow("v1"));
  try {
    await using mesh = await createMesh({ ...SMALL, agent: file });
    writeFileSync(file, slow("v2"));
    const lost = new Promise((resolve) => mesh.on("workerLost", resolve));
    await mesh.kill("worker-1");
    await lost;
    const [result] = await mesh.reload(undefined, FAST);
    assert.deepInclude(result, { outcome: "reloaded", agents: 40 });
    assert.equal(await call(mesh, ONE, {}), "v2");
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

test("the module's directory is not written to, and the module's imports resolve", async () => {
  const folder = mkdtempSync(join(tmpdir(), "mesh-beside-"));
  const agents = join(folder, "agents");
  const dataDir = join(folder, "data");
  const agent = (version: string): string =>
    `import { near } from "./near.js";
     import { far } from "../far.mjs";
     import { packed } from "packed";
     export default {
       init: () => 0,
       receive: () => ({ state: 1, value: ["${version}", near, far, packed].join(" ") }),
     };`;
  const packed = join(folder, "node_modules", "packed");
  for (const made of [agents, packed]) mkdirSync(made, { recursive: true });
  writeFileSync(join(agents, "package.json"), '{ "type": "module" }');
  writeFileSync(join(agents, "near.js"), 'export const near = "near";');
  writeFileSync(join(folder, "far.mjs"), 'export const far = "far";');
  writeFileSync(join(packed, "index.mjs"), 'export const packed = "packed";');
  writeFileSync(join(packed, "package.json"), '{ "name": "packed", "exports": "./index.mjs" }');
  writeFileSync(join(agents, "agent.js"), agent("v1"));
  const files = readdirSync(agents);
  try {
    {
      await using mesh = await createMesh({ ...SMALL, agent: join(agents, "agent.js"), dataDir });
      writeFileSync(join(agents, "agent.js"), agent("v2"));
      const [result] = await mesh.reload(undefined, FAST);
      assert.deepInclude(result, { outcome: "reloaded", agents: 40 });
      assert.equal(await call(mesh, ONE, {}), "v2 near far packed");
      assert.deepEqual(readdirSync(agents), files);
    }
    assert.isFalse(existsSync(join(dataDir, ".reloaded")), "no copy is left");
    assert.deepEqual(readdirSync(agents), files, "and what was linked is there");
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});
