import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import { CallOffloader, MAX_CALL_BYTES_IN_MEMORY } from "./call-offloader.ts";
import { FailedCalls } from "./failed-calls.ts";

const MIB = 1024 * 1024;
const codec = PayloadCodec.forwarding();

/** 64 MiB of letters, and a store that the test can break. */
function open(maxBytes = Number.POSITIVE_INFINITY) {
  const world = { nowMs: 0, isPaused: false, isDown: false, errors: 0, stored: new Map() };
  const calls = new FailedCalls(() => expect.unreachable());
  const bytes = codec.encodeBytes(["a:1", "file", new Uint8Array(MIB)]);
  for (let id = 1; id <= 64; id++)
    calls.set({ letter: { id, target: "a:1" }, record: { payload: { bytes } } });
  let count = 0;
  const storage = {
    maxBytes,
    async put(encoded) {
      if (world.isDown) throw new Error("down");
      return encoded.map((each) => world.stored.set(`${++count}`, each) && `${count}`);
    },
    async remove(ids) {
      if (world.isDown) throw new Error("down");
      for (const id of ids) world.stored.delete(id);
    },
  };
  const host = {
    nowMs: () => world.nowMs,
    decode: ({ payload }) => codec.decodeBytes(payload.bytes),
    isPaused: () => world.isPaused,
    onStoreError: () => world.errors++,
  };
  const offloader = new CallOffloader(host, calls, storage, ({ call, id, record }) => {
    calls.set({ ...call, record, storedId: id, offloadedBytes: MIB });
    return true;
  });
  const proceed = () => {
    offloader.proceed();
    return setImmediate();
  };
  return { world, calls, offloader, proceed };
}

test("letters stay in memory during an outage of the store, and move after it", async () => {
  const { world, calls, proceed } = open();
  world.isDown = true;
  await proceed();
  await proceed();
  expect([calls.count, calls.offloadedCount, world.errors]).toEqual([64, 0, 1]);
  Object.assign(world, { isDown: false, nowMs: 60_000 });
  await proceed();
  expect(calls.memoryBytes).toBeLessThanOrEqual(MAX_CALL_BYTES_IN_MEMORY);
  expect(world.stored.size).toBe(calls.offloadedCount);
});

test("a deletion that the store refuses is repeated", async () => {
  const { world, offloader, proceed } = open();
  await proceed();
  world.isDown = true;
  offloader.release(["1"]);
  await offloader.settled();
  Object.assign(world, { isDown: false, nowMs: 60_000 });
  expect(world.stored.has("1")).toBe(true);
  await proceed();
  expect(world.stored.has("1")).toBe(false);
});

test("calls move only until the store's share is used", async () => {
  const { calls, proceed } = open(10 * MIB);
  await proceed();
  expect([calls.count, calls.offloadedCount]).toEqual([64, 10]);
});

test("no letter changes during a mesh snapshot, and the call of one that has gone is deleted", async () => {
  const { world, calls, offloader, proceed } = open();
  offloader.proceed();
  world.isPaused = true;
  await proceed();
  expect([calls.offloadedCount, world.stored.has("1")]).toEqual([0, true]);
  calls.delete(1);
  world.isPaused = false;
  await proceed();
  expect([world.stored.has("1"), world.stored.size]).toEqual([false, calls.offloadedCount]);
});
