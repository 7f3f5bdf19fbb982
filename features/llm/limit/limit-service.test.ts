import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { systemLater } from "../../../base/platform/scheduler.ts";
import { attendLimits } from "./limit-service.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const [SMALL, LARGE] = ["small", "large"].map((model) => ({ endpoint: "https://models", model }));
const HOUR_MS = 3_600_000;

/** Nodes that hear each other at once. */
function network() {
  const listeners: Map<string, (message: unknown) => void>[] = [];
  const told: [name: string, message: unknown][] = [];
  function join() {
    const own = new Map();
    listeners.push(own);
    const warn = vi.fn();
    const tellOthers = (name, message) => {
      told.push([name, message]);
      for (const other of listeners) if (other !== own) other.get(name)?.(message);
    };
    const service = attendLimits({
      name: "0",
      nodes: { tellOthers, onTold: (name, listener) => void own.set(name, listener) },
      maxLimit: 100,
      clock: { nowMs: () => Date.now() },
      later: systemLater,
      log: { debug() {}, info() {}, warn, error() {} },
    });
    const started: string[] = [];
    const take = (id, target, rank = 2) =>
      service.call({ slot: "take", id, target, thread: 1, rank }).then(() => started.push(id));
    const end = (id, target, outcome) => service.call({ slot: "release", id, target, outcome });
    const firstToken = (id, target) => service.call({ slot: "first-token", id, target, timeMs: 1 });
    const meetQuota = async (target, pauseMs) => {
      await take("refused", target);
      await end("refused", target, { type: "quota", pauseMs, why: "429 per day" });
      started.length = 0;
    };
    return { service, warn, started, take, end, firstToken, meetQuota, hear: own };
  }
  return { join, told };
}

test("a long pause stops one model, is logged once and shown, and ends when a probe is answered", async () => {
  const { join } = network();
  const [node, other] = [join(), join()];
  await node.meetQuota(LARGE, HOUR_MS);
  void node.take("again", LARGE, 3);
  for (const id of ["a", "b"]) void node.take(id, LARGE);
  void node.take("small", SMALL);
  await vi.advanceTimersByTimeAsync(59_000);
  expect(node.started).toEqual(["small"]);
  expect(node.service.longPauses()).toEqual([
    { ...LARGE, leftMs: HOUR_MS - 59_000, why: "429 per day", waiting: 3 },
  ]);
  expect(other.service.longPauses()).toMatchObject([{ ...LARGE, waiting: 0 }]);

  await vi.advanceTimersByTimeAsync(2000);
  await node.end("a", LARGE, { type: "quota", pauseMs: HOUR_MS, why: "429 per day" });
  await vi.advanceTimersByTimeAsync(60_000);
  expect([node.started, node.warn.mock.calls.length]).toEqual([["small", "a", "b"], 1]);
  await node.firstToken("b", LARGE);
  await vi.advanceTimersByTimeAsync(2000);
  expect(node.started.at(-1)).toBe("again");
  expect([node.service.longPauses(), other.service.longPauses()]).toEqual([[], []]);
});

test("a node that joins during a pause observes it too, and nothing is sent once it has ended", async () => {
  const { join, told } = network();
  await join().meetQuota(LARGE, 5000);
  const late = join();
  await vi.advanceTimersByTimeAsync(1000);
  void late.take("a", LARGE);
  await vi.advanceTimersByTimeAsync(3999);
  expect([late.started, late.service.longPauses()]).toEqual([[], []]);
  await vi.advanceTimersByTimeAsync(9000);
  expect([late.started, told.length, vi.getTimerCount()]).toEqual([["a"], 5, 0]);
});

/** Like llama.cpp, it works in batches of four, and fails a whole batch that `fits` denies. */
async function batches(calls: number, fits: (size: number, batch: number) => boolean) {
  const node = network().join();
  let [sent, answered, failed, batch] = [0, 0, 0, 0];
  while (sent < calls) void node.take(`${sent++}`, SMALL);
  let mostInFlight = 0;
  for (; answered < calls; batch++) {
    await vi.advanceTimersByTimeAsync(500);
    mostInFlight = fits(4, batch) ? Math.max(mostInFlight, node.started.length) : 0;
    const ids = node.started.splice(0, 4);
    for (const id of ids) {
      if (fits(ids.length, batch)) {
        answered++;
        await node.firstToken(id, SMALL);
        await node.end(id, SMALL, { type: "answered" });
      } else {
        failed++;
        await node.end(id, SMALL, { type: "server-error" });
        void node.take(`${sent++}`, SMALL);
      }
    }
  }
  return { batches: batch, failed, mostInFlight };
}

test("repeated server errors under load lower the limit to what the server can take", async () => {
  const outcome = await batches(1000, (size) => size <= 2);
  expect(500 / outcome.batches).toBeGreaterThan(0.85);
  expect(outcome.failed).toBeLessThan(200);
});

test("server errors that a lower limit does not end leave the limit as it was", async () => {
  const outcome = await batches(100, (_, batch) => batch >= 40);
  expect(outcome.batches).toBeLessThanOrEqual(40 + 25 + 1);
  expect(outcome.mostInFlight).toBeGreaterThanOrEqual(32);
});
