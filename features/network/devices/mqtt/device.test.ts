// MQTT devices in virtual time.
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { seededRandom } from "../../../../base/platform/clock.ts";
import { systemLater } from "../../../../base/platform/scheduler.ts";
import { MqttDevice } from "./device.ts";
import { tasmota } from "./tasmota.ts";
import { zigbee2mqtt } from "./zigbee2mqtt.ts";

beforeEach(() => vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"], now: 0 }));
afterEach(() => vi.useRealTimers());

function plugOn(delayMs) {
  const [switchedMs, actedMs, results] = [[], [], []];
  const device = new MqttDevice("a", {
    options: {},
    firmware: tasmota({}),
    clock: { nowMs: () => Date.now() },
    later: systemLater,
    publish: (_, POWER) =>
      systemLater(delayMs(), () => {
        switchedMs.push(Date.now());
        systemLater(delayMs(), () => device.onReply({ value: { POWER } }, false));
      }),
  });
  const acted = (_id, atMs, value) => actedMs.push(atMs) && results.push(value);
  device.link = { ready() {}, heartbeat() {}, cancelled() {}, acted };
  const call = (id, atMs) => device.deliver({ id, action: "POWER", args: ["ON"], act: true, atMs });
  return { device, switchedMs, actedMs, results, call };
}

test("after ten calls, plugs on links of 2 to 150 ms switch within 25 ms of each other", () => {
  const random = seededRandom(Number(process.env.SEED ?? 1));
  const plugs = [2, 10, 40, 90, 150].map((ms) => plugOn(() => ms + 10 * random.next()));
  const spreadsMs = Array.from({ length: 30 }, (_, i) => {
    for (const { call } of plugs) call(`${i}`, Date.now() + 1000);
    vi.advanceTimersByTime(2000);
    const times = plugs.map(({ switchedMs }) => switchedMs[i]);
    return Math.max(...times) - Math.min(...times);
  });
  expect(spreadsMs[0]).toBeGreaterThan(130);
  expect(Math.max(...spreadsMs.slice(10))).toBeLessThan(25);
});

test("a command is published once, not if it is cancelled, and no retained message answers it", () => {
  const { device, call, switchedMs, results } = plugOn(() => 5);
  for (const id of ["a", "a", "b"]) call(id, 100);
  device.cancel("b");
  vi.advanceTimersByTime(101);
  call("a", 100);
  device.onReply({ value: { POWER: "ON", isOld: true } }, true);
  vi.advanceTimersByTime(100);
  call("a", 100);
  vi.advanceTimersByTime(100);
  expect([switchedMs, results]).toEqual([[105], [{ POWER: "ON" }, { POWER: "ON" }]]);
});

test("a slow reply teaches no delay, and leaves the time of the act unknown", () => {
  const delaysMs = [5, 6000, 5, 5];
  const { call, switchedMs, actedMs } = plugOn(() => delaysMs.shift());
  call("slow", 100);
  vi.advanceTimersByTime(7000);
  call("timed", 20_000);
  vi.advanceTimersByTime(20_000);
  expect(switchedMs).toEqual([105, 20_005]);
  expect(actedMs).toEqual([Number.NaN, 20_005]);
});

/** Sends `set` to a Zigbee device whose last message was `known`. `onGet` is the bridge's message after a `get`. */
function setOnZigbee(argument, known, onGet = undefined) {
  const events = [];
  const firmware = zigbee2mqtt({
    describe() {},
    presence() {},
    report() {},
    reply: (_, reply) => device.onReply(reply, false),
    reject: (_, field, reason) => device.onRejected(field, reason),
  });
  const receive = (path, value) =>
    firmware.onMessage(`zigbee2mqtt/${path}`, Buffer.from(JSON.stringify(value)), false);
  const device = new MqttDevice("a", {
    options: {},
    firmware,
    clock: { nowMs: () => Date.now() },
    later: systemLater,
    publish(topic, payload) {
      if (!topic.endsWith("/get")) return;
      events.push(`get ${payload}`);
      if (onGet !== undefined) systemLater(10, () => receive(...onGet));
    },
  });
  device.link = {
    heartbeat() {},
    ready: (_, value) => events.push(value),
    failed: (_, { code }) => events.push(code),
  };
  const features = [
    { type: "enum", property: "state", access: 3 },
    { type: "numeric", property: "position", access: 7 },
    { type: "numeric", property: "tilt", access: 2 },
  ];
  const definition = { exposes: [{ type: "cover", features }] };
  receive("bridge/devices", [{ friendly_name: "a", ieee_address: "0x1", definition }]);
  if (known !== undefined) receive("a", known);
  device.deliver({ id: "1", action: "set", args: [argument] });
  vi.advanceTimersByTime(20_000);
  return events;
}

const [CLOSED, OPEN] = [
  { state: "CLOSE", position: 0 },
  { state: "OPEN", position: 100 },
];
const GET = 'get {"position":""}';

test("closing a closed blind succeeds, also if the bridge has to be asked for its state", () => {
  expect(setOnZigbee("CLOSE", CLOSED)).toEqual([CLOSED]);
  expect(setOnZigbee("CLOSE", undefined, ["a", CLOSED])).toEqual([GET, CLOSED]);
});

test("silence is no success for a blind that stays open, or for a relay", () => {
  expect(setOnZigbee("CLOSE", OPEN, ["a", OPEN])).toEqual([GET, "MESH_TIMEOUT"]);
  expect(setOnZigbee("ON", { state: "ON" }).at(-1)).toBe("MESH_TIMEOUT");
});

test("a failed follow-up does not reject the command", () => {
  const failure = { level: "error", message: "Publish 'get' 'position' to 'a' failed: 'busy'" };
  const events = setOnZigbee({ position: 5 }, OPEN, ["bridge/logging", failure]);
  expect(events).toEqual([GET, "MESH_TIMEOUT"]);
});

test("a field that the state never has is not awaited", () => {
  expect(setOnZigbee({ tilt: 5 }, OPEN)).toEqual([undefined]);
});
