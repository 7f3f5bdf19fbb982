import { inspect } from "node:util";
import { describe, expect, test } from "vitest";
import { Verb } from "../../features/named/calls/protocol.ts";
import { createMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";

const kinds = new URL("../agents/group-kinds.mjs", import.meta.url);
const KEYS = ["porch", "hall", "*", "a:b", "灯"];
const TIMED = { at: "in 1s", windowMs: 20_000 };

async function start(kind = "lamp", keys = KEYS, options = {}) {
  const mesh = await createMesh({ kinds, maxActive: 64, workers: 2, log: "silent", ...options });
  await Promise.all(keys.map((key) => mesh.get(kind, key).read()));
  return mesh;
}

const flashes = (mesh, kind = "lamp", keys = KEYS) =>
  Promise.all(keys.map(async (key) => (await mesh.get(kind, key).read()).flashes));

describe("all", () => {
  test("that waits for its T outlasts a stop", async () => {
    const options = { dataDir: temporaryDirectory() };
    const first = await start("lamp", KEYS, options);
    await first.all("lamp").flash("red");
    const waiting = first.all("lamp", { at: "in 6s", windowMs: 120_000 }).flash("green");
    waiting.catch(() => {});
    await until("the call waits", () => first.operations.list().length > 0);
    await first.stop({ deadlineMs: 3000 });
    const second = await start("lamp", [], options);
    await until("the call ends", () => second.operations.list().length === 0);
    expect(await flashes(second)).toEqual(KEYS.map(() => 2));
  });

  test("runs the action once at T at every agent of the kind, and reports by key", async () => {
    const mesh = await start("lamp", [...KEYS, "broken", "gone"]);
    await mesh.get("feed", "other").read();
    await mesh.get("lamp", "gone").remove();
    const result = await mesh.all("lamp", TIMED).flash("green");
    expect(result).toMatchObject({ status: "PARTIAL", selected: 6, ready: 5, failed: 1 });
    expect(result.outcomes.get("broken")).toEqual({
      status: "failed",
      error: { code: "NO_BULB", message: "no bulb" },
    });
    expect([...result.values.keys()].sort()).toEqual(KEYS.toSorted());
    for (const [key, value] of result.values) {
      expect(value.key).toBe(key);
      expect(value.atMs).toBeGreaterThanOrEqual(result.arrivalMs - 1);
    }
    expect(await mesh.all("lamp", { quorum: 0.8 }).flash("red")).toMatchObject({
      status: "SUCCESS",
      ready: 5,
    });
    expect(await flashes(mesh, "lamp", [...KEYS, "broken"])).toEqual([2, 2, 2, 2, 2, 0]);
    expect(await mesh.all("spark").read()).toMatchObject({ status: "SUCCESS", selected: 0 });
    expect(() => mesh.all("lamp", { when: 1 })).toThrow(/unknown option "when"/);
    await expect(mesh.all("spark", { at: "soon" }).read()).rejects.toThrow(/^at:/);
    await expect(mesh.all("lamp").history()).rejects.toThrow(/is a stream/);
    const late = await mesh.all("lamp", { timeoutMs: 1500 }).hang("hall");
    expect(late.outcomes.get("hall")).toEqual({ status: "transit" });
  });

  test("prepares first, acts at T, and changes nothing if it is aborted or only forecast", async () => {
    const mesh = await start();
    const result = await mesh.all("lamp", TIMED).fade("dim");
    expect(result.ready).toBe(5);
    for (const { preparedMs, atMs } of result.values.values())
      expect(atMs).toBeGreaterThanOrEqual(Math.max(preparedMs, result.arrivalMs - 1));
    const forecast = await mesh.all("lamp", { at: "in 1m", forecast: true }).fade("off");
    expect(forecast).toMatchObject({ selected: 5, scheduled: 5 });
    const signal = AbortSignal.timeout(100);
    await expect(mesh.all("lamp", { at: "in 1m", signal }).fade("off")).rejects.toThrow(/timeout/);
    expect((await mesh.all("lamp").fade("write")).failed).toBe(5);
    const porch = mesh.get("lamp", "porch");
    await expect(porch.fade("write")).rejects.toMatchObject({ code: "MESH_READ_ONLY" });
    await porch.fade("warm");
    expect(await flashes(mesh)).toEqual([2, 1, 1, 1, 1]);
  });

  test("loads the stored agents and keeps them until T", async () => {
    const mesh = await start("spark", KEYS, { dataDir: temporaryDirectory() });
    const isEmpty = () => mesh.select("spark:*").length === 0;
    await until("all are unloaded", isEmpty);
    expect((await mesh.all("spark", { stored: false }).flash("red")).selected).toBe(0);
    const result = await mesh.all("spark", TIMED).flash("red");
    expect(result).toMatchObject({ selected: 5, ready: 5 });
    await until("they are unloaded again", isEmpty);
    expect(await flashes(mesh, "spark")).toEqual([1, 1, 1, 1, 1]);
    await Promise.all(Array.from({ length: 300 }, (_, i) => mesh.get("spark", `${i}`).read()));
    await expect(mesh.all("spark", TIMED).read()).rejects.toMatchObject({
      code: "MESH_TOO_MANY_AGENTS",
    });
  });

  test("keeps the keys of a result that is read after other agents have taken the rows", async () => {
    const old = ["a", "b", "c", "d"];
    const fresh = Array.from({ length: 40 }, (_, i) => `new-${i}`);
    const options = { maxActive: 8, workers: 1, dataDir: temporaryDirectory() };
    const mesh = await start("lamp", old, options);
    const result = await mesh.all("lamp").pad(0);
    for (const key of old) await mesh.get("lamp", key).remove();
    for (const key of fresh) await mesh.get("lamp", key).read();
    const later = await mesh.all("lamp").pad(0);
    expect(later.ready).toBeGreaterThan(0);
    for (const [key, value] of later.values)
      expect([value, fresh.includes(key)]).toEqual([key, true]);
    expect(result.values).toEqual(new Map(old.map((key) => [key, key])));
    expect(result.outcomes.get("c")).toEqual({ status: "ready", value: "c" });
    expect(result.values).toBe(result.values);
    expect(inspect(result)).toContain("'c' => 'c'");
  });

  test("returns every kind of value, however many answers share a frame", async () => {
    const some = [undefined, null, -0, Number.NaN, 2 ** 53, true, "灯", [1], new Map([[1, 2n]])];
    const keys = Array.from({ length: 90 }, (_, i) => `k${i}`);
    const mesh = await start("lamp", keys, { maxActive: 256, maxPayloadBytes: 2048 });
    const byKey = Object.fromEntries(keys.map((key, i) => [key, some[i % some.length]]));
    for (const options of [{}, TIMED]) {
      const { values } = await mesh.all("lamp", options).pick(byKey);
      expect(values).toEqual(new Map(Object.entries(byKey)));
    }
    for (const length of [100, 1012, 1013, 1014, 2000]) {
      const { values } = await mesh.all("lamp").pad(length);
      expect(values).toEqual(new Map(keys.map((key) => [key, key.padEnd(length, ".")])));
    }
  });

  test("acts once although a worker dies before T", async () => {
    const mesh = await start();
    const result = mesh.all("lamp", { at: "in 2s", windowMs: 30_000 }).fade("dim");
    await mesh.kill("worker-1");
    expect(await result).toMatchObject({ selected: 5, ready: 5 });
    expect(await flashes(mesh)).toEqual([1, 1, 1, 1, 1]);
  });

  test("lists long keys in pages, and an agent that got its row later takes no part", async () => {
    const keys = Array.from({ length: 8 }, (_, i) => `${i}`.repeat(512));
    const mesh = await start("lamp", keys, { maxActive: 8, workers: 1, maxPayloadBytes: 2048 });
    expect([...(await mesh.all("lamp", { stored: true }).read()).values.keys()].sort()).toEqual(
      keys,
    );
    const payload = ["lamp", Verb.LISTED, [1], "flash", "red"];
    const { refusals } = await mesh.broadcast(payload, { select: "lamp:*" });
    expect(refusals.map(({ code }) => code)).toEqual(keys.map(() => "MESH_UNLOADED"));
  });

  test("kind:* and kind:key are selections", async () => {
    const mesh = await start();
    expect(mesh.select("lamp:*")).toHaveLength(5);
    expect(mesh.select("lamp:a:b")).toEqual([mesh.named.rowOf("lamp:a:b")]);
    const payload = ["lamp", "flash", "red"];
    expect((await mesh.broadcast(payload, { select: "lamp:*" })).ready).toBe(5);
    const options = { select: "lamp:hall", answers: true, windowMs: 20_000 };
    const one = await mesh.scatterGather({ payload, at: "in 500ms" }, options);
    expect([...one.outcomes()].map(({ value }) => value.key)).toEqual(["hall"]);
    expect(await flashes(mesh)).toEqual([1, 2, 1, 1, 1]);
  });

  test("an action reaches the other agents with ctx.all and ctx.delegate", async () => {
    const mesh = await start("lamp", ["porch"]);
    const porch = mesh.get("lamp", "porch");
    await expect(porch.pass("red")).rejects.toMatchObject({ code: "MESH_NO_CAPABLE_AGENT" });
    await expect(porch.task("any")).rejects.toMatchObject({ code: "MESH_NO_CAPABLE_AGENT" });
    await mesh.get("lamp", "hall").read();
    expect((await porch.pass("red")).key).toBe("hall");
    const result = await porch.others({ stored: true });
    expect([...result.values.keys()]).toEqual(["hall"]);
    expect(await flashes(mesh, "lamp", ["porch", "hall"])).toEqual([0, 2]);
  });
});
