// MQTT devices, with a real Mosquitto and simulated firmware.
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished } from "vitest";
import { serveMesh } from "../../dist/index.js";
import { selfSigned } from "../support/certificate.ts";
import {
  mqttClient,
  startMosquitto,
  TASMOTA,
  tasmotaPlug,
  zigbeeBridge,
} from "../support/mosquitto.ts";
import { startNamed, temporaryDirectory } from "../support/named.ts";
import { testWith } from "../support/programs.ts";
import { consoleOf } from "../support/snippets.ts";

const test = testWith("mosquitto");
const kinds = new URL("../agents/twin-kinds.mjs", import.meta.url);
const eventually = (read) => expect.poll(read, { timeout: 30_000 });

/** A mesh with the kind `plug`. Without `firmware` or `command`, it has Tasmota's topics. */
async function meshOf(mqtt, options = {}, meshOptions = {}) {
  const topics = mqtt.firmware || mqtt.command ? {} : TASMOTA;
  const plug = { twin: "twin", mqtt: { ...topics, ...mqtt }, ...options };
  const mesh = await startNamed({ kinds, remoteKinds: { plug }, ...meshOptions });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  return mesh;
}

test("a plug joins by its retained presence, switches at T, reports, and leaves by its last will", async () => {
  const { url } = await startMosquitto(temporaryDirectory());
  const [desk, hall] = [await tasmotaPlug(url, "desk"), await tasmotaPlug(url, "hall")];
  await desk.client.publishAsync("tele/desk/SENSOR", '"old"', { retain: true, qos: 1 });
  const mesh = await meshOf({ url });
  const on = { status: "ready" };
  expect([...(await mesh.all("plug").POWER("ON")).outcomes.values()]).toMatchObject([on, on]);
  const at = new Date(Date.now() + 2000);
  const { values } = await mesh.all("plug", { at }).POWER("OFF");
  expect(Object.fromEntries(values)).toEqual({ desk: { POWER: "OFF" }, hall: { POWER: "OFF" } });
  expect(hall.switchedMs).toBeGreaterThan(at.getTime() - 1000);
  expect(await mesh.get("plug", "desk").Power()).toEqual({ POWER: "OFF" });
  await expect(mesh.get("plug", "desk").Fly({ to: 1 })).rejects.toMatchObject({
    code: "MESH_COMMAND_REJECTED",
    message: 'cmnd/desk/Fly was rejected: {"Command":"Unknown"}',
  });
  expect(desk.commands).toEqual(["POWER ON", "POWER OFF", "Power ", 'Fly {"to":1}']);

  await mesh.devices.tags.set("plug:hall", { floor: 0 });
  const tagged = await mesh.all("plug", { where: { floor: 0 } }).POWER();
  expect([...tagged.values.keys()]).toEqual(["hall"]);

  desk.press();
  await desk.client.publishAsync("tele/desk/SENSOR", '{"watts":7}', { qos: 1 });
  await desk.client.endAsync(true);
  await eventually(() => mesh.get("twin", "desk").log()).toEqual([
    "online",
    ...["ON", "OFF", "OFF", "ON"].map((POWER) => ({ POWER })),
    { watts: 7 },
    "offline",
  ]);
  expect(await mesh.all("plug").POWER()).toMatchObject({ ready: 1, skippedBy: { offline: 1 } });
  await using server = await serveMesh(mesh);
  const list = async (args) => {
    const headers = { authorization: `Bearer ${server.token}`, "content-type": "application/json" };
    const request = { method: "POST", headers, body: JSON.stringify(args) };
    return (await fetch(`${server.origin}/v1/commands/devices`, request)).json();
  };
  const devices = [
    { address: "plug:hall", presence: "online", latencyMs: expect.any(Number) },
    { address: "plug:desk", presence: "offline", latencyMs: null },
  ];
  expect(await list({})).toMatchObject({ total: 2, online: 1, devices });
  expect(await list({ device: "plug:desk" })).toMatchObject({ online: 0, devices: [devices[1]] });
  hall.client.publish("tele/desk/LWT", "", { retain: true });
  await eventually(async () => (await mesh.all("plug").POWER()).selected).toBe(1);
  expect(await mesh.devices.listMqtt()).toMatchObject([{ address: "plug:hall", isOnline: true }]);
});

