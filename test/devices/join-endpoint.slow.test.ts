// The join protocol over the mesh's WebSocket: messages, calls, resumption, and devices that misbehave.
import { expect, test } from "vitest";
import { encodeHeartbeat } from "../../base/api/protocol/heartbeat.ts";
import { isPrivate } from "../../console/http/join-route.ts";
import { serveMesh } from "../../dist/index.js";
import { selfSigned } from "../support/certificate.ts";
import { until } from "../support/mesh.ts";
import {
  JOIN_TOKEN,
  newIdentity,
  RawDevice,
  startJoinable,
  tryJoin,
} from "../support/raw-device.ts";

async function expectAnswers(mesh, device, key) {
  const [value] = await Promise.all([mesh.get("bulb", key).read(), device.answer("on")]);
  expect(value).toBe("on");
}

test("a device from any origin gets T in its own clock, and its report counts in the mesh's", async () => {
  const { mesh, url } = await startJoinable();
  const options = { offsetMs: -3_600_000, origin: "https://pages.example" };
  const device = await RawDevice.joined(url, "porch", newIdentity(), options);
  const flashed = mesh.all("bulb", { at: "in 1500ms" }).flash("red");
  const message = await device.answer();
  expect(message).toMatchObject({ action: "flash", args: ["red"], act: true });
  await until("T", () => device.now() > message.at + 50);
  device.send({ type: "acted", agent: 0, id: message.id, at: message.at + 40, value: 7 });
  const result = await flashed;
  const [{ clock }] = mesh.devices.endpoint.online();
  expect(Math.abs(clock.offsetMs - options.offsetMs)).toBeLessThan(clock.boundMs + 2);
  expect(Math.abs(message.at - options.offsetMs - result.arrivalMs)).toBeLessThan(100);
  expect(result.values.get("porch")).toBe(7);
  expect(result.acting.p50).toBeGreaterThan(20);
});

test("a gateway joins many agents, and one that is refused leaves the others joined", async () => {
  const { mesh, url } = await startJoinable({ maxActive: 1500 });
  const gateway = await RawDevice.connect(url);
  const frames = Array.from({ length: 1200 }, (_, agent) =>
    gateway.joinFrame(`b${agent}`, newIdentity(), {
      agent,
      ...(agent === 0 && { joinToken: "x" }),
    }),
  );
  gateway.send(frames.slice(0, 600));
  gateway.send(frames.slice(600));
  expect(await gateway.next("refused")).toMatchObject({ agent: 0, reason: "wrong-token" });
  await until("all have joined", () => gateway.frames.length === 1199);
  gateway.heartbeat(
    { agent: 5, processingMs: 30, queueDepth: 9 },
    { agent: 0, processingMs: 1, queueDepth: 1 },
  );
  await until(
    "the heartbeat",
    async () => (await mesh.inspect("bulb:b5")).impedance.currentQueueDepth === 9,
  );
  await expectAnswers(mesh, gateway, "b77");
  gateway.send({ type: "leave", agent: 77 });
  await until("it has left", () => mesh.devices.endpoint.status().agents === 1198);
});

test("a heartbeat may arrive in fragments", async () => {
  const { mesh, url } = await startJoinable();
  const device = await RawDevice.joined(url, "porch");
  const stamps = { pingId: 0, pingArrivedMs: 0, sentMs: device.now() };
  const bytes = encodeHeartbeat(stamps, [{ agent: 0, processingMs: 30, queueDepth: 9 }]);
  device.socket.send(bytes.subarray(0, 5), { fin: false });
  device.socket.send(bytes.subarray(5));
  const depth = async () => (await mesh.inspect("bulb:porch")).impedance.currentQueueDepth;
  await until("the heartbeat", async () => (await depth()) === 9);
  await expectAnswers(mesh, device, "porch");
});

