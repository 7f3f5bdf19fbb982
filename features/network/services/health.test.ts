import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { systemLater } from "../../../base/platform/scheduler.ts";
import { ServiceHealth } from "./health.ts";
import { readMembers } from "./options.ts";
import { Workload } from "./workload.ts";

const HEARTBEAT_MS = 5000;
const SLOT_MS = 125;
const HANGS = 3_600_000;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Probes a service that answers as `server` says, and returns just after a regular probe has been answered. */
async function probed(
  server = { status: 200, delayMs: 10, probes: 0 },
  batches = { join: async () => {} },
  settings = {},
) {
  const prepareProbe = () => (done) => {
    const { status, delayMs, code, isClosedAtOnce } = server;
    const answer = { status, location: undefined, roundTripMs: delayMs, isClosedAtOnce };
    server.probes++;
    return systemLater(delayMs, () =>
      done(code ? Object.assign(new Error(code), { code }) : answer),
    );
  };
  const clock = { nowMs: () => Date.now() };
  const ports = {
    prepareProbe,
    batches,
    clock,
    later: systemLater,
    heartbeatMs: HEARTBEAT_MS,
    spreadMs: 3,
    slotMs: SLOT_MS,
  };
  const http = { ...settings, members: { auth: "http://127.0.0.1:1" } };
  const workload = new Workload();
  const health = new ServiceHealth(
    readMembers("service", { http })[0],
    workload,
    ports,
    0.5,
    () => {},
  );
  health.start();
  while (server.probes < 6) await vi.advanceTimersToNextTimerAsync();
  await vi.advanceTimersByTimeAsync(server.delayMs);
  return { health, server, workload };
}

const heartbeats = (count: number) => vi.advanceTimersByTimeAsync(count * HEARTBEAT_MS);

test.each([
  [{ status: 502 }, "restart", true],
  [{ delayMs: HANGS }, "restart", true],
  [{ code: "ECONNRESET" }, "restart", true],
  [{ code: "ECONNREFUSED" }, "restart", false],
  [{ code: "DEPTH_ZERO_SELF_SIGNED_CERT" }, "heal", true],
  [{ code: "CERT_HAS_EXPIRED" }, "heal", true],
  [{ code: "HPE_INVALID_CONSTANT" }, "heal", true],
])("after %j, the remedy is %s, and that it may be booting is %s", async (how, remedy, mayBoot) => {
  const { health, server } = await probed();
  Object.assign(server, how);
  await heartbeats(4);
  expect(health).toMatchObject({
    remedy,
    bootingSinceMs: mayBoot ? health.failingSinceMs : undefined,
  });
});

test("a port that has always closed at once stays up, until it has kept three connections open", async () => {
  const { health, server } = await probed({ delayMs: 10, probes: 0, isClosedAtOnce: true });
  for (const [openProbes, state] of [
    [2, "up"],
    [3, "down"],
  ]) {
    expect(health).toMatchObject({ state: "up", closesAtOnce: true });
    server.isClosedAtOnce = false;
    await heartbeats(openProbes);
    server.isClosedAtOnce = true;
    await heartbeats(3);
    expect(health.state).toBe(state);
  }
});

test.each([
  [{ status: 502 }, "GET / answered 502"],
  [{ delayMs: HANGS }, "GET / failed: no answer within 4000 ms"],
])("with %j from just after a probe, it is down within three heartbeats", async (how, failure) => {
  const { health, server } = await probed();
  Object.assign(server, how);
  await heartbeats(1.9);
  expect(health.state).toBe("up");
  await heartbeats(1.1);
  expect(health).toMatchObject({ state: "down", failure });
  await heartbeats(0.1);
  Object.assign(server, { status: 200, delayMs: 10 });
  await heartbeats(1);
  expect(health).toMatchObject({ state: "up", failure: undefined });
});

test.each([1, 60, 124])(
  "regular probes keep to their slot after a start at %i ms",
  async (startMs) => {
    vi.setSystemTime(startMs);
    const { server } = await probed();
    expect((Date.now() - server.delayMs) % SLOT_MS).toBe(0);
    await heartbeats(100);
    expect(server.probes).toBe(106);
  },
);

test("a 4xx is an answer, and failures count only if they are consecutive", async () => {
  const { health, server } = await probed();
  for (const status of [500, 404, 500, 401, 302, 500]) {
    server.status = status;
    await heartbeats(1);
    expect(health.state).toBe("up");
  }
});

test("the latency ignores three outliers, and follows a change", async () => {
  const { health, server } = await probed();
  server.delayMs = 300;
  await heartbeats(3.1);
  expect(health.latencyMs).toBe(5);
  await heartbeats(1);
  expect(health.latencyMs).toBe(150);
  health.noteRoundTrip(20);
  expect(health.latencyMs).toBe(10);
});

test("a probe waits for a busy thread, and that wait does not count against its service", async () => {
  const batches = { join: async () => {} };
  const { health, server } = await probed(undefined, batches);
  batches.join = () => new Promise((resolve) => setTimeout(resolve, 3.5 * HEARTBEAT_MS));
  await heartbeats(10);
  expect([health.state, health.failure, server.probes]).toEqual(["up", undefined, 8]);
});

test("with expect, only its statuses are good", async () => {
  const { health, server } = await probed(undefined, undefined, { expect: [200, 503] });
  server.status = 503;
  await heartbeats(3);
  expect(health).toMatchObject({ state: "up", doubtfulStatus: undefined });
  server.status = 401;
  await heartbeats(2);
  expect(health).toMatchObject({ state: "down", failure: "GET / answered 401" });
});

test("a probe may take longer than a heartbeat if its timeout says so", async () => {
  const { health, server } = await probed(undefined, undefined, { probeTimeoutMs: 12_000 });
  server.delayMs = 11_000;
  await heartbeats(10);
  expect([health.state, health.failure]).toEqual(["up", undefined]);
});

test("silence during a request is no evidence, but a bad status is", async () => {
  const { health, server, workload } = await probed();
  workload.noteSent();
  server.delayMs = HANGS;
  await heartbeats(10);
  expect([health.state, health.failure]).toEqual(["up", undefined]);
  Object.assign(server, { status: 502, delayMs: 10 });
  await heartbeats(2);
  expect(health.state).toBe("down");
});

test("after a request has timed out, the next one hides no silence", async () => {
  const { health, server, workload } = await probed();
  server.delayMs = HANGS;
  workload.noteSent();
  workload.noteEnded(false);
  workload.noteSent();
  await heartbeats(3);
  expect(health.state).toBe("down");
});
