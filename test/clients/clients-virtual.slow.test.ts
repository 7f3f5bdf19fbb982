// Clients and devices of a test mesh: outages, crashes and timing, in virtual time.
import { describe, expect, test, vi } from "vitest";
import { coordinatorOfName } from "../../actors/thread/addresses.ts";
import { addressOf } from "../../base/coordination/topology/address.ts";
import { testMesh } from "../../dist/testing/index.js";
import { callOf } from "../../features/named/calls/call-header.ts";
import { SUBSCRIBE } from "../../features/named/events/notices.ts";
import * as kinds from "../agents/client-kinds.mjs";

const numbers = (length) => Array.from({ length }, (_, i) => i + 1);
const codeOf = (promise) =>
  promise.then(
    () => "fulfilled",
    ({ code }) => code,
  );

async function connected(options = {}, link = {}) {
  const mesh = await testMesh({ kinds, log: "silent", ...options });
  const client = await mesh.connect({ user: { id: "ada" }, latencyMs: 10, ...link });
  return { mesh, client, room: client.get("room", "a"), inside: mesh.get("room", "a") };
}

async function listen(client) {
  const [lines, onGap, onError] = [[], vi.fn(), vi.fn()];
  const subscription = await client.subscribe(
    "room",
    "a",
    { line: (it) => lines.push(it) },
    { onGap, onError },
  );
  return { lines, onGap, onError, subscription };
}

describe("a call", () => {
  test.each([false, true])(
    "whose answer is lost takes effect once (oneWay: %s)",
    async (oneWay) => {
      const { mesh, client, inside } = await connected();
      const said = client.get("room", "a", { oneWay }).say("hi");
      await mesh.advance(15);
      expect((await inside.state()).lines).toEqual(["hi"]);
      await mesh.crash();
      expect(await said).toBe(oneWay ? undefined : 1);
      expect((await inside.state()).lines).toEqual(["hi"]);
    },
  );

  test("among many at one agent gets its own result after a crash", async () => {
    const { mesh, room } = await connected();
    const sample = (n) => [n, undefined, new Set([n]), "x".repeat(n)][n % 4];
    const results = numbers(700).map((n) => room.keep(sample(n)));
    await mesh.advance(35);
    await mesh.crash();
    expect(await Promise.all(results)).toEqual(numbers(700).map(sample));
    expect((await room.state()).kept).toBe(700);
  });

  test("is not resent once the agent may have forgotten it, and never sent after its timeout", async () => {
    const { mesh, client, room, inside } = await connected();
    const sent = codeOf(client.get("room", "a", { timeoutMs: 600_000 }).say("sent"));
    await mesh.advance(15);
    client.cut();
    expect(await codeOf(room.say("unsent"))).toBe("MESH_TIMEOUT");
    await mesh.advance(300_000);
    client.restore();
    expect(await sent).toBe("MESH_CALL_UNCERTAIN");
    expect((await inside.state()).lines).toEqual(["sent"]);
  });

  test("is aborted at its agent, also during an outage", async () => {
    const { mesh, client, room } = await connected();
    const abort = new AbortController();
    const waiting = client.get("room", "a", { signal: abort.signal }).wait(20_000);
    await mesh.advance(100);
    client.cut();
    abort.abort("enough");
    await expect(waiting).rejects.toBe("enough");
    client.restore();
    expect((await room.state()).lines).toEqual([]);
  });

  test("of all outlasts a cut, and is allowed as a whole and then by key", async () => {
    const allow = vi.fn(() => true);
    const { mesh, client, inside } = await connected({ clients: { allow } });
    await inside.say("one");
    const all = client.all("room", { at: "in 2s" }).say("two");
    await mesh.advance(100);
    client.cut();
    client.restore();
    expect(await all).toMatchObject({ status: "SUCCESS", values: new Map([["a", 2]]) });
    await listen(client);
    const asked = { user: { id: "ada" }, kind: "room" };
    expect(allow.mock.calls.flat()).toEqual([
      { ...asked, type: "all", action: "say" },
      { ...asked, type: "call", key: "a", action: "say" },
      { ...asked, type: "subscribe", key: "a" },
    ]);
  });
});