test("a key or action cannot change a topic, and an unrelated message is no answer", async () => {
  const { url } = await startMosquitto(temporaryDirectory());
  const plug = await tasmotaPlug(url, "desk");
  const mesh = await meshOf({ url, replyTimeoutMs: 2000 });
  const desk = mesh.get("plug", "desk");
  for (const text of ["desk/POWER", "+", "#"]) {
    await expect(mesh.get("plug", text).POWER("ON")).rejects.toThrow("key: expected one level");
    await expect(desk[text]("ON")).rejects.toThrow("action: expected one level");
  }
  expect((await mesh.all("plug", { at: "in 300ms" })["a/b"]()).ready).toBe(0);
  await expect(desk.POWER(new Map())).rejects.toMatchObject({ code: "MESH_UNSUPPORTED_VALUE" });
  expect(plug.commands).toEqual([]);
  plug.noise = [{ POWER: "OFF" }, { POWER2: "ON" }];
  expect(await desk.POWER("ON")).toEqual({ POWER: "ON" });
  plug.isSilent = true;
  await expect(desk.POWER("ON")).rejects.toThrow(
    'If {"POWER2":"ON"} was its reply, set mqtt.match',
  );
});

test("a call waits for a broker that is down, at the start or later, and is published once", async () => {
  const broker = await startMosquitto(temporaryDirectory());
  const plug = await tasmotaPlug(broker.url, "desk", { subscribeAfterMs: 100 });
  await broker.kill();
  const mesh = await meshOf({ url: broker.url });
  for (const power of ["ON", "OFF"]) {
    const call = mesh.get("plug", "desk").POWER(power);
    await broker.start();
    expect(await call).toEqual({ POWER: power });
    await broker.kill();
    await eventually(async () => (await mesh.get("twin", "desk").log()).at(-1)).toBe("offline");
  }
  expect(plug.commands).toEqual(["POWER ON", "POWER OFF"]);
});

test("connects with TLS and a login, and does not start with a wrong password or certificate", async () => {
  const login = { username: "mesh", password: "right" };
  const pair = selfSigned("localhost");
  const { url } = await startMosquitto(temporaryDirectory(), { ...pair, ...login });
  const tls = { ca: pair.cert };
  await tasmotaPlug(url, "desk", { ...login, ...tls });
  await expect(meshOf({ url, tls, ...login, password: "wrong" })).rejects.toThrow(/Not authorized/);
  await expect(meshOf({ url, ...login })).rejects.toThrow(/plug\.mqtt: .*self.signed/);
  const mesh = await meshOf({ url, tls, ...login });
  expect(await mesh.get("plug", "desk").POWER("ON")).toEqual({ POWER: "ON" });
});

test.each([false, true])(
  "Tasmota's commands get their own answers; SetOption4: %s",
  async (setOption4) => {
    const { url } = await startMosquitto(temporaryDirectory());
    await tasmotaPlug(url, "strip", { relays: 2, setOption4 });
    const strip = (await meshOf({ url, firmware: "tasmota" })).get("plug", "strip");
    expect(await strip.Status(8)).toEqual({ StatusSNS: {} });
    expect(await strip.Power2("ON")).toEqual({ POWER2: "ON" });
    expect(await strip.State()).toHaveProperty("Uptime");
    expect(await strip.Backlog("Power1 ON; Power2 OFF")).toEqual({ POWER1: "ON", POWER2: "OFF" });
    await expect(strip.Power3("ON")).rejects.toThrow('{"Command":"Error"}');
    expect(await strip.Power0("OFF")).toMatchObject({ POWER1: "OFF" });
  },
);

const HOME = { "hall/lamp": "light", door: "lock", thermometer: "sensor" };

test("Zigbee2MQTT's devices are tagged, answer, are rejected, and wait for their bridge", async () => {
  const { url } = await startMosquitto(temporaryDirectory());
  const bridge = await zigbeeBridge(url, HOME);
  const mesh = await meshOf({ url, firmware: "zigbee2mqtt" });
  const lamp = mesh.get("plug", "hall/lamp");
  expect(await mesh.devices.tags.get("plug:door")).toMatchObject({
    type: "lock",
    model: "M1",
    vendor: "Acme",
  });
  const { values } = await mesh.all("plug", { where: { type: "light" } }).set({ state: "ON" });
  expect([...values]).toMatchObject([["hall/lamp", { state: "ON" }]]);
  await expect(lamp.set({ speed: 1 })).rejects.toMatchObject({ code: "MESH_COMMAND_REJECTED" });
  await expect(lamp.toggle()).rejects.toThrow("action: expected set or get");

  // A lock reports when it has moved, which does not tell when it began.
  const timed = { at: "in 2s", windowMs: 30_000, where: { type: "lock" } };
  const { outcomes, acting } = await mesh.all("plug", timed).set({ state: "LOCK" });
  const value = expect.objectContaining({ state: "LOCK" });
  expect([[...outcomes.values()], acting.count]).toEqual([[{ status: "ready", value }], 0]);

  await bridge.client.endAsync(true);
  await eventually(async () => (await mesh.get("twin", "door").log()).at(-1)).toBe("offline");
  const call = lamp.set({ brightness: 9 });
  const restarted = await zigbeeBridge(url, HOME, { startMs: 200 });
  expect(await call).toMatchObject({ brightness: 9 });
  expect(restarted.commands).toHaveLength(1);
});

