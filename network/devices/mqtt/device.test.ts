// MQTT devices in virtual time.
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { seededRandom } from "../../../platform/clock.ts";
import { systemLater } from "../../../platform/scheduler.ts";
import { MqttDevice } from "./device.ts";
import { tasmota } from "./tasmota.ts";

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