test("after a reconnect a ticket joins once, messages come again and a call runs once", async () => {
  const { mesh, url } = await startJoinable();
  const first = await RawDevice.joined(url, "a");
  const asked = mesh.get("bulb", "a").read();
  const lost = await first.next("message");
  first.socket.pause();
  const call = {
    type: "call",
    agent: 0,
    id: "1",
    kind: "counter",
    key: "c",
    action: "add",
    args: [5],
  };
  first.send(call);
  await until("the call has run", async () => (await mesh.get("counter", "c").read()) === 5);
  first.socket.terminate();

  const { instance, ticket } = first;
  expect(await tryJoin(url, "a", undefined, { ticket })).toBe("stale-ticket");
  const second = await RawDevice.connect(url, { instance });
  second.send([second.joinFrame("a", undefined, { ticket })]);
  expect(await second.next("joined")).toMatchObject({ resumed: true });
  second.send(call);
  expect(await second.next("result")).toMatchObject({ id: "1", value: 5 });
  expect((await second.answer("back")).id).toBe(lost.id);
  expect([await asked, await mesh.get("counter", "c").read()]).toEqual(["back", 5]);

  const third = await RawDevice.connect(url, { instance });
  expect(await third.join("a", undefined, { ticket })).toMatchObject({ reason: "stale-ticket" });
  expect(await third.join("a", first.identity)).toMatchObject({ type: "joined" });
  expect(await second.closed).toEqual({ code: 4009, reason: "replaced" });
});

test("a device has only its own messages, and the capabilities and calls of its kind", async () => {
  const bulb = { joinToken: JOIN_TOKEN, capabilities: ["light"], calls: ["counter"] };
  const { mesh, url } = await startJoinable({ remoteKinds: { bulb } });
  const [victim, other] = [await RawDevice.joined(url, "victim"), await RawDevice.connect(url)];
  const joined = await other.join("other", newIdentity(), { capabilities: ["light", "unlock"] });
  expect(joined.capabilities).toEqual(["light"]);
  const asked = mesh.get("bulb", "victim").read();
  const { id } = await victim.next("message");
  other.send({ type: "ready", agent: 0, id, value: "forged" });
  other.send({ type: "acted", agent: 0, id, at: other.now() });
  for (const kind of ["puppet", "bulb", "#bulb"]) {
    other.send({ type: "call", agent: 0, id: kind, kind, key: "victim", action: "read" });
    expect((await other.next("result")).error).toEqual({
      code: "MESH_FORBIDDEN",
      name: expect.any(String),
      message: expect.any(String),
    });
  }
  victim.send({ type: "ready", agent: 0, id, value: "own" });
  victim.send({ type: "acted", agent: 0, id, at: victim.now() });
  expect(await asked).toBe("own");
  await expect(mesh.get("bulb", "victim").set(new Map())).rejects.toThrow(/JSON, which has no Map/);
});

test("a device that awaits its calls can make any number of them", async () => {
  const { url } = await startJoinable();
  const device = await RawDevice.joined(url, "a");
  const call = (id) =>
    device.send({
      type: "call",
      agent: 0,
      id: `${id}`,
      kind: "counter",
      key: "c",
      action: "add",
      args: [1],
    });
  let sent = 0;
  device.socket.on("message", (data) => {
    for (const { type } of [JSON.parse(data)].flat())
      if (type === "result" && sent < 5000) call(sent++);
  });
  while (sent < 100) call(sent++);
  await until("all results", () => device.frames.length === 5000);
  expect(device.frames.at(-1).value).toBe(5000);
});

