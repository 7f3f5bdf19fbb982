// The journal's size, with segments of 4 KiB. Sizes that are fixed in bytes elsewhere count in segments here.

import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { JOURNAL_RETAINS } from "../../mailbox/layout.ts";
import { foundIn, JournalHarness } from "../../test/support/journal-desk.ts";
import { recoverJournal } from "./journal-recovery.ts";

const SEGMENT_BYTES = 4096;
/** What 100 MB are to segments of 8 MiB. */
const SLACK_BYTES = 11 * SEGMENT_BYTES;

function bytesOf({ files }: JournalHarness): number {
  return [...files.files.values()].reduce((sum, { bytes }) => sum + bytes.length, 0);
}

/** Hands the writer a new state for each of the first `agents`, through a ring that holds only a few. */
function changeStates(harness: JournalHarness, agents: number, value: number, bytes: number): void {
  for (let agent = 0; agent < agents; agent++) {
    harness.state(1, agent, value, bytes);
    harness.publish(1);
    harness.writer.drain();
  }
}

test.each([1, 8, 20, 32, 63, 64])(
  "stays under four times the live data if every batch changes %i of 64 large states",
  (busy) => {
    const stateBytes = 40_000;
    const harness = new JournalHarness(undefined, SEGMENT_BYTES);
    let peakBytes = 0;
    // Before each deletion, when the journal is largest.
    harness.files.fault = () => {
      peakBytes = Math.max(peakBytes, bytesOf(harness));
      return undefined;
    };
    for (let round = 0; round < Math.max(12, 400 / busy); round++) {
      changeStates(harness, round === 0 ? 64 : busy, round & 0xff, stateBytes);
      // One batch only: under load, compaction gets no batch of its own.
      expect(harness.writer.pump()).toBe(true);
      harness.files.steps.length = 0;
    }
    expect(peakBytes).toBeLessThan(4 * 64 * (stateBytes + 16) + SLACK_BYTES);
    expect(Object.keys(foundIn(harness.files).states)).toHaveLength(64);
  },
);

/** One state, and then a backlog of 200 segments. */
function withBacklog(): JournalHarness {
  const harness = new JournalHarness(undefined, SEGMENT_BYTES);
  harness.state(1, 4, 1, 40);
  for (let sequence = 1; sequence <= 200; sequence++) {
    harness.accept(1, sequence, SEGMENT_BYTES);
    harness.publish(1);
    harness.pump();
  }
  return harness;
}

function finishBacklog(harness: JournalHarness): void {
  for (let sequence = 1; sequence <= 200; sequence++) harness.done(1, 257, sequence);
  harness.publish(1);
}

test("does not rewrite a backlog while it grows", () => {
  expect(withBacklog().files.steps.filter((step) => step.do === "remove")).toEqual([]);
});

test("shrinks once a backlog is handled, without further entries, and reads only the segment with a live one", () => {
  const harness = withBacklog();
  const read = vi.spyOn(harness.files, "read");
  finishBacklog(harness);
  let batches = 0;
  do expect(harness.writer.pump()).toBe(true);
  while (++batches < 100 && harness.writer.isDue);
  expect(batches).toBeLessThan(20);
  expect(read).toHaveBeenCalledTimes(1);
  expect(bytesOf(harness)).toBeLessThan(SLACK_BYTES);
  expect(foundIn(harness.files)).toMatchObject({ states: { 4: "1*40" }, messages: [] });
});

test("a deletion is on disk before the next one begins", () => {
  const harness = withBacklog();
  finishBacklog(harness);
  harness.pump();
  const order = harness.files.steps.flatMap((step) =>
    step.do === "remove" || step.do === "sync-folder" ? [step.do] : [],
  );
  expect(order).toContain("remove");
  expect(order.join()).not.toContain("remove,remove");
});

test("a node that is cut off keeps its latest segments, also dead ones", () => {
  const harness = withBacklog();
  harness.control[JOURNAL_RETAINS] = 1;
  finishBacklog(harness);
  harness.pump();
  expect(harness.files.list().length).toBeGreaterThan(32);
});

test("a node keeps its last batches, however large they are", () => {
  const harness = new JournalHarness(undefined, SEGMENT_BYTES, 2, createTopology({ sectors: 1 }));
  for (let round = 0; round < 10; round++) {
    changeStates(harness, 1, round, 10 * SEGMENT_BYTES);
    harness.pump();
  }
  expect(harness.files.list()).toHaveLength(4);
});

test("comes to rest if what it has to rewrite is mostly outcomes and shapes", () => {
  const harness = new JournalHarness(undefined, SEGMENT_BYTES);
  harness.shapes = JSON.stringify([["k".repeat(10 * SEGMENT_BYTES)]]);
  harness.opened(77);
  harness.publish(0);
  for (let agent = 0; agent < 3000; agent++) harness.outcome(1, 77, agent, 1);
  harness.publish(1);
  let batches = 0;
  while (batches < 100 && harness.writer.pump()) batches++;
  expect(batches).toBeLessThan(10);
  expect(foundIn(harness.files).operations[77]).toHaveLength(3000);
});

test("the live bytes of each segment are those of its live entries, after any entries", async () => {
  const step = fc.tuple(fc.nat(9), fc.integer({ min: 1, max: 4 }), fc.nat(3000));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const harness = new JournalHarness(undefined, SEGMENT_BYTES);
      for (const [kind, n, bytes] of steps) {
        [
          () => harness.accept(1, n, bytes),
          () => harness.done(1, 257, n),
          () => harness.dead(1, 257, n),
          () => harness.sent(1, 257, n),
          () => harness.sent(1, -n, 1),
          () => harness.state(1, n, 1, bytes),
          () => harness.ended(1, n),
          () => harness.opened(n),
          () => harness.outcome(1, n, 1, 1),
          () => harness.closed(n),
        ][kind]();
        harness.publish(0);
        harness.publish(1);
        harness.pump();
      }
      const { index } = recoverJournal(harness.files);
      const expected = new Map(index.segments.map(({ number }) => [number, 0]));
      const count = (ordinal: number): void => {
        const { segment, length } = index.placeOf(ordinal);
        expected.set(segment, (expected.get(segment) as number) + length);
      };
      for (const messages of index.live.map(count, count).messages.values()) [...messages.values()];
      expect(new Map(index.segments.map((each) => [each.number, each.liveBytes]))).toEqual(
        expected,
      );
    }),
  );
});
