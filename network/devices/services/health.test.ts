import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { systemLater } from "../../../platform/scheduler.ts";
import { untilAborted } from "../../../platform/until-aborted.ts";
import { ServiceHealth } from "./health.ts";
import { readMembers } from "./options.ts";

const HEARTBEAT_MS = 5000;
const HANGS = 3_600_000;
const [member] = readMembers("service", { http: { members: { auth: "http://127.0.0.1:1" } } });

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Probes a service that answers as `server` says, and returns just after a regular probe has been answered. */
async function probed(
  server = { status: 200, delayMs: 10, probes: 0 },
  batches = { join: async () => {} },
) {
  const pool = {
    async status({ onSend }, signal: AbortSignal) {
      onSend();
      server.probes++;
      await untilAborted(new Promise((resolve) => setTimeout(resolve, server.delayMs)), [signal]);
      return server.status;
    },
  };
  const clock = { nowMs: () => Date.now() };
  const ports = {
    pool,
    batches,
    clock,
    later: systemLater,
    heartbeatMs: HEARTBEAT_MS,
    spreadMs: 3,
  };
  const health = new ServiceHealth(member, ports, 0.5, () => {});
  health.start();
  while (server.probes < 6) await vi.advanceTimersToNextTimerAsync();
  await vi.advanceTimersByTimeAsync(server.delayMs);
  return { health, server };
}

const heartbeats = (count: number) => vi.advanceTimersByTimeAsync(count * HEARTBEAT_MS);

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
