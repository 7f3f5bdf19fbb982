import { describe, expect, test } from "vitest";
import {
  createRegistry,
  type Registry,
  registryBytes,
} from "../../base/coordination/registry/registry.ts";
import { DEFAULT_BOUNDS, type MailboxBounds } from "../../mailbox/overflow.ts";
import { CapacityCache } from "./capacity-cache.ts";

const ROWS = 4;
const BYTES = 100;

function mailboxes(
  bounds: Partial<MailboxBounds>,
  gauge = { crowdedOut: () => -1, fill: 0, limitBytes: 2 ** 30 },
): { registry: Registry; room: CapacityCache } {
  const registry = createRegistry(new SharedArrayBuffer(registryBytes(ROWS)), ROWS);
  const placement = new Uint8Array(ROWS).fill(1);
  const view = { thread: 0, placement, registry, gauge };
  return { registry, room: new CapacityCache({ ...DEFAULT_BOUNDS, ...bounds }, view) };
}

/** The number of messages that `room` admits when the mailbox is never drained. */
function untilFull(registry: Registry, room: CapacityCache, target: number, cycle: number): number {
  let sent = 0;
  while (room.has(target, BYTES, cycle)) {
    sent++;
    registry.queueDepth[target]++;
    registry.queueBytes[target] += BYTES;
  }
  return sent;
}

describe("the cached capacity of another thread's mailbox", () => {
  test("runs out exactly at either limit for a single sender", () => {
    const byCount = mailboxes({ maxMessages: 1000 });
    expect(untilFull(byCount.registry, byCount.room, 1, 1)).toBe(1000);
    const byBytes = mailboxes({ maxMessages: 1000, maxBytes: 5000 });
    expect(untilFull(byBytes.registry, byBytes.room, 1, 1)).toBe(50);
  });

  test("is trusted for at most 32 messages, and a sixteenth of the free capacity", () => {
    for (const [maxMessages, trusted] of [
      [10_000, 32],
      [320, 20],
      [15, 0],
    ]) {
      const { registry, room } = mailboxes({ maxMessages });
      expect(room.has(1, BYTES, 1)).toBe(true);
      // Other senders fill it meanwhile.
      registry.queueDepth[1] = maxMessages;
      let unseen = 0;
      while (room.has(1, BYTES, 1)) unseen++;
      expect(unseen).toBe(trusted);
    }
  });

  test("is trusted for a sixteenth of the free bytes at most", () => {
    const { registry, room } = mailboxes({ maxBytes: 16 * 5 * BYTES });
    expect(room.has(1, BYTES, 1)).toBe(true);
    registry.queueDepth[1] = 1;
    registry.queueBytes[1] = 16 * 5 * BYTES;
    let unseen = 0;
    while (room.has(1, BYTES, 1)) unseen++;
    expect(unseen).toBe(5);
  });

  test("is refreshed in a new period, and for a different mailbox", () => {
    const { registry, room } = mailboxes({});
    expect(room.has(1, BYTES, 1)).toBe(true);
    registry.queueDepth[1] = DEFAULT_BOUNDS.maxMessages;
    registry.queueDepth[2] = DEFAULT_BOUNDS.maxMessages;
    expect(room.has(2, BYTES, 1)).toBe(false);
    expect(room.has(1, BYTES, 1)).toBe(true);
    expect(room.has(1, BYTES, 2)).toBe(false);
  });

  test("of an empty mailbox is always enough for one message", () => {
    const { room } = mailboxes({ maxBytes: 10 });
    expect(room.has(1, BYTES, 1)).toBe(true);
    expect(room.has(1, BYTES, 1)).toBe(true);
  });
});

test("while the whole backlog is large, only an idle agent has capacity, though no mailbox is full", () => {
  const gauge = { crowdedOut: () => -1, fill: 0.2, limitBytes: 64 * 10 * BYTES };
  const { registry, room } = mailboxes({}, gauge);
  registry.queueDepth[1] = 1;
  registry.currentSinceMs[2] = 5;
  const capacities = (): boolean[] => [1, 2, 3].map((target) => room.has(target, BYTES, 1));
  expect(capacities()).toEqual([true, true, true]);
  gauge.fill = 0.25;
  expect(untilFull(registry, room, 1, 1)).toBeLessThanOrEqual(10);
  expect(capacities()).toEqual([false, false, true]);
  expect(room.hasBehind(1, BYTES, 1, { messages: 1, bytes: BYTES })).toBe(false);
  expect(room.isFull(1, BYTES)).toBe(false);
  gauge.crowdedOut = () => 1;
  expect(capacities()).toEqual([false, false, false]);
  gauge.fill = 0.2;
  expect(capacities()).toEqual([true, true, true]);
});
