// What the mesh does for devices on bad links. `test/devices/device-conformance.service.test.ts` has the clients' part.
import { once } from "node:events";
import { cpSync, readFileSync } from "node:fs";
import { get } from "node:https";
import { expect, onTestFinished, test } from "vitest";
import { WebSocket } from "ws";
import { createGateway, fileKeyStore, joinMesh } from "../../dist/features/client/node.js";
import { serveMesh } from "../../dist/index.js";
import { Cable } from "../support/cable.ts";
import { selfSigned } from "../support/certificate.ts";
import { until } from "../support/mesh.ts";
import { startNamed, temporaryDirectory } from "../support/named.ts";

const joinToken = "a-join-token-for-the-tests";
const kinds = new URL("../agents/twin-kinds.mjs", import.meta.url);
const eventually = (read) => expect.poll(read, { timeout: 20_000, interval: 10 });
const numbers = (length) => Array.from({ length }, (_, i) => i);

async function served(lamp = {}, options = {}) {
  const remoteKinds = { lamp: { joinToken, ...lamp } };
  const mesh = await startNamed({ kinds, maxActive: 1000, remoteKinds, ...options });
  const server = await serveMesh(mesh);
  onTestFinished(() => server.close().then(() => mesh.stop({ deadlineMs: 0 })));
  const connection = { url: server.origin, joinToken, keyStore: new Map() };
  async function join(key, device = {}) {
    const link = await joinMesh({ ...connection, kind: "lamp", key, onStatus() {}, ...device });
    onTestFinished(() => link.close());
    return link;
  }
  return { mesh, join, connection, port: Number(new URL(server.origin).port) };
}

test("a backlog of one-way calls takes few round trips, also from the overflow", async () => {
  const { mesh } = await served({}, { mailbox: { maxMessages: 16 } });
  const got = [];
  const session = { queues: true, deliver: (each) => got.push(each), cancel() {}, clock() {} };
  await mesh.get("twin", "a").notify(400);
  const link = await mesh.devices.attach("lamp", "a", [], session);
  for (let answered = 0; answered < 400;) {
    await until("many are on their way", () => got.length >= Math.min(400, answered + 50));
    for (; answered < got.length; answered++) link.acted(got[answered].id, 0, undefined);
  }
  expect(got.map(({ args }) => args[0])).toEqual(numbers(400));
});

test("a connection that joined earlier does not take a name from a later one, until that has left", async () => {
  const { mesh } = await served();
  const replaced = [];
  const attach = (joinedMs) =>
    mesh.devices.attach(
      "lamp",
      "a",
      [],
      { replaced: () => replaced.push(joinedMs), clock() {} },
      joinedMs,
    );
  const link = await attach(2000);
  await expect(attach(1000)).rejects.toThrow("joined again");
  link.detach();
  await attach(1000);
  expect(replaced).toEqual([1000]);
});

test("urgent calls reach a fleet during a long action, which still answers or is aborted", async () => {
  const { mesh, join } = await served();
  const moves = [];
  const move = ({ signal }) => new Promise((resolve) => moves.push({ signal, resolve }));
  await join("crane", { actions: { move, stop: () => "stopped", wait: move } });
  const moving = mesh.all("lamp").move();
  await until("it moves", () => moves[0]);
  for (const at of ["now", "in 1s"])
    expect((await mesh.all("lamp", { at, priority: 3 }).stop()).values.get("crane")).toBe(
      "stopped",
    );
  moves[0].resolve("arrived");
  expect((await moving).values.get("crane")).toBe("arrived");

  for (const handle of [(o) => mesh.all("lamp", o), (o) => mesh.get("lamp", "crane", o)]) {
    const abort = new AbortController();
    moves.length = 0;
    handle({ signal: abort.signal })
      .move()
      .catch(() => {});
    await until("it moves", () => moves[0]);
    const urgent = mesh.get("lamp", "crane", { priority: 3 }).wait();
    await until("the urgent call runs", () => moves[1]);
    abort.abort();
    moves[1].resolve(1);
    await Promise.all([urgent, until("it is aborted", () => moves[0].signal.aborted)]);
    expect(moves).toHaveLength(2);
  }
});

