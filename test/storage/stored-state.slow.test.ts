// Stored state through failures, restarts, bad releases and refusals, on real threads.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import type { Mesh, MeshOptions } from "../../index.ts";
import { call, settled, startMesh, until } from "../support/mesh.ts";

const ONE = "sector-1/cluster-1/agent-1";
const TWO = "sector-1/cluster-1/agent-2";
const FAR = "sector-2/cluster-1/agent-1";
const topology = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 3, spawnCapacity: 8 };
const FAILED = { code: "MESH_AGENT_FAILED" };
const REFUSED = { name: "RefusalError", code: "NO_FUNDS", message: "the balance is too low" };

function newDirectory(): string {
  return mkdtempSync(join(tmpdir(), "state-"));
}

function start(options: Partial<MeshOptions> = {}): Promise<Mesh> {
  return startMesh("account", { topology, workers: 1, agentOptions: {}, ...options });
}

function balance(mesh: Mesh, address = ONE): Promise<unknown> {
  return call(mesh, address, {});
}

function fail(mesh: Mesh, address = ONE, next = "throw"): Promise<void> {
  return expect(call(mesh, address, { add: 1, next })).rejects.toMatchObject(FAILED);
}

function untilState(mesh: Mesh, address: string, state: string): Promise<boolean> {
  return until(state, () => mesh.agents({ within: address })[0].operationalState === state);
}

describe("a failure", () => {
  test("drops only the failed turn, whatever kind it is", async () => {
    const dataDir = newDirectory();
    {
      await using mesh = await start({ dataDir, supervision: { backoff: { firstMs: 1 } } });
      // In one cycle, so that the first turn is not committed when the second fails.
      mesh.tell(ONE, { add: 100 });
      await fail(mesh);
      await fail(mesh, ONE, "throw-later");
      await fail(mesh, ONE, "own-abort");
      const payload = { add: 10, atT: { add: 1, next: "throw" } };
      await mesh.scatterGather({ payload, at: "in 1500ms" }, { select: ONE });
      await until("the act", () => mesh.status().restarts.agents === 4);
      expect(await balance(mesh)).toBe(110);
    }
    await using mesh = await start({ dataDir });
    expect(await balance(mesh)).toBe(110);
  });

  test.each(["failing-timer", "failing-signal"])(
    "of a %s restores the last snapshot",
    async (next) => {
      const dataDir = newDirectory();
      {
        await using mesh = await start({ dataDir });
        await call(mesh, ONE, { add: 100, next });
        await until("the restart", () => mesh.status().restarts.agents === 1);
        expect(await balance(mesh)).toBe(100);
      }
      await using mesh = await start({ dataDir });
      expect(await balance(mesh)).toBe(100);
    },
  );

  test.each([
    { onFailure: undefined, stores: false, expected: 0 },
    { onFailure: "restore", stores: false, expected: 100 },
    { onFailure: "init", stores: true, expected: 0 },
  ])("follows onFailure: %j", async ({ onFailure, stores, expected }) => {
    const data = stores ? { dataDir: newDirectory() } : {};
    await using mesh = await start({ agentOptions: { onFailure }, ...data });
    await call(mesh, ONE, { add: 100 });
    await fail(mesh);
    expect(await balance(mesh)).toBe(expected);
  });

  test("keeps the states of siblings, and of a cluster that restarts", async () => {
    const intensity = { maxRestarts: 1 };
    const supervision = { strategy: "one-for-all", whenExceeded: "escalate", intensity } as const;
    await using mesh = await start({ dataDir: newDirectory(), supervision });
    for (const address of [ONE, TWO]) await call(mesh, address, { add: 100 });
    await fail(mesh);
    await fail(mesh);
    expect([await balance(mesh), await balance(mesh, TWO)]).toEqual([100, 100]);
    expect(mesh.status().restarts.agents).toBe(6);
  });

  test("keeps the state through quarantine, a worker's death and heal, whatever context neighbours have", async () => {
    await using mesh = await start({
      dataDir: newDirectory(),
      agentOptions: { sharesOwner: true },
      supervision: { intensity: { maxRestarts: 0 } },
      heartbeatMs: 600_000,
    });
    for (const address of [ONE, TWO]) await call(mesh, address, { add: 100, next: "name" });
    await call(mesh, TWO, { next: "stop" });
    await fail(mesh);
    await untilState(mesh, ONE, "quarantined");
    await mesh.kill("worker-1");
    await until("the successor", () => mesh.status().restarts.workers === 1);
    await balance(mesh, FAR);
    expect(await mesh.heal("sector-1")).toMatchObject({ restarted: 1, replaced: 1 });
    for (const address of [ONE, TWO]) {
      expect(await balance(mesh, address)).toBe(100);
      expect(await call(mesh, address, { next: "owner" })).toBe(address);
    }
  });
});

