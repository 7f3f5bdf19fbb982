import { assert, test } from "vitest";
import { OneWayTimes } from "./one-way.ts";

const AHEAD_MS = 1_000_000;

/** An exchange with these outbound, work and return times in ms, with a system whose clock is ahead. */
function exchange(
  times: OneWayTimes,
  there: number,
  work: number,
  back: number,
  system = 0,
): { readonly rttMs: number; readonly processingMs: number } {
  const sentMs = 5_000;
  const receivedMs = sentMs + there + AHEAD_MS;
  const stamps = { receivedMs, answeredMs: receivedMs + work };
  return times.measure(system, sentMs, sentMs + there + work + back, stamps);
}

test("after one fast exchange the outbound latency is known, however slow the return", () => {
  const times = new OneWayTimes();
  assert.deepEqual(exchange(times, 1, 5, 1), { rttMs: 2, processingMs: 5 });
  assert.deepEqual(exchange(times, 40, 7, 1), { rttMs: 80, processingMs: 7 });
  assert.deepEqual(exchange(times, 1, 7, 40), { rttMs: 2, processingMs: 7 });
});

test("each system has its own clock", () => {
  const times = new OneWayTimes();
  exchange(times, 1, 0, 1, 1);
  // All that is known about the second system is that the round trip took 41.
  assert.deepEqual(exchange(times, 40, 0, 1, 2), { rttMs: 41, processingMs: 0 });
});

test("with missing or impossible timestamps, all the time counts as work", () => {
  const times = new OneWayTimes();
  assert.deepEqual(times.measure(0, 100, 130, undefined), { rttMs: 0, processingMs: 30 });
  const impossible = { receivedMs: 0, answeredMs: 31 };
  assert.deepEqual(times.measure(0, 100, 130, impossible), { rttMs: 0, processingMs: 30 });
});