test("an atMostOnce action is not repeated after a restart of the device or of the mesh", async () => {
  const [lamp, options] = [{ atMostOnce: ["feed"] }, { dataDir: temporaryDirectory() }];
  const { mesh, join } = await served(lamp, options);
  let runs = 0;
  const device = {
    keyStore: new Map(),
    actions: { feed: () => new Promise(() => runs++), runs: () => runs },
  };
  const feeding = mesh
    .get("lamp", "a")
    .feed()
    .catch(({ code }) => code);
  await join("a", device);
  await until("it runs", () => runs === 1);
  const second = await join("a", device);
  expect(await feeding).toBe("MESH_CALL_UNCERTAIN");
  await mesh.get("lamp", "a", { oneWay: true }).feed();
  await until("it runs", () => runs === 2);
  await second.close();
  await mesh.stop();
  const again = await served(lamp, options);
  await again.join("a", device);
  expect(await again.mesh.get("lamp", "a").runs()).toBe(2);
});

test("a stop leaves the calls of an offline device to the next start, and tells the twins", async () => {
  const [lamp, options] = [{ twin: "twin" }, { dataDir: temporaryDirectory() }];
  const { mesh, join } = await served(lamp, options);
  await (await join("b")).close();
  await eventually(() => mesh.get("twin", "b").log()).toEqual(["online", "offline"]);
  await join("b");
  await join("b");
  await mesh.get("twin", "a").notify(3);
  await mesh.stop({ deadlineMs: 3_600_000 });
  const again = await served(lamp, options);
  const notes = [];
  await again.join("a", { actions: { note: (_, i) => notes.push(i) } });
  await eventually(() => notes).toEqual([0, 1, 2]);
  expect(await again.mesh.get("twin", "b").log()).toEqual([
    "online",
    "offline",
    "online",
    "offline",
  ]);
});

test("one-way calls wait in a limited queue on disk, over a restart of the device", async () => {
  const { mesh, join, port } = await served();
  const cable = await Cable.to(port);
  onTestFinished(() => cable.close());
  const errors = [];
  const store = fileKeyStore(temporaryDirectory());
  const queue = { store, maxCalls: 60, onError: ({ code }) => errors.push(code) };
  const link = await join("a", { url: `ws://127.0.0.1:${cable.port}`, queue });
  cable.cut();
  await until("it is offline", () => link.status === "offline");
  const twin = link.get("twin", "a", { oneWay: true });
  await Promise.all([twin.fly(), ...numbers(59).map((i) => twin.report(i))]);
  await expect(twin.report(59)).rejects.toMatchObject({ code: "MESH_QUEUE_FULL" });
  await link.close();
  await (await join("a", { queue })).close();
  await (await join("a", { queue })).get("twin", "a", { oneWay: true }).report(59);
  await eventually(() => mesh.get("twin", "a").log()).toEqual(numbers(60));
  expect(errors).toEqual(["MESH_UNKNOWN_ACTION"]);
});

test("undefined arguments arrive, and devices that await each other are refused", async () => {
  const { mesh, join } = await served({ calls: ["lamp"] });
  const links = {};
  const pass = ({ key }, next, ...rest) => links[key].get("lamp", next).pass(...rest);
  for (const key of ["a", "b"])
    links[key] = await join(key, { actions: { pass, list: (_, ...args) => args } });
  const args = [undefined, { a: undefined }, new Uint8Array(1)];
  expect(await links.a.get("lamp", "b").list(...args)).toStrictEqual(args);
  await expect(mesh.get("lamp", "a").pass("b", "a")).rejects.toMatchObject({
    code: "MESH_ASK_CYCLE",
  });
});

test("a device joins without a 65th capability, in its kind's class", async () => {
  const { mesh, connection } = await served({ impedanceClass: "CLASS_C_PERSISTENT" });
  await using gateway = createGateway(connection);
  const capabilities = numbers(64).map((i) => `room-${i}`);
  await gateway.join({ kind: "lamp", key: "a", capabilities });
  const link = await gateway.join({ kind: "lamp", key: "b", capabilities: ["room-1", "attic"] });
  expect(link.capabilities).toEqual(["room-1"]);
  expect(JSON.stringify(await mesh.inspect("lamp:b"))).toContain("CLASS_C_PERSISTENT");
});

test("a join token that a restart would lose is warned of, and a twin must be a kind", async () => {
  const { mesh } = await served({ joinToken: undefined }, { log: "warn" });
  expect(JSON.stringify(mesh.logs())).toContain("set remoteKinds.lamp.joinToken");
  await expect(served({ twin: "lamp" })).rejects.toThrow("lamp.twin: expected a kind");
});

