// The restart policy and the alerts of services, on a virtual clock.
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Semaphore } from "../../../base/platform/http/semaphore.ts";
import { KindSupervisor } from "./kind-supervisor.ts";
import { SupervisedService } from "./supervised-service.ts";

const STARTUP_S = 60;

beforeEach(() => void vi.useFakeTimers({ now: 1_800_000_000_000 }));
afterEach(() => void vi.useRealTimers());

/** A node with `count` services that are up. `store` outlasts it. */
function fleetOf(count: number, store = new Map(), troubleElsewhere = undefined, members = count) {
  const beganMs = Date.now();
  const world = {
    restarts: [] as [key: string, atS: number][],
    alerts: [] as string[],
    recoveries: [] as number[],
    maintained: new Set<string>(),
    commandMs: 0,
    isDelivering: true,
    isStoreDown: false,
    writes: 0,
  };
  const ports = {
    clock: { nowMs: () => Date.now() },
    wallMs: () => Date.now(),
    log: { info() {}, warn() {}, error() {} },
    warn() {},
    commands: new Semaphore(2),
    memberCount: () => members,
    troubleElsewhere,
    isUnderMaintenance: (name) => world.maintained.has(name),
    recovered: (ms) => world.recoveries.push(ms),
    alerts: {
      raise({ state, text }, onDelivered) {
        world.alerts.push(`${state} ${text}`);
        if (world.isDelivering) onDelivered?.();
      },
      keep() {},
      forget() {},
    },
    async readOutages(name) {
      if (world.isStoreDown) throw new Error("the store is down");
      const replace = async (value) => {
        world.writes++;
        return Boolean(store.set(name, structuredClone(value)));
      };
      return { value: store.get(name), replace };
    },
  };
  const supervisor = new KindSupervisor("service", ports);
  async function run(key) {
    world.restarts.push([key, Math.round((Date.now() - beganMs) / 1000)]);
    if (world.commandMs > 0) await new Promise((done) => setTimeout(done, world.commandMs));
    return { exitCode: 0, output: "" };
  }
  for (let i = 0; i < count; i++) {
    const name = `service:s${i}`;
    const member = { restart: () => run(`s${i}`), startupMs: STARTUP_S * 1000 };
    const health = { state: "up", failure: undefined, failingSinceMs: 0, remedy: "restart" };
    supervisor.services.set(name, new SupervisedService(name, member, health, ports));
  }
  const services = [...supervisor.services.values()];
  const set = (i, state, failure) =>
    Object.assign(services[i].health, { state, failure, failingSinceMs: Date.now() });
  return Object.assign(world, {
    supervisor,
    services,
    suspect: (i) => set(i, "up", "refused"),
    kill: (i) => set(i, "down", "refused"),
    revive: (i) => set(i, "up", undefined),
    async pass(seconds: number) {
      for (let i = 0; i < seconds; i++) {
        await vi.advanceTimersByTimeAsync(1000);
        supervisor.tick();
      }
      await vi.advanceTimersByTimeAsync(0);
    },
  });
}

const times = ({ restarts }) => restarts.map(([, atS]) => atS);
const range = (length: number) => Array.from({ length }, (_, i) => i);

test("a healthy fleet writes nothing", async () => {
  const fleet = fleetOf(3);
  await fleet.pass(100);
  expect(fleet).toMatchObject({ writes: 0, alerts: [], restarts: [] });
});

test("a service that dies is restarted at once, and alerts once each way", async () => {
  const fleet = fleetOf(3);
  await fleet.pass(100);
  fleet.kill(1);
  await fleet.pass(STARTUP_S);
  fleet.revive(1);
  await fleet.pass(300);
  expect(fleet.restarts).toEqual([["s1", 101]]);
  expect(fleet.alerts).toEqual([
    "firing service:s1 is down: refused",
    "resolved service:s1 is up again after 61 s and 1 restart",
  ]);
  expect(fleet.recoveries).toEqual([61_000]);
});

