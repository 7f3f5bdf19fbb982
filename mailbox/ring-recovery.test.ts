import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  CELLS,
  copyOf,
  drained,
  Ids,
  memoryAt,
  offer,
  position,
  ringOf,
} from "../test/support/ring-frames.ts";
import { RING_CELLS, RING_HEAD, RING_NEXT_TAIL } from "./layout.ts";
import { FULL, type Ring } from "./ring.ts";

describe("a successor of a dead producer", () => {
  test("publishes only what was prepared for a committed cycle", () => {
    for (const committed of [4, 5, 6]) {
      const memory = memoryAt(0);
      const dead = ringOf(memory);
      offer(dead, 64, 1);
      dead.prepare(5);
      offer(dead, 64, 2);
      const successor = ringOf(memory);
      successor.recoverProducer(committed);
      expect(successor.dirty).toBe(false);
      expect(drained(ringOf(memory))).toEqual(committed === 5 ? [1] : []);
    }
  });

  test("never publishes the cycle being prepared, between whichever two stores the producer died", () => {
    const memory = memoryAt(0);
    const dead = ringOf(memory);
    offer(dead, 64, 1);
    dead.prepare(5);
    dead.publish();
    offer(dead, 64, 2);
    const states = storesOf(memory, dead, () => dead.prepare(6));
    expect(states.length).toBeGreaterThan(1);
    for (const state of states) {
      ringOf(state).recoverProducer(5);
      expect(drained(ringOf(state))).toEqual([1]);
    }
    ringOf(memory).recoverProducer(6);
    expect(drained(ringOf(memory))).toEqual([1, 2]);
  });

  test("does not mistake an old preparation for its own when the cycle number is reused", () => {
    const memory = memoryAt(0);
    const dead = ringOf(memory);
    offer(dead, 64, 1);
    dead.prepare(6);
    // Not committed. The successor commits its own cycle 6, with nothing for this ring.
    ringOf(memory).recoverProducer(5);
    const next = ringOf(memory);
    next.recoverProducer(6);
    expect(drained(ringOf(memory))).toEqual([]);
  });

  test("never moves the tail back to an earlier prepared position", () => {
    const memory = memoryAt(0);
    const dead = ringOf(memory);
    offer(dead, 64, 1);
    dead.prepare(5);
    dead.publish();
    offer(dead, 64, 2);
    dead.publish();
    ringOf(memory).recoverProducer(5);
    expect(drained(ringOf(memory))).toEqual([1, 2]);
  });

  test("finds nothing to do in a ring that was never used", () => {
    const memory = memoryAt(0);
    new Int32Array(memory)[RING_NEXT_TAIL] = 3;
    ringOf(memory).recoverProducer(0);
    expect(ringOf(memory).empty).toBe(true);
  });
});

/** Copies of `memory` after each store that `act` makes through the ring's views. */
function storesOf(memory: SharedArrayBuffer, ring: Ring, act: () => void): SharedArrayBuffer[] {
  const states = [copyOf(memory)];
  const recording = <View extends Int32Array | Float64Array>(view: View): View =>
    new Proxy(view, {
      get: (target, key) => Reflect.get(target, key, target),
      set: (target, key, value) => {
        const done = Reflect.set(target, key, value, target);
        states.push(copyOf(memory));
        return done;
      },
    });
  const views = ring as { words: Int32Array; doubles: Float64Array };
  const { words, doubles } = ring;
  views.words = recording(words);
  views.doubles = recording(doubles);
  try {
    act();
  } finally {
    views.words = words;
    views.doubles = doubles;
  }
  // The last copy is the completed state, not a death midway.
  states.pop();
  return states;
}

describe("a successor of a dead consumer", () => {
  test("gets the unaccepted frame and all later ones, but no earlier one, wherever the consumer died", async () => {
    await fc.assert(
      fc.property(position, fc.integer({ min: 1, max: 12 }), fc.nat(), (start, count, pick) => {
        const memory = memoryAt(start);
        const producer = ringOf(memory);
        for (let id = 0; id < count; id++) offer(producer, 64 + ((id * 97) % 250), id);
        producer.publish();
        const death = pick % count;
        let atDeath: SharedArrayBuffer | undefined;
        const consumer = ringOf(memory);
        const ids = new Ids();
        consumer.drain(
          {
            onFrame: (ring, word, end) => {
              if (ids.ids.length === death) atDeath = copyOf(memory);
              return ids.onFrame(ring, word, end);
            },
            onCorrupt: () => {},
          },
          1000,
        );
        const successor = ringOf(atDeath as SharedArrayBuffer);
        successor.recoverConsumer(successor.accepted);
        const expected = Array.from({ length: count - death }, (_, i) => death + i);
        expect(drained(successor)).toEqual(expected);
      }),
    );
  });

  test("skips a frame that custody holds even though the ring had not recorded it", () => {
    const memory = memoryAt(-2);
    const producer = ringOf(memory);
    for (let id = 0; id < 4; id++) offer(producer, 64, id);
    producer.publish();
    const successor = ringOf(memory);
    successor.recoverConsumer(0);
    expect(drained(successor)).toEqual([2, 3]);
    expect(Atomics.load(successor.words, RING_HEAD)).toBe(2);
  });

  test("returns the space of the dead consumer's frames to the producer", () => {
    const memory = memoryAt(0);
    const producer = ringOf(memory);
    for (let id = 0; id < CELLS; id++) offer(producer, 64, id);
    producer.publish();
    expect(producer.tryClaim(64)).toBe(FULL);
    ringOf(memory).recoverConsumer(3);
    expect(producer.tryClaim(192)).toBe(RING_CELLS);
  });
});