describe("a snapshot that cannot be saved", () => {
  test("fails one turn, names the limit, and restarts nothing", async () => {
    await using mesh = await start({ dataDir: newDirectory() });
    // Before the first snapshot too.
    await fail(mesh, ONE, "outgrow");
    await call(mesh, ONE, { add: 100 });
    for (let i = 0; i < 6; i++) {
      await expect(call(mesh, ONE, { add: 1, next: "outgrow" })).rejects.toThrow(
        /at most 65536 \(maxPayloadBytes, --max-payload\)/,
      );
    }
    for (const next of ["cycle", "function"])
      await expect(call(mesh, ONE, { add: 1, next })).rejects.toThrow(/cannot be encoded/);
    await settled(mesh);
    expect(await balance(mesh)).toBe(100);
    expect(mesh.status().restarts.agents).toBe(0);
    await expect(call(mesh, "spawned-1", {})).rejects.toMatchObject({ code: "MESH_UNDELIVERABLE" });
    await until("the incidents", () => mesh.incidents().length === 9);
    expect(new Set(mesh.incidents().map(({ decision }) => decision))).toEqual(
      new Set(["rollback"]),
    );
  });

  test("for lack of shared memory names custodyBytes, and reads still work", async () => {
    const many = { ...topology, agentsPerCluster: 20 };
    const options = { dataDir: newDirectory(), topology: many, custodyBytes: 1024 * 1024 };
    await using mesh = await start(options);
    const errors: string[] = [];
    for (const agent of mesh.select("all")) {
      await call(mesh, agent, { add: 100 });
      await call(mesh, agent, { add: 1, next: "fill" }).catch(({ message }) =>
        errors.push(message),
      );
    }
    expect(errors[0]).toMatch(/shared memory are full \(custodyBytes, --custody\)/);
    const balances: unknown[] = [];
    for (const agent of mesh.select("all")) balances.push(await call(mesh, agent, {}));
    expect(balances.filter((each) => each === 100)).toHaveLength(errors.length);
    expect(balances.filter((each) => each === 101)).toHaveLength(40 - errors.length);
  });

  test("does not count when the answer cannot be sent", async () => {
    await using mesh = await start({ dataDir: newDirectory() });
    await call(mesh, ONE, { add: 100 });
    await expect(call(mesh, ONE, { add: 1, next: "large-answer" })).rejects.toThrow();
    expect(await balance(mesh)).toBe(100);
  });
});

describe("a restore that throws", () => {
  test("stops that agent and keeps its snapshot, also in a freeze", async () => {
    const dataDir = newDirectory();
    {
      await using mesh = await start({ dataDir });
      await call(mesh, ONE, { add: 100 });
      await call(mesh, TWO, { add: 5 });
    }
    let from: MeshOptions["from"];
    {
      await using mesh = await start({ dataDir, agentOptions: { brokenFrom: 100 } });
      expect(mesh.status().unrestored).toEqual({ count: 1, addresses: [ONE] });
      await expect(balance(mesh)).rejects.toMatchObject({ code: "MESH_UNDELIVERABLE" });
      expect(await balance(mesh, TWO)).toBe(5);
      expect((await mesh.heal(ONE)).failed).toHaveLength(1);
      await mesh.freeze();
      from = mesh.cut();
      await mesh.thaw();
    }
    for (const options of [{ dataDir }, { from }]) {
      await using mesh = await start(options);
      expect(await balance(mesh)).toBe(100);
      expect(mesh.status().unrestored).toBeUndefined();
    }
  });

  test("for every agent refuses the start, and loses neither states nor durable messages", async () => {
    const dataDir = newDirectory();
    const brokenFile = join(newDirectory(), "broken");
    const options = { dataDir, agentOptions: { brokenFile } };
    const first = await start(options);
    await call(first, ONE, { add: 100 });
    await first.freeze(ONE);
    await first.tell(ONE, { add: 10 }, { durable: true });
    await first.stop({ deadlineMs: 0 });
    writeFileSync(brokenFile, "");
    await expect(start(options)).rejects.toMatchObject({
      code: "MESH_RESTORE_FAILED",
      message: expect.stringContaining("TypeError: no such field"),
    });
    rmSync(brokenFile);
    await using mesh = await start(options);
    expect(await balance(mesh)).toBe(110);
  });
});