test("a service that may be booting gets its startup time from then, and one that no restart fixes only alerts", async () => {
  const fleet = fleetOf(3);
  await fleet.pass(100);
  Object.assign(fleet.kill(0), { bootingSinceMs: Date.now() });
  Object.assign(fleet.kill(1), { remedy: "heal" });
  await fleet.pass(STARTUP_S + 10);
  expect(fleet.restarts).toEqual([["s0", 100 + STARTUP_S]]);
  expect([fleet.alerts.length, fleet.services[1].isRestartable]).toEqual([2, true]);
});

test("after a reboot, only the services that are still down after their startup time alert", async () => {
  const store = new Map();
  const fleet = fleetOf(8, store);
  for (const i of range(8)) fleet.kill(i);
  await fleet.pass(STARTUP_S - 5);
  for (const i of range(7)) fleet.revive(i);
  await fleet.pass(4);
  expect(fleet.alerts).toEqual([]);
  fleet.isDelivering = false;
  await fleet.pass(1);
  expect(fleet.alerts).toEqual(["firing service:s7 is down: refused"]);

  const next = fleetOf(8, store);
  next.kill(7);
  await next.pass(1);
  expect(next.alerts).toEqual(["firing service:s7 is down: refused"]);
});

test("the waits double from the start, and three restarts are the last, also after a restart of the mesh", async () => {
  const store = new Map();
  const fleet = fleetOf(1, store);
  fleet.kill(0);
  await fleet.pass(420 + STARTUP_S - 1);
  expect([times(fleet), fleet.alerts.length]).toEqual([[60, 180, 420], 1]);
  await fleet.pass(1000);
  expect(fleet.restarts).toHaveLength(3);
  expect(fleet.alerts.slice(1)).toEqual([expect.stringContaining("given up after 3 restarts")]);

  const next = fleetOf(1, store);
  next.kill(0);
  await next.pass(1000);
  expect(next).toMatchObject({ restarts: [], alerts: [], writes: 0 });
  await next.supervisor.restartNow(next.services[0]);
  next.revive(0);
  await next.pass(1);
  expect(next.alerts).toEqual([expect.stringMatching(/^resolved .* 41 min and 4 restarts/)]);
});

test.each([
  [599, 3],
  [600, 5],
])("with %i s of being up between five deaths, it gets %i restarts", async (upS, restarts) => {
  const fleet = fleetOf(1);
  for (let i = 0; i < 5; i++) {
    await fleet.pass(upS);
    fleet.kill(0);
    await fleet.pass(1);
    fleet.revive(0);
    await fleet.pass(1);
  }
  expect(fleet.restarts).toHaveLength(restarts);
});

test("restarts by heal neither wait nor count", async () => {
  const fleet = fleetOf(1);
  fleet.kill(0);
  await fleet.pass(1);
  for (let i = 0; i < 20; i++) await fleet.supervisor.restartNow(fleet.services[0]);
  await fleet.pass(1000);
  expect(times(fleet).slice(19)).toEqual([1, 61, 181, 421]);
  expect(fleet.services[0].log.open.restarts).toHaveLength(13);
});

test("two commands run at a time, and one that waits is dropped if its service recovers", async () => {
  const fleet = fleetOf(20);
  fleet.commandMs = 30_000;
  await fleet.pass(100);
  range(4).forEach(fleet.kill);
  await fleet.pass(10);
  fleet.revive(2);
  await fleet.pass(60);
  expect(fleet.restarts).toEqual([
    ["s0", 101],
    ["s1", 101],
    ["s3", 131],
  ]);
});

test("while most members are down none is restarted, not even the first, and the last get time to boot", async () => {
  const fleet = fleetOf(20);
  await fleet.pass(100);
  range(20).forEach(fleet.suspect);
  for (const i of range(20)) {
    fleet.kill(i);
    await fleet.pass(1);
  }
  await fleet.pass(1000);
  range(19).forEach(fleet.revive);
  await fleet.pass(STARTUP_S - 1);
  expect(fleet.restarts).toEqual([]);
  expect(fleet.alerts.filter((text) => text.includes("service:*"))).toEqual([
    expect.stringMatching(/^firing .* probably shared/),
    expect.stringMatching(/^resolved/),
  ]);
  await fleet.pass(2);
  expect(fleet.restarts.map(([key]) => key)).toEqual(["s19"]);
});