test("a client finds and selects agents by their index, and need not create them", async () => {
  const allow = vi.fn(() => true);
  const { mesh, client } = await connected({ clients: { allow } });
  for (const key of ["a", "b", "b"]) await mesh.get("room", key).say("hi");
  const [where, found] = [{ lines: { gte: 2 } }, []];
  for await (const each of client.find("room", where)) found.push(each);
  expect(found).toEqual([{ key: "b", fields: { lines: 2 } }]);
  expect(allow.mock.calls.flat()).toEqual([
    { user: { id: "ada" }, type: "find", kind: "room", where },
    { user: { id: "ada" }, type: "match", kind: "room", key: "b" },
  ]);
  expect((await client.all("room", { where }).who()).values).toEqual(
    new Map([["b", { id: "ada" }]]),
  );
  expect(await codeOf(client.get("room", "c", { create: false }).who())).toBe("MESH_NOT_FOUND");
});

describe("a stream", () => {
  test("resumes after each cut, and fails after a crash", async () => {
    const { mesh, client, room } = await connected();
    const seen = [];
    for await (const n of room.count(200)) {
      if (seen.push(n) % 45 === 0) client.cut();
      client.restore();
    }
    expect(seen).toEqual(numbers(200));
    const read = async () => {
      for await (const n of room.count(200)) if (n === 1) await mesh.crash();
    };
    expect(await codeOf(read())).toBe("MESH_CALL_UNCERTAIN");
  });

  test.each([0, 32])(
    "runs %i values ahead, and frees its place when it is left",
    async (readAhead) => {
      const { mesh, room } = await connected(
        { clients: { limits: { maxStreams: 1 } } },
        { readAhead },
      );
      const stream = room.count(1000);
      await stream.next();
      await mesh.advance(1000);
      await stream.return();
      expect((await room.state()).counted).toBe(1 + readAhead);
      for (const _ of [1, 2])
        expect(await room.count(0).next()).toEqual({ done: true, value: "end" });
    },
  );
});

describe("a subscription", () => {
  test("resumes unseen after a short outage, and with a gap after a long one", async () => {
    const { mesh, client, inside } = await connected();
    const { lines, onGap, subscription } = await listen(client);
    const outage = async (ms) => {
      client.cut();
      await mesh.advance(ms);
      await inside.say(ms);
      const { online } = await inside.state();
      client.restore();
      await mesh.advance(11_000);
      return [online, onGap.mock.calls.length, (await inside.state()).joins];
    };
    expect(await outage(2000)).toEqual([["ada"], 0, 1]);
    expect(await outage(20_000)).toEqual([[], 1, 2]);
    await inside.say("before");
    await subscription.close();
    await inside.say("after");
    await mesh.advance(100);
    expect([lines, (await inside.state()).online]).toEqual([[2000, "before"], []]);
  });

  test.each(["told", "not told"])(
    "outlasts a late request from a node that its client has left, if its own node is %s",
    async (how) => {
      const { mesh, client, inside } = await connected();
      const { events } = mesh.named;
      const opened = vi.spyOn(events.hub, "listen");
      const { lines, onGap, onError } = await listen(client);
      const [[, { id, user }]] = opened.mock.calls;
      // The former node still runs, so the agent does not end its subscriptions.
      const hubs = [events.relay.id, "former"];
      events.relay.join({ hubs: () => hubs, send: async () => {} });
      const deliver = vi.spyOn(events.hub, "deliver");
      if (how === "not told") deliver.mockImplementation(() => {});
      const late = { id, hub: "former", isRepair: false };
      const coordinator = addressOf(mesh.topology, coordinatorOfName(mesh.topology, "room:a"));
      await mesh.ask(coordinator, callOf("room:a", { user }, SUBSCRIBE, [late]));
      await inside.say("meanwhile");
      deliver.mockRestore();
      await mesh.advance(how === "told" ? 2000 : 60_000);
      await inside.say("later");
      await mesh.advance(100);
      expect([onError.mock.calls, onGap.mock.calls]).toEqual([[], []]);
      expect(lines).toEqual(["meanwhile", "later"]);
      expect(await inside.state()).toMatchObject({ online: ["ada"], joins: 1 });
    },
  );

  test("is refused by the agent, for an unknown event, and by allow when it resumes", async () => {
    const allow = vi.fn(() => true);
    const { mesh, client, inside } = await connected({
      clients: { errors: "actions", allow, onError() {} },
    });
    await expect(client.subscribe("room", "closed", {})).rejects.toThrow("this room is closed");
    expect(await codeOf(client.subscribe("room", "a", { lien() {} }))).toBe("MESH_UNKNOWN_EVENT");
    const { lines, onError } = await listen(client);
    for (const verdict of [() => Promise.reject("only down"), () => false]) {
      allow.mockImplementationOnce(verdict);
      client.cut();
      client.restore();
      await inside.say("hi");
      await mesh.advance(2000);
    }
    expect([lines, onError.mock.calls]).toMatchObject([["hi"], [[{ code: "MESH_FORBIDDEN" }]]]);
  });

  test("runs its handler at T, whatever its clock and link", async () => {
    const { mesh, inside } = await connected();
    mesh.stepWallClock(3_600_000);
    const at = mesh.wallMs + 20_000;
    const [lateMs, clients] = [[], []];
    for (const [latencyMs, clockOffsetMs] of [
      [1, 0],
      [150, -90_000],
      [400, 7000],
      [5, 0],
    ]) {
      clients.push(await mesh.connect({ latencyMs, clockOffsetMs }));
      await clients.at(-1).subscribe("room", "a", { line: () => lateMs.push(mesh.wallMs - at) });
    }
    await inside.say("go", { at: new Date(at) });
    await mesh.advance(1000);
    clients[2].cut();
    await clients[3].close();
    await mesh.advance(20_000);
    expect(lateMs.map((ms) => (ms > -0.5 && ms < 2) || ms)).toEqual([true, true, true]);
  });
});