test("each fault closes its own connection with a reason, and harms no other device", async () => {
  const { mesh, url } = await startJoinable();
  const bystander = await RawDevice.joined(url, "bystander");
  const faults = [
    [4004, "wrong-token", (device) => device.join("a", newIdentity(), { joinToken: "guess" })],
    [4003, "unknown-kind", (device) => device.join("a", newIdentity(), { kind: "counter" })],
    [
      4005,
      "bad-signature",
      (device) => device.join("a", undefined, bystander.proof("a", newIdentity())),
    ],
    [4006, "wrong-key", (device) => device.join("bystander", newIdentity())],
    [4007, "key-in-use", (device) => device.join("a", bystander.identity)],
    [4000, "bad-frame", (device) => device.join("\ud800", newIdentity())],
    [4000, "bad-frame", (device) => device.socket.send("{")],
    [4000, "bad-frame", (device) => device.socket.send(Buffer.alloc(33, 1))],
    [1009, "frame-too-large", (device) => device.send("x".repeat(device.welcome.maxFrameBytes))],
    [4102, "flood", (device) => floodWith(() => device.heartbeat())],
    [4102, "flood", (device) => floodWith(() => device.socket.ping())],
  ];
  const floodWith = (send) => {
    for (let i = 0; i < 10_000; i++) send();
  };
  await Promise.all(
    faults.map(async ([code, reason, commit]) => {
      const device = await RawDevice.connect(url);
      await commit(device);
      expect(await device.closed).toEqual({ code, reason });
      const retry = code < 4000 || code >= 4100;
      expect(await device.next("close")).toMatchObject({
        reason,
        retry,
        message: expect.any(String),
      });
    }),
  );
  const future = new RawDevice(url);
  await future.opened;
  future.send({ type: "hello", version: 2, instance: "i" });
  expect(await future.closed).toEqual({ code: 4001, reason: "unsupported-version" });
  await expectAnswers(mesh, bystander, "bystander");
  expect(await mesh.devices.keys.counts()).toEqual({ bulb: 1 });
});

test("a device that does not read is closed before it fills the mesh's memory", async () => {
  const { mesh, url } = await startJoinable();
  const [bystander, deaf] = [
    await RawDevice.joined(url, "bystander"),
    await RawDevice.connect(url),
  ];
  const agents = [0, 1, 2, 3, 4, 5, 6, 7];
  for (const agent of agents) await deaf.join(`deaf${agent}`, newIdentity(), { agent });
  deaf.socket.pause();
  const call = {
    type: "call",
    kind: "puppet",
    key: "p",
    action: "run",
    args: ['() => "x".repeat(60_000)'],
  };
  let sent = 0;
  await until("it is closed", () => {
    if (sent < 480) deaf.send(agents.map((agent) => ({ ...call, agent, id: `${sent++}` })));
    return mesh.devices.endpoint.status().refusals["slow-reader"];
  });
  await expectAnswers(mesh, bystander, "bystander");
  deaf.socket.resume();
  expect(await deaf.closed).toEqual({ code: 4103, reason: "slow-reader" });
});

test("beyond loopback a device needs TLS", async () => {
  const from = (remoteAddress, more = {}, headers = {}) =>
    isPrivate({ socket: { remoteAddress, ...more }, headers });
  expect([from("127.0.0.1"), from("::1"), from("::ffff:127.0.0.1")]).toEqual([true, true, true]);
  expect([from("192.0.2.1"), from("::ffff:192.0.2.1"), from(undefined)]).toEqual([
    false,
    false,
    false,
  ]);
  expect(from("192.0.2.1", { encrypted: true })).toBe(true);
  expect(from("192.0.2.1", {}, { "x-forwarded-proto": "https" })).toBe(true);

  const { mesh, url } = await startJoinable();
  const proxied = new RawDevice(url, { headers: { "x-forwarded-proto": "http" } });
  expect(await proxied.closed).toEqual({ code: 4002, reason: "tls-required" });
  const tls = selfSigned("localhost");
  await using server = await serveMesh(mesh, { tls });
  const secure = `${server.origin.replace("https", "wss")}/join`;
  const options = { ca: tls.cert, servername: "localhost" };
  const device = await RawDevice.joined(secure, "a", newIdentity(), options);
  await expectAnswers(mesh, device, "a");
  await mesh.stop();
  expect(await device.closed).toEqual({ code: 4100, reason: "shutting-down" });
});