test.each([
  [4, 4, 4],
  [5, 10, 5],
  [5, 9, 0],
])("of %i dead members among %i, %i are restarted", async (dead, count, restarts) => {
  const fleet = fleetOf(count);
  range(dead).forEach(fleet.kill);
  await fleet.pass(STARTUP_S + 1);
  expect(fleet.restarts).toHaveLength(restarts);
});

test("the members that other nodes probe count toward a shared cause", async () => {
  const fleet = fleetOf(3, new Map(), async () => ({ down: 3, failing: 3 }), 8);
  await fleet.pass(100);
  range(3).forEach(fleet.kill);
  await fleet.pass(200);
  expect(fleet.restarts).toEqual([]);
});

test("maintenance gets no restart and no alert, and its outage is marked", async () => {
  const fleet = fleetOf(1);
  fleet.maintained.add("service:s0");
  fleet.kill(0);
  await fleet.pass(1000);
  expect(await fleet.supervisor.restartNow(fleet.services[0])).toBeUndefined();
  expect(fleet).toMatchObject({ restarts: [], alerts: [] });
  expect(fleet.services[0].log.open.isMaintenance).toBe(true);
  fleet.maintained.clear();
  await fleet.pass(STARTUP_S);
  expect([times(fleet), fleet.alerts.length]).toEqual([[1060], 1]);
});

test("after five outages in an hour, the alert lasts until ten minutes of being up", async () => {
  const fleet = fleetOf(1);
  fleet.services[0].member = { restart: undefined, startupMs: 0 };
  for (let i = 0; i < 12; i++) {
    fleet.kill(0);
    await fleet.pass(5);
    fleet.revive(0);
    await fleet.pass(i < 5 ? 30 : 590);
  }
  expect(fleet.alerts).toHaveLength(9);
  await fleet.pass(11);
  expect(fleet.alerts.slice(9)).toEqual(["resolved service:s0 has been up for 10 min"]);
});

test("an alert that was not delivered is raised again by the next process", async () => {
  const store = new Map();
  const first = Object.assign(fleetOf(1, store), { isDelivering: false });
  await first.pass(1);
  first.kill(0);
  await first.pass(5);
  const next = fleetOf(1, store);
  next.kill(0);
  await next.pass(5);
  expect(next.alerts).toEqual(first.alerts);
  expect(store.get("service:s0").outages).toHaveLength(1);
});

test("a store that is down delays no alert or restart, and gets the outage later", async () => {
  const store = new Map();
  const fleet = fleetOf(1, store);
  await fleet.pass(100);
  fleet.isStoreDown = true;
  fleet.kill(0);
  await fleet.pass(5);
  fleet.revive(0);
  await fleet.pass(5);
  expect([fleet.alerts.length, times(fleet), store.size]).toEqual([2, [101], 0]);
  fleet.isStoreDown = false;
  await fleet.pass(1);
  expect(store.get("service:s0").outages).toMatchObject([{ restarts: [{ exitCode: 0 }] }]);
});

test("a member keeps 1,000 outages, and none for more than 30 days", async () => {
  const stored = (ageMs) => ({
    startMs: Date.now() - ageMs,
    endMs: Date.now() - ageMs + 1,
    reason: "",
    restarts: [],
  });
  const store = new Map([
    ["service:s0", { outages: range(1000).map((i) => stored(10_000_000 - i * 10)) }],
    ["service:s1", { outages: [stored(31 * 86_400_000)] }],
  ]);
  const fleet = fleetOf(2, store);
  fleet.kill(0);
  await fleet.pass(2);
  expect(store.get("service:s0").outages).toHaveLength(1000);
  expect(store.get("service:s0").outages.at(-1).reason).toBe("refused");
  expect(store.get("service:s1")).toBeUndefined();
});