test("a renamed Zigbee device keeps its tags and twin, also if the mesh was down", async () => {
  const { url } = await startMosquitto(temporaryDirectory());
  const bridge = await zigbeeBridge(url, { a: "light" }, { hasAvailability: true });
  const topics = {
    presence: { topic: "zigbee2mqtt/{key}/availability", online: { state: "online" } },
    command: "zigbee2mqtt/{key}/{action}",
    reply: "zigbee2mqtt/{key}",
    telemetry: "zigbee2mqtt/{key}",
  };
  const dataDir = temporaryDirectory();
  const check = async (mesh, key, brightness) => {
    await mesh.get("plug", key).set({ state: "ON" });
    const { values, selected } = await mesh
      .all("plug", { where: { floor: 1 } })
      .set({ brightness });
    expect([[...values.keys()], selected]).toEqual([[key], 1]);
    await eventually(async () => (await mesh.get("twin", "a").log()).at(-1)).toMatchObject({
      brightness,
    });
    expect(await mesh.devices.listMqtt()).toMatchObject([{ address: `plug:${key}` }]);
  };
  const first = await meshOf({ url, ...topics }, {}, { dataDir });
  await first.devices.tags.set("plug:a", { floor: 1 });
  await bridge.rename("a", "b");
  await check(first, "b", 50);
  await first.stop();
  await bridge.rename("b", "c");
  await check(await meshOf({ url, ...topics }, {}, { dataDir }), "c", 70);
});

test("without presence, a device joins by a call or a message, and one too many is named", async () => {
  const { url } = await startMosquitto(temporaryDirectory());
  const device = await mqttClient(url);
  await device.subscribeAsync("+/in");
  device.on("message", (topic, payload) => device.publish(topic.replace("in", "out"), payload));
  const logFile = join(temporaryDirectory(), "log");
  const telemetry = ["{key}/celsius", "{key}/lux"];
  const mqtt = { url, command: "{key}/in", reply: "{key}/out", telemetry };
  const mesh = await meshOf(mqtt, { maxDevices: 2 }, { log: "warn", logFile });
  expect(await mesh.get("plug", "relay").set("on")).toBe("on");
  for (const topic of ["porch/celsius", "porch/lux", "x/lux", "x/lux", "y/lux"])
    device.publish(topic, "7");
  const heard = ["online", 7, "porch/celsius", 7, "porch/lux"];
  await eventually(() => mesh.get("twin", "porch").log()).toEqual(heard);
  await eventually(() => readFileSync(logFile, "utf8").match(/plug:\w+/g)).toEqual([
    "plug:x",
    "plug:y",
  ]);
});

test("examples/home runs with one command", async () => {
  const { typed, shown } = consoleOf("docs/mqtt.md", "$ node examples/home/main.js");
  const cwd = new URL("../../", import.meta.url);
  const { stdout } = await promisify(execFile)(process.execPath, typed[0].split(" ").slice(1), {
    cwd,
    timeout: 50_000,
  });
  expect(stdout.trim().split("\n")).toEqual(shown);
});

test.each([
  [{ url: "http://me:secret@127.0.0.1" }, /mqtt\.url: expected a URL.*got "…@127.0.0.1"/],
  [{ command: "cmnd/+/{key}" }, "mqtt.command: expected a topic with {key}"],
  [{ reply: "stat/plug-{key}" }, "mqtt.reply: expected a topic with {key}"],
  [{ presence: { topic: "{key}" } }, "presence.online: expected a payload"],
  [{ firmware: "esphome" }, 'mqtt.firmware: expected "tasmota" or "zigbee2mqtt"'],
  [{ firmware: "tasmota", reply: "{key}" }, "mqtt.reply: expected no topics with firmware"],
  [{ firmware: "tasmota", fullTopic: "%topic%/" }, "mqtt.fullTopic: expected a topic such as"],
  [{ firmware: "zigbee2mqtt", baseTopic: "#" }, "mqtt.baseTopic: expected a topic such as"],
  [{ tls: {} }, "expected mqtts: or wss: with tls"],
  [{ user: "me" }, 'did you mean "username"'],
])("the options %o are refused", async (options, message) => {
  const { url } = await startMosquitto(temporaryDirectory());
  await expect(meshOf({ url, ...options })).rejects.toThrow(message);
});