test.each(numbers(Number(process.env.SEEDS ?? 4)))(
  "through cuts and crashes, calls run once and no event is lost silently: seed %i",
  async (seed) => {
    const { mesh, client } = await connected({ seed, faults: "storm" });
    const room = client.get("room", "a", { timeoutMs: 200_000 });
    const { lines, onGap } = await listen(client);
    onGap.mockImplementation(() => lines.push("gap"));
    const said = [];
    for (const n of numbers(60)) {
      said.push(room.say(n));
      await mesh.advance((n * seed * 7) % 97);
      if ((n + seed) % 9 === 0) client.cut();
      client.restore();
    }
    expect(await Promise.all(said)).toEqual(numbers(60));
    await mesh.endFaults();
    await mesh.advance(30_000);
    await room.say(61);
    expect(await room.state()).toMatchObject({ lines: numbers(61), online: ["ada"] });
    expect(lines.filter((n) => n !== "gap")).toEqual(numbers(61).filter((n) => lines.includes(n)));
    expect(
      lines.filter((n, i) => n !== "gap" && !["gap", n - 1].includes(lines[i - 1] ?? 0)),
    ).toEqual([]);
    expect(lines.at(-1)).toBe(61);
  },
);

test("a device joins, acts at T through a cut, and returns after a crash", async () => {
  const { mesh, client } = await connected({ remoteKinds: { lamp: {} } });
  const flashed = [];
  const actions = { flash: async () => flashed.push(mesh.wallMs) };
  const lamp = await mesh.join({
    kind: "lamp",
    key: "porch",
    actions,
    latencyMs: 30,
    clockOffsetMs: 9000,
  });
  expect(await lamp.get("room", "a").say("hi")).toBe(1);
  const at = mesh.wallMs + 3000;
  const all = mesh.all("lamp", { at: new Date(at), windowMs: 20_000 }).flash();
  await mesh.advance(1000);
  lamp.cut();
  await mesh.advance(2500);
  expect([lamp.status, Math.abs(flashed[0] - at) < 2]).toEqual(["offline", true]);
  lamp.restore();
  expect((await all).ready).toBe(1);
  for (const restart of [mesh.crash, mesh.redeploy]) {
    await restart();
    await mesh.advance(5000);
    await client.get("lamp", "porch").flash();
  }
  expect(flashed).toHaveLength(3);
  await mesh.stop();
});
