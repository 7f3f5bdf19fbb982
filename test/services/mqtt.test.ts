// MQTT devices, with a real Mosquitto and simulated firmware.
import { expect, onTestFinished } from "vitest";
import { serveMesh } from "../../dist/index.js";
import { selfSigned } from "../support/certificate.ts";
import { mqttClient, startMosquitto, TASMOTA, tasmotaPlug } from "../support/mosquitto.ts";
import { startNamed, temporaryDirectory } from "../support/named.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("mosquitto");
const kinds = new URL("../agents/twin-kinds.mjs", import.meta.url);
const eventually = (read) => expect.poll(read, { timeout: 30_000 });

async function meshOf(mqtt, options = {}) {
  const plug = { twin: "twin", mqtt: { ...TASMOTA, ...mqtt }, ...options };
  const mesh = await startNamed({ kinds, remoteKinds: { plug } });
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
  expect(await mesh.get("plug", "desk").Fly({ to: 1 })).toEqual({ Command: "Unknown" });
  expect(desk.commands).toEqual(["POWER ON", "POWER OFF", "Power ", 'Fly {"to":1}']);

  await mesh.devices.tags.set("plug:hall", { floor: 0 });
  const tagged = await mesh.all("plug", { where: { floor: 0 } }).POWER();
  expect([...tagged.values.keys()]).toEqual(["hall"]);

  await desk.client.publishAsync("tele/desk/SENSOR", '{"watts":7}', { qos: 1 });
  await desk.client.endAsync(true);
  await eventually(() => mesh.get("twin", "desk").log()).toEqual([
    "online",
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
  const plug = await tasmotaPlug(broker.url, "desk");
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

test("a Zigbee2MQTT bulb answers on the topic of its state", async () => {
  const { url } = await startMosquitto(temporaryDirectory());
  const bridge = await mqttClient(url);
  const state = { state: "OFF", brightness: 10, linkquality: 0 };
  const publish = (topic, value) =>
    bridge.publishAsync(`zigbee2mqtt/${topic}`, JSON.stringify(value), { retain: true, qos: 1 });
  await bridge.subscribeAsync("zigbee2mqtt/+/set");
  bridge.on("message", (_, payload) => {
    const { transition: _seconds, ...wanted } = JSON.parse(`${payload}`);
    for (const change of [{ linkquality: 90 }, wanted])
      publish("floor lamp", Object.assign(state, change)).catch(() => {});
  });
  await publish("floor lamp", state);
  await publish("floor lamp/availability", { state: "online" });
  const mesh = await meshOf({
    url,
    presence: { topic: "zigbee2mqtt/{key}/availability", online: { state: "online" } },
    command: "zigbee2mqtt/{key}/{action}",
    reply: "zigbee2mqtt/{key}",
    telemetry: "zigbee2mqtt/{key}",
  });
  const bulb = mesh.get("plug", "floor lamp");
  expect(await bulb.set({ state: "ON", transition: 1 })).toMatchObject({ state: "ON" });
  expect(await bulb.set({ brightness: 200 })).toMatchObject({ brightness: 200 });
  await eventually(() => mesh.get("twin", "floor lamp").log()).toHaveLength(5);
});

test.each([
  [{ url: "http://me:secret@127.0.0.1" }, /mqtt\.url: expected a URL.*got "…@127.0.0.1"/],
  [{ command: "cmnd/+/{key}" }, "mqtt.command: expected a topic with {key}"],
  [{ reply: "stat/plug-{key}" }, "mqtt.reply: expected a topic with {key}"],
  [{ presence: { topic: "{key}" } }, "presence.online: expected a payload"],
  [{ tls: {} }, "expected mqtts: or wss: with tls"],
  [{ user: "me" }, /expected one of .*username/],
])("the options %o are refused", async (options, message) => {
  const { url } = await startMosquitto(temporaryDirectory());
  await expect(meshOf({ url, ...options })).rejects.toThrow(message);
});