test("a snapshot that cannot be decoded stops its agent, and stays in the journal byte for byte", async () => {
  const cutOf = async (mesh: Mesh) => {
    await mesh.freeze();
    return mesh.cut();
  };
  await using first = await start();
  for (const address of [ONE, TWO]) await call(first, address, { add: 100 });
  const cut = await cutOf(first);
  const [whole, other] = cut.snapshots;
  const damaged = { ...whole, bytes: Uint8Array.of(0xdc, 0xff) };
  const dataDir = newDirectory();
  await (await start({ dataDir, from: { ...cut, snapshots: [damaged, other] } })).stop();
  await using mesh = await start({ dataDir });
  expect(mesh.status().unrestored?.addresses).toEqual([ONE]);
  expect(await balance(mesh, TWO)).toBe(100);
  expect([...(await cutOf(mesh)).snapshots[0].bytes]).toEqual([0xdc, 0xff]);
});

test("an AbortError from ctx.signal is a timeout", async () => {
  await using mesh = await start();
  await call(mesh, ONE, { add: 7 });
  expect(await mesh.ask(ONE, { next: "hang" }, { timeoutMs: 300 })).toMatchObject({ state: 0 });
  expect(await balance(mesh)).toBe(7);
  expect(mesh.status().restarts.agents).toBe(0);
});

test("a refusal reaches every kind of caller, and is neither a failure nor a conflict", async () => {
  await using mesh = await start({ workers: 2 });
  const refusing = { next: "return-refusal" };
  await expect(call(mesh, ONE, { add: 5, ...refusing })).rejects.toMatchObject({
    ...REFUSED,
    address: ONE,
  });
  for (const next of ["throw-refusal", "relay"])
    await expect(call(mesh, ONE, { add: 1, next })).rejects.toMatchObject(REFUSED);
  expect(await balance(mesh)).toBe(5);
  await expect(mesh.delegate(refusing)).rejects.toMatchObject(REFUSED);
  expect((await mesh.ask({ sample: 6 }, refusing)).groups).toMatchObject([
    { count: 6, outcome: { code: "NO_FUNDS" } },
  ]);
  const result = await mesh.cascade({ payload: refusing, at: "now" });
  expect(result).toMatchObject({ addressed: 6, transit: 6, refused: 6, failed: 0, conflict: 0 });
  expect(result.refusals[0]).toMatchObject({ code: "NO_FUNDS", message: REFUSED.message });
  expect([...result.outcomes()][0]).toMatchObject({ failed: false, refusal: { code: "NO_FUNDS" } });
  for (const next of ["return-refusal", "throw-refusal"]) {
    const broadcast = await mesh.broadcast({ next }, { select: "sector-2" });
    expect(broadcast).toMatchObject({
      selected: 3,
      ready: 0,
      conflict: 0,
      skipped: 0,
      transit: 3,
      refused: 3,
    });
    expect(broadcast.refusals).toContainEqual({
      address: FAR,
      code: "NO_FUNDS",
      message: REFUSED.message,
    });
  }
  mesh.tell(ONE, refusing);
  await until("the dead letter", () => mesh.deadLetters.summary().total.refused === 1);
  expect(mesh.status()).toMatchObject({ restarts: { agents: 0 }, messages: { conflicts: 0 } });
  expect(mesh.incidents()).toEqual([]);
});

test("a broadcast does not count a failure as a refusal", async () => {
  await using mesh = await start();
  const result = await mesh.broadcast({ next: "throw" }, { select: ONE });
  expect(result).toMatchObject({ addressed: 1, transit: 1, refused: 0, refusals: [] });
});

test("restart keeps stored states; without keepState it resets and counts them, and can be undone", async () => {
  const dataDir = newDirectory();
  {
    await using mesh = await start({ dataDir, workers: 2 });
    for (const address of [ONE, FAR]) await call(mesh, address, { add: 100 });
    expect(await mesh.restart("orchestrator")).toEqual({
      restarted: 6,
      statesReset: 0,
    });
    await expect(mesh.restart(ONE, { keepstate: true } as never)).rejects.toThrow(/keepState/);
    const { resetId = "", ...reset } = await mesh.restart("orchestrator", { keepState: false });
    expect(reset).toEqual({ restarted: 6, statesReset: 2 });
    expect(await balance(mesh)).toBe(0);
    await expect(mesh.restart(ONE, { restore: "other" })).rejects.toMatchObject({
      code: "MESH_NO_RESET",
    });
    expect(await mesh.restart("orchestrator", { restore: resetId })).toMatchObject({
      statesRestored: 2,
    });
  }
  await using mesh = await start({ dataDir });
  expect([await balance(mesh), await balance(mesh, FAR)]).toEqual([100, 100]);
});