test("TLS 1.2 reaches the join endpoint, and nothing else", async () => {
  const { mesh } = await served();
  const tls = selfSigned("localhost");
  await using server = await serveMesh(mesh, { tls });
  const host = `localhost:${new URL(server.origin).port}`;
  const old = { ca: tls.cert, maxVersion: "TLSv1.2" } as const;
  const socket = new WebSocket(`wss://${host}/join`, old);
  await once(socket, "open");
  socket.terminate();
  const [response] = await once(get(`https://${host}/`, old), "response");
  expect(`${await response.toArray()}`).toContain("only /join accepts TLS 1.2");
});

async function found(mesh, where) {
  const keys = [];
  for await (const { key } of mesh.find("lamp", where)) keys.push(key);
  return keys.sort();
}

test("tags select devices, also offline ones, and an operator's outlast a join", async () => {
  const { mesh, join } = await served();
  const { tags, keys } = mesh.devices;
  const inRoom = (key, room) => join(key, { tags: { room }, actions: { flash() {} } });
  const [a] = await Promise.all([inRoom("a", "hall"), inRoom("b", "hall"), inRoom("c", "attic")]);
  await a.close();
  const flashHall = () => mesh.all("lamp", { where: { room: "hall" }, timeoutMs: 2000 }).flash();
  await eventually(flashHall).toMatchObject({ selected: 2, ready: 1, skippedBy: { offline: 1 } });
  await tags.set("lamp:a", { room: "attic", floor: 2 });
  await inRoom("a", "cellar");
  expect(await found(mesh, { room: "attic" })).toEqual(["a", "c"]);
  expect(await tags.set("lamp:a", { room: null })).toEqual({ room: "cellar", floor: 2 });
  await keys.forget("lamp:c");
  expect([await found(mesh, { room: "attic" }), await keys.counts()]).toEqual([[], { lamp: 2 }]);
  await expect(tags.set("lamp:c", { floor: 1 })).rejects.toThrow("has joined at least once");
  await expect(tags.set("lamp:a", { floor: [1] })).rejects.toThrow("floor");
  await expect(inRoom("d", "x".repeat(10_000))).rejects.toMatchObject({ reason: "bad-frame" });
});

test("opens stored tags and a stored queue of format 1", async () => {
  const fixture = (name) => new URL(`../fixtures/device-link/${name}`, import.meta.url);
  const dataDir = temporaryDirectory();
  cpSync(fixture("agents.sqlite"), `${dataDir}/journal/agents.sqlite`);
  const { mesh, join } = await served({}, { dataDir });
  expect(await mesh.devices.tags.get("lamp:tagged")).toEqual({ room: "hall", floor: 2 });
  expect(await found(mesh, { floor: 2 })).toEqual(["tagged"]);
  const store = new Map(JSON.parse(readFileSync(fixture("queue.json"), "utf8")));
  await join("a", { queue: { store } });
  await eventually(() => mesh.get("twin", "a").log()).toEqual([new Date(2)]);
});

test("a class selects the devices of the kinds that name it", async () => {
  const remoteKinds = {
    lamp: { joinToken, impedanceClass: "CLASS_C_PERSISTENT" },
    plug: { joinToken },
  };
  const { mesh, join } = await served({}, { remoteKinds });
  const got = [];
  for (const kind of ["lamp", "plug"])
    await join("a", { kind, receive: () => void got.push(kind) });
  await mesh.broadcast("hi", { select: "CLASS_C_PERSISTENT", timeoutMs: 20_000 });
  expect(got).toEqual(["lamp"]);
  await expect(mesh.broadcast("hi", { select: "CLASS_A_EDGE" })).rejects.toMatchObject({
    code: "MESH_NOBODY",
  });
});

test("calls to devices are counted once each, under a limited number of names", async () => {
  const { mesh, join } = await served();
  await join("a", { actions: { on() {}, fail: () => Promise.reject(new Error("stuck")) } });
  const lamp = mesh.get("lamp", "a");
  const counted = async () => (await mesh.named.activity()).at(-1).actions;
  await lamp.on();
  await mesh.all("lamp").on();
  await mesh.all("lamp", { at: "in 2s" }).on();
  await expect(lamp.fail()).rejects.toThrow("stuck");
  await eventually(counted).toEqual([
    { name: "fail", calls: 1, errors: 1 },
    { name: "on", calls: 3, errors: 0 },
  ]);
  await Promise.allSettled(numbers(40).map((i) => lamp[`unknown${i}`]()));
  await eventually(counted).toContainEqual({ name: "(other)", calls: 10, errors: 10 });
});
