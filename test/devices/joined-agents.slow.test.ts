// The runtime's side of joined agents, with devices that attach to the hub without a socket.
import { statSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { FakeDevice } from "../support/fake-device.ts";
import { createMesh, pause, until } from "../support/mesh.ts";
import { KINDS, temporaryDirectory } from "../support/named.ts";

async function start(options = {}) {
  const mesh = await createMesh({
    remoteKinds: { lamp: {} },
    maxActive: 64,
    workers: 2,
    watchdogMs: 60_000,
    log: "silent",
    ...options,
  });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  return mesh;
}
const connect = (mesh, key, options?) => new FakeDevice(key, options).connect(mesh);
const counts = async (mesh) => (await mesh.named.counts()).lamp;
const offline = (mesh, count) =>
  until(`${count} are offline`, async () => (await counts(mesh)).offline === count);
const PATIENT = { timeoutMs: 30_000 };
const ALL = { select: "lamp:*", windowMs: 20_000 };

describe("a joined agent", () => {
  test("takes asks, tells and calls under its name, and its errors are the caller's", async () => {
    const mesh = await start();
    const porch = await connect(mesh, "porch", {
      receive(message) {
        if (message[0] === "break") throw Object.assign(new RangeError("no"), { code: "E_NO" });
        return { got: message };
      },
    });
    expect(await mesh.ask("lamp:porch", { on: true }, PATIENT)).toEqual({
      state: 1,
      value: { got: { on: true } },
    });
    mesh.tell("lamp:porch", "hello");
    expect(await mesh.get("lamp", "porch").flash("red")).toEqual({ got: ["flash", "red"] });
    expect(porch.received).toEqual([{ on: true }, "hello", ["flash", "red"]]);
    expect(porch.acted).toEqual([["flash", "red"]]);
    await expect(mesh.get("lamp", "porch").break()).rejects.toMatchObject({
      name: "RangeError",
      code: "E_NO",
    });
    const { refusals } = await mesh.broadcast(["break"], { select: "lamp:*", ...PATIENT });
    expect(refusals).toEqual([{ address: "lamp:porch", code: "E_NO", message: "no" }]);
    await expect(mesh.get("lamp", "porch").flash(1n)).rejects.toThrow("cannot be sent");
    expect(await mesh.inspect("lamp:porch")).toMatchObject({ restarts: 0, failed: 0 });
  });

  test("has its own measurements in its row", async () => {
    const mesh = await start();
    await connect(mesh, "near", { latencyMs: 2 });
    await connect(mesh, "far", { latencyMs: 150, queue: 7 });
    await until("heartbeats arrive", () => mesh.devices.heartbeats >= 2);
    expect((await mesh.inspect("lamp:near")).impedance.currentLatencyMs).toBe(2);
    expect(await mesh.inspect("lamp:far")).toMatchObject({
      impedance: { currentLatencyMs: 150, currentProcessingMs: 2, currentQueueDepth: 7 },
      clock: { offsetMs: 12, driftPpm: 3 },
    });
  });

  test("counts as having acted only with its report, at the reported time", async () => {
    const mesh = await start();
    await connect(mesh, "late", { lateMs: -40, act: () => "done" });
    const mute = await connect(mesh, "mute", { reportsActs: false });
    (await connect(mesh, "away")).disconnect();
    await offline(mesh, 1);
    const result = await mesh.all("lamp", { at: "in 1500ms", windowMs: 1500 }).flash("red");
    expect(Object.fromEntries(result.outcomes)).toEqual({
      late: { status: "ready", value: "done", lateMs: expect.closeTo(-40, 0) },
      mute: { status: "transit" },
      away: { status: "skipped", reason: "offline" },
    });
    expect(mute.acted).toHaveLength(1);
  });

  test("does not act on an operation that is aborted before T, even if it was away then", async () => {
    const mesh = await start();
    const slow = await connect(mesh, "slow", { latencyMs: 2500 });
    await until("heartbeats arrive", () => mesh.devices.heartbeats > 0);
    const abort = new AbortController();
    const cascade = mesh.cascade({ payload: "go", at: "in 8s" }, { ...ALL, signal: abort.signal });
    await until("it is sent", () => slow.received.length === 1);
    slow.disconnect();
    abort.abort();
    await cascade.catch(() => {});
    await slow.connect(mesh);
    await until("it is cancelled", () => slow.cancelled.length > 0);
    expect(slow.acted).toEqual([]);
  });

  test("is offline while it is not heard, and then gets no task", async () => {
    const mesh = await start({ heartbeatMs: 100 });
    const options = (name) => ({ capabilities: ["light"], receive: () => name });
    const near = await connect(mesh, "near", options("near"));
    await connect(mesh, "far", { ...options("far"), latencyMs: 100 });
    near.fallSilent();
    await offline(mesh, 1);
    expect(mesh.status().agents).toMatchObject({ active: 1, offline: 1 });
    expect(await mesh.why("lamp:near")).toMatchObject({ state: "offline" });
    await pause(300);
    expect(mesh.status().sectors).toEqual({ total: 8, healthy: 8 });
    const task = { to: "light", requiresCapabilities: ["light"], ...PATIENT };
    expect(await mesh.delegate("work", task)).toMatchObject({
      agent: "lamp:far",
      answer: { value: "far" },
    });
    expect((await mesh.all("lamp", { forecast: true, at: "in 5s" }).flash()).skips).toMatchObject([
      { address: "lamp:near", reason: "offline" },
    ]);
    near.beat(mesh);
    await offline(mesh, 0);
  });

  test("gets its messages once and in order, across reconnects and a worker's death", async () => {
    const mesh = await start();
    const gates = [];
    const receive = (n) => n >= 2 || new Promise((resolve) => gates.push(resolve));
    for (let n = 0; n < 5; n++) mesh.tell("lamp:porch", n);
    const porch = await connect(mesh, "porch", { receive });
    await until("it is handled", () => gates.length === 1);
    porch.disconnect();
    gates[0]();
    await offline(mesh, 1);
    expect(JSON.stringify(await mesh.why("lamp:porch"))).toContain("its device, which is offline");
    await porch.connect(mesh);
    await until("it is handled", () => gates.length === 2);
    const { deliveries } = porch;
    await mesh.kill((await mesh.inspect("lamp:porch")).worker);
    await until("it is sent again", () => porch.deliveries > deliveries);
    gates[1]();
    await mesh.ask("lamp:porch", 5, PATIENT);
    expect(porch.received).toEqual([0, 1, 2, 3, 4, 5]);
    expect(await counts(mesh)).toMatchObject({ active: 1, offline: 0 });
  });

  test("acts once at T although its worker dies while it holds", async () => {
    const mesh = await start();
    const porch = await connect(mesh, "porch", { latencyMs: 1000 });
    await until("heartbeats arrive", () => mesh.devices.heartbeats > 0);
    const { worker } = await mesh.inspect("lamp:porch");
    const call = mesh.all("lamp", { at: "in 4s", windowMs: 20_000 }).flash();
    await until("it is sent", () => porch.received.length === 1);
    await mesh.kill(worker);
    expect((await call).outcomes.get("porch")).toMatchObject({ status: "ready", lateMs: 0 });
    expect(porch.acted).toHaveLength(1);
  });

  test("is forgotten after idleMs offline, and its tells become dead letters", async () => {
    const mesh = await start({ remoteKinds: { lamp: { idleMs: 200 } } });
    const [online, gone] = [await connect(mesh, "online"), await connect(mesh, "gone")];
    gone.disconnect();
    await offline(mesh, 1);
    mesh.tell("lamp:gone", "hello");
    await until(
      "it is forgotten",
      () => mesh.named.rowOf("lamp:gone") < 0 && mesh.deadLetters.list().length > 0,
    );
    expect(mesh.deadLetters.list()).toMatchObject([{ target: "lamp:gone" }]);
    expect(mesh.named.rowOf("lamp:online")).toBeGreaterThanOrEqual(0);
    await connect(mesh, "online");
    expect(online.isReplaced).toBe(true);
  });

  test("that never joined is forgotten once no message waits for it", async () => {
    const mesh = await start();
    (await connect(mesh, "gone")).disconnect();
    await offline(mesh, 1);
    mesh.tell("lamp:late", "hello");
    const ask = (name) => mesh.ask(name, "hello", { timeoutMs: 200 });
    const answers = await Promise.all(["lamp:gone", "lamp:late", "lamp:typo"].map(ask));
    expect(answers.map(({ state }) => state)).toEqual([0, 0, 0]);
    await until("it is forgotten", () => mesh.named.rowOf("lamp:typo") < 0);
    expect(await counts(mesh)).toMatchObject({ offline: 2 });
  });

  test("takes the row of an offline device when all are in use, and is refused otherwise", async () => {
    const mesh = await start({ maxActive: 2, workers: 1 });
    const [first] = [await connect(mesh, "a"), await connect(mesh, "b")];
    await expect(connect(mesh, "c")).rejects.toThrow("raise maxActive");
    first.disconnect();
    await connect(mesh, "c");
    expect(await counts(mesh)).toMatchObject({ active: 2, offline: 0 });
  });

  test("has only the capabilities and calls that its kind grants", async () => {
    const mesh = await start({
      kinds: KINDS,
      remoteKinds: { lamp: {}, door: { capabilities: ["lock"] } },
      log: "warn",
      logFile: join(temporaryDirectory(), "log"),
    });
    const { link } = await connect(mesh, "porch", { capabilities: ["light", "lock"] });
    expect(link.capabilities).toEqual(["light"]);
    const warning = mesh
      .logs()
      .find(({ message }) => message.includes("remoteKinds.lamp.capabilities"));
    expect(warning?.fields).toMatchObject({ capabilities: ["lock"] });
    await expect(connect(mesh, "x", { capabilities: ["all"] })).rejects.toThrow("capabilities");
    expect(await link.call("counter", "a", "add", [2])).toBe(2);
    for (const kind of ["door", "door:front"])
      await expect(link.call(kind, "x", "open", [])).rejects.toMatchObject({
        code: "MESH_FORBIDDEN",
      });
  });
});

test("devices that all reconnect at once lose no message and open no breaker", async () => {
  const mesh = await start({ maxActive: 400 });
  const keys = Array.from({ length: 300 }, (_, i) => `k${i}`);
  const slowly = () => new Promise((resolve) => setTimeout(resolve, 20));
  const devices = await Promise.all(keys.map((key) => connect(mesh, key, { receive: slowly })));
  for (const key of keys) for (let n = 0; n < 3; n++) mesh.tell(`lamp:${key}`, n);
  await until("it is sent", () => devices[0].received.length > 0);
  for (const device of devices) device.disconnect();
  await Promise.all(keys.map((key) => mesh.ask(`lamp:${key}`, "lost", { timeoutMs: 100 })));
  // The mode is set once a second.
  await pause(1500);
  expect(mesh.status()).toMatchObject({ mode: "FULL", agents: { offline: 300 } });
  await Promise.all(devices.map((device) => device.connect(mesh)));
  await Promise.all(keys.map((key) => mesh.ask(`lamp:${key}`, 3, PATIENT)));
  for (const { received } of devices) expect(received).toEqual([0, 1, 2, 3]);
  expect(mesh.circuits.list().filter(({ state }) => state !== "CLOSED")).toEqual([]);
  expect(mesh.status()).toMatchObject({ mode: "FULL", agents: { active: 300 } });
});

test("devices whose network fails during operations open no breaker", async () => {
  const mesh = await start({ maxActive: 8, breakers: { clusterFailures: 1 } });
  const never = () => new Promise(() => {});
  for (const key of "abcdef") await connect(mesh, key, { receive: never });
  await until("heartbeats arrive", () => mesh.devices.heartbeats >= 6);
  expect((await mesh.broadcast("hello", { select: "lamp:*", timeoutMs: 500 })).ready).toBe(0);
  await mesh.delegate("work", { to: "lamp:*", timeoutMs: 500 });
  expect(mesh.failures.classes().filter(({ count }) => count > 0)).toEqual([]);
  expect(mesh.circuits.list().filter(({ state }) => state !== "CLOSED")).toEqual([]);
});

test("a durable tell for an offline device outlives a restart of the mesh", async () => {
  const dataDir = temporaryDirectory();
  const first = await start({ dataDir });
  expect(await first.tell("lamp:porch", "hello", { durable: true })).toBe("accepted");
  await first.stop({ deadlineMs: 200 });
  const porch = await connect(await start({ dataDir }), "porch");
  await until("it is sent", () => porch.received.length > 0);
  expect(porch.received).toEqual(["hello"]);
});

test("a generated join token is kept in the data directory, for its owner only", async () => {
  const dataDir = temporaryDirectory();
  const first = await start({ dataDir });
  const { joinToken } = first.devices.kinds.get("lamp");
  await first.stop();
  expect((await start({ dataDir })).devices.kinds.get("lamp").joinToken).toBe(joinToken);
  expect(joinToken).toMatch(/^[0-9a-f]{48}$/);
  expect(statSync(join(dataDir, "join-token-lamp")).mode & 0o777).toBe(0o600);
});

test.each([
  [{}, "at least one kind"],
  [{ "a:b": {} }, "identifier"],
  [{ lamp: { token: "x" } }, "one of joinToken"],
  [{ lamp: { joinToken: "" } }, "remoteKinds.lamp.joinToken"],
  [{ lamp: { capabilities: "light" } }, "a list of names"],
])("remoteKinds %j is refused", async (remoteKinds, text) => {
  await expect(start({ remoteKinds })).rejects.toThrow(text);
});
