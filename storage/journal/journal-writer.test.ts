import * as fc from "fast-check";
import { describe, expect, test, vi } from "vitest";
import { HANDED_OVER } from "../../mailbox/journal-entry.ts";
import { JOURNAL_ERRNO, JOURNAL_STATE, JournalState } from "../../mailbox/layout.ts";
import { type Found, foundIn, JournalHarness } from "../../test/support/journal-desk.ts";
import type { MemoryJournal } from "../../test/support/memory-journal.ts";
import { recoverJournal } from "./journal-recovery.ts";
import { JournalCorruptError, segmentName } from "./journal-segments.ts";
import { OrphanedJournal } from "./orphaned-journal.ts";

const FIRST = segmentName(1);

/** Three batches of several entries, and the recovered contents after each. */
function threeBatches(): { files: MemoryJournal; sizes: number[]; found: Found[] } {
  const harness = new JournalHarness(undefined, 1 << 20);
  const sizes: number[] = [];
  const found: Found[] = [];
  for (let round = 1; round <= 3; round++) {
    harness.accept(0, round, round * 5);
    harness.state(1, round, round, 3 * round);
    if (round > 1) harness.done(1, 256, round - 1);
    harness.publish(0);
    harness.publish(1);
    harness.pump();
    sizes.push(harness.files.read(FIRST).length);
    found.push(foundIn(harness.files));
  }
  return { files: harness.files, sizes, found };
}

describe("a truncated journal", () => {
  test("recovers the earlier batches, at whichever byte its last batch is cut", () => {
    const { files, sizes, found } = threeBatches();
    const whole = files.read(FIRST);
    for (let bytes = sizes[1]; bytes < sizes[2]; bytes++) {
      const cut = files.with(FIRST, whole.slice(0, bytes));
      expect(foundIn(cut), `${bytes} bytes`).toEqual(found[1]);
      expect(recoverJournal(cut).read.segments[0].tornBytes).toBe(bytes - sizes[1]);
    }
    expect(foundIn(files)).toEqual(found[2]);
  });

  test("recovers the earlier batches when its last batch has the right length but not its content", () => {
    const { files, sizes, found } = threeBatches();
    for (let bytes = sizes[1]; bytes < sizes[2]; bytes += 8) {
      const torn = files.read(FIRST).fill(0, bytes);
      expect(foundIn(files.with(FIRST, torn))).toEqual(found[1]);
    }
  });

  test("continues in a new segment, which records the valid length of the previous one", () => {
    const { files, sizes, found } = threeBatches();
    const cut = files.with(FIRST, files.read(FIRST).slice(0, sizes[2] - 3));
    const harness = new JournalHarness(cut);
    expect(foundIn(cut)).toEqual(found[1]);
    harness.accept(0, 9);
    harness.publish(0);
    harness.pump();
    expect(cut.list()).toEqual([FIRST, segmentName(2)]);
    expect(foundIn(cut).messages).toEqual([...found[1].messages, "256:9"].sort());
  });

  test("ignores a new segment whose header is cut at any byte", () => {
    const { files, found } = threeBatches();
    const harness = new JournalHarness(files);
    harness.accept(0, 9);
    harness.publish(0);
    harness.pump();
    const second = files.read(segmentName(2));
    for (let bytes = 0; bytes < 64; bytes++) {
      const cut = files.with(segmentName(2), second.slice(0, bytes));
      expect(recoverJournal(cut).read.headerless).toBe(segmentName(2));
      expect(foundIn(cut)).toEqual(found[2]);
    }
  });
});

describe("a message that moves between nodes", () => {
  const standing = (harness: JournalHarness): object => {
    harness.publish(0);
    harness.publish(1);
    harness.pump();
    const orphan = new OrphanedJournal(harness.files);
    return { isOpen: orphan.isOpen(256, 7), finished: orphan.finishedOf(0, 4) };
  };

  test("is not finished by a handover, but can be finished after it returns", () => {
    const harness = new JournalHarness(undefined, 1 << 20);
    harness.accept(0, 7);
    expect(standing(harness)).toEqual({ isOpen: true, finished: [] });
    harness.done(0, 256, 7, HANDED_OVER);
    expect(standing(harness)).toEqual({ isOpen: false, finished: [] });
    harness.accept(0, 7);
    expect(standing(harness)).toEqual({ isOpen: true, finished: [] });
    harness.done(1, 256, 7);
    expect(standing(harness)).toEqual({ isOpen: false, finished: [256, 7] });
    expect(new OrphanedJournal(harness.files).finishedOf(4, 8)).toEqual([]);
  });

  test("is open if it returns in the batch in which it was handed over", () => {
    const harness = new JournalHarness(undefined, 1 << 20);
    harness.accept(0, 7);
    harness.done(0, 256, 7, HANDED_OVER);
    harness.accept(0, 7);
    expect(standing(harness)).toEqual({ isOpen: true, finished: [] });
  });

  test("is finished according to the list that arrives with its sector, not to earlier completions", () => {
    const harness = new JournalHarness(undefined, 1 << 20);
    harness.accept(0, 7);
    harness.done(1, 256, 7);
    harness.brought(0, []);
    harness.brought(0, [256, 8]);
    expect(standing(harness)).toEqual({ isOpen: false, finished: [256, 8] });
  });
});

describe("a corrupted journal", () => {
  test("is rejected with the file and offset when changed anywhere before its last batch", () => {
    const { files, sizes } = threeBatches();
    const whole = files.read(FIRST);
    for (let byte = 0; byte < sizes[1]; byte++) {
      for (const bit of [0, 7]) {
        const changed = whole.slice();
        changed[byte] ^= 1 << bit;
        let error: unknown;
        try {
          foundIn(files.with(FIRST, changed));
        } catch (caught) {
          error = caught;
        }
        expect(error, `byte ${byte}`).toBeInstanceOf(JournalCorruptError);
        expect((error as JournalCorruptError).file).toBe(FIRST);
        expect((error as Error).message).toContain(`${FIRST} is damaged at byte`);
      }
    }
  });

  test("either reports an error or recovers less, but never more", async () => {
    const { files, found } = threeBatches();
    const whole = files.read(FIRST);
    const known = new Set(found.flatMap(({ messages }) => messages));
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.nat(whole.length - 1), fc.nat(255)), { minLength: 1, maxLength: 8 }),
        fc.nat(whole.length),
        (changes, length) => {
          const changed = whole.slice(0, length);
          for (const [byte, value] of changes) if (byte < length) changed[byte] = value;
          try {
            for (const message of foundIn(files.with(FIRST, changed)).messages)
              expect(known.has(message)).toBe(true);
          } catch (error) {
            if (!(error instanceof JournalCorruptError)) throw error;
          }
        },
      ),
      { numRuns: 2000 },
    );
  });

  test("is rejected after a clean stop even if only its last batch changed", () => {
    const harness = new JournalHarness(undefined, 1 << 20);
    harness.accept(0, 1);
    harness.publish(0);
    harness.pump();
    const end = harness.files.read(FIRST).length;
    harness.writer.stop();
    expect(harness.control[JOURNAL_STATE]).toBe(JournalState.STOPPED);
    expect(recoverJournal(harness.files).stopped).toBe(true);
    const changed = harness.files.read(FIRST);
    changed[end - 1] ^= 1;
    expect(() => foundIn(harness.files.with(FIRST, changed))).toThrow(JournalCorruptError);
  });

  test("is rejected when a segment is missing", () => {
    const harness = new JournalHarness(undefined, 256);
    for (let sequence = 1; sequence < 4; sequence++) {
      harness.accept(0, sequence, 200);
      harness.publish(0);
      harness.pump();
    }
    harness.files.files.delete(segmentName(2));
    expect(() => foundIn(harness.files)).toThrow("segment 2 before it is missing");
  });
});

describe("the writer", () => {
  test("releases nothing before it is on disk, and then wakes the waiters", () => {
    const harness = new JournalHarness();
    let synced = 0;
    harness.files.fault = (step) => {
      if (step.do === "sync") {
        synced++;
        expect(harness.isOnDisk(0)).toBe(false);
        expect(harness.woken).toEqual([]);
      }
      return undefined;
    };
    harness.accept(0, 1);
    harness.publish(0);
    harness.pump();
    // The segment's header, and the batch.
    expect(synced).toBe(2);
    expect(harness.isOnDisk(0)).toBe(true);
    expect(harness.woken).toEqual([0]);
  });

  test("writes a message's completion after the message, whichever ring is read first", () => {
    const harness = new JournalHarness();
    harness.done(0, 257, 1);
    harness.accept(1, 1);
    harness.publish(1);
    harness.publish(0);
    harness.pump();
    expect(foundIn(harness.files).messages).toEqual([]);
  });

  test.each([
    ["a full disk", 28, "append"],
    ["a full disk in the middle of a batch", 28, "append half"],
    ["a disk that does not sync", 5, "sync"],
  ] as const)(
    "survives %s: nothing is lost, and everything is written once possible",
    (_, errno, how) => {
      const harness = new JournalHarness(undefined, 1 << 20);
      harness.accept(0, 1);
      harness.publish(0);
      harness.pump();
      const [step, half] = how.split(" ");
      harness.files.fault = (each) =>
        each.do === step ? { errno, half: half !== undefined } : undefined;
      harness.accept(0, 2);
      harness.state(1, 4, 1, 40);
      harness.publish(0);
      harness.publish(1);
      for (let i = 0; i < 3; i++) expect(harness.writer.pump()).toBe(false);
      expect(harness.writer.isFailing).toBe(true);
      expect(harness.control[JOURNAL_STATE]).toBe(JournalState.FAILING);
      expect(harness.control[JOURNAL_ERRNO]).toBe(errno);
      expect(harness.isOnDisk(0)).toBe(false);
      // What recovery would find if the process died now.
      expect(foundIn(harness.files).messages).toContain("256:1");
      harness.files.fault = () => undefined;
      harness.pump();
      expect(harness.writer.isFailing).toBe(false);
      expect(harness.control[JOURNAL_STATE]).toBe(JournalState.RUNNING);
      expect(harness.isOnDisk(0)).toBe(true);
      expect(foundIn(harness.files)).toMatchObject({
        messages: ["256:1", "256:2"],
        states: { 4: "1*40" },
      });
    },
  );

  test("keeps disk use bounded by the live data, however much was written", () => {
    const harness = new JournalHarness(undefined, 16 * 1024);
    harness.accept(0, 1);
    harness.opened(77);
    harness.outcome(1, 77, 3, 1);
    let most = 0;
    for (let round = 0; round < 2000; round++) {
      for (let agent = 0; agent < 20; agent++) harness.state(1, agent, round & 0xff, 100);
      harness.accept(0, 100 + round);
      harness.done(1, 256, 100 + round);
      harness.publish(0);
      harness.publish(1);
      harness.pump();
      let bytes = 0;
      for (const name of harness.files.list()) bytes += harness.files.read(name).length;
      most = Math.max(most, bytes);
    }
    // 2,000 rounds of more than 2 KiB; the live data is 3 KiB.
    expect(most).toBeLessThan(7 * 16 * 1024);
    expect(foundIn(harness.files)).toEqual({
      states: Object.fromEntries(
        [...Array(20).keys()].map((agent) => [agent, `${1999 & 0xff}*100`]),
      ),
      messages: ["256:1"],
      operations: { 77: ["3:1"] },
    });
  });
});

test("a reader agrees with a model for any input, at every moment and across restarts", async () => {
  const step = fc.oneof(
    fc.record({ do: fc.constant("accept" as const), thread: fc.nat(1), length: fc.nat(300) }),
    fc.record({ do: fc.constant("done" as const), thread: fc.nat(1), which: fc.nat(20) }),
    fc.record({
      do: fc.constant("state" as const),
      agent: fc.nat(5),
      first: fc.nat(255),
      length: fc.integer({ min: 1, max: 300 }),
    }),
    fc.record({ do: fc.constant("ended" as const), agent: fc.nat(5) }),
    fc.record({ do: fc.constant("opened" as const), operation: fc.nat(3) }),
    fc.record({ do: fc.constant("outcome" as const), operation: fc.nat(3), agent: fc.nat(5) }),
    fc.record({ do: fc.constant("closed" as const), operation: fc.nat(3) }),
    fc.record({ do: fc.constant("commit" as const) }),
    fc.record({ do: fc.constant("restart" as const) }),
    fc.record({ do: fc.constant("trouble" as const), at: fc.nat(6), half: fc.boolean() }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
      let harness = new JournalHarness(undefined, 1024);
      let sequence = 0;
      const states = new Map<number, string>();
      const messages = new Set<string>();
      const operations = new Map<number, Map<number, number>>();
      const commit = (): void => {
        harness.publish(0);
        harness.publish(1);
        harness.pump();
        if (harness.writer.isFailing) {
          harness.files.fault = () => undefined;
          harness.pump();
        }
        expect(foundIn(harness.files)).toEqual({
          states: Object.fromEntries(states),
          messages: [...messages].sort(),
          operations: Object.fromEntries(
            [...operations].map(([operation, outcomes]) => [
              operation,
              [...outcomes].map(([agent, outcome]) => `${agent}:${outcome}`).sort(),
            ]),
          ),
        });
      };
      for (const each of steps) {
        switch (each.do) {
          case "accept":
            harness.accept(each.thread, ++sequence, each.length);
            messages.add(`${256 + each.thread}:${sequence}`);
            break;
          case "done": {
            const message = [...messages][each.which];
            if (message === undefined) break;
            const [origin, number] = message.split(":").map(Number);
            harness.done(each.thread, origin, number);
            messages.delete(message);
            break;
          }
          case "state":
            harness.state(1, each.agent, each.first, each.length);
            states.set(each.agent, `${each.first}*${each.length}`);
            break;
          case "ended":
            harness.ended(1, each.agent);
            states.delete(each.agent);
            break;
          case "opened":
            harness.opened(each.operation);
            if (!operations.has(each.operation)) operations.set(each.operation, new Map());
            break;
          case "outcome":
            harness.outcome(0, each.operation, each.agent, 1);
            operations.get(each.operation)?.set(each.agent, 1);
            break;
          case "closed":
            harness.closed(each.operation);
            operations.delete(each.operation);
            break;
          case "commit":
            commit();
            break;
          case "restart":
            commit();
            try {
              harness = new JournalHarness(harness.files, 1024);
            } catch (error) {
              // The pending fault has hit the start's sync.
              expect(error).toMatchObject({ code: "MESH_JOURNAL_DISK" });
              harness = new JournalHarness(harness.files, 1024);
            }
            break;
          case "trouble": {
            let left = each.at;
            harness.files.fault = (step) =>
              step.do !== "close" && left-- === 0 ? { errno: 28, half: each.half } : undefined;
          }
        }
      }
      harness.files.fault = () => undefined;
      commit();
    }),
    { numRuns: 300 },
  );
});

test("a dead letter outlives the compaction of its segment and a restart, until it is done", () => {
  let harness = new JournalHarness();
  const churn = () => {
    for (let i = 0; i < 200; i++) {
      harness.state(1, 4, 1, 400);
      harness.publish(1);
      harness.pump();
    }
  };
  harness.accept(1, 1);
  harness.dead(1, 257, 1);
  churn();
  harness = new JournalHarness(harness.files);
  churn();
  expect(harness.files.list()).not.toContain("segment-000000000001.journal");
  const { live } = recoverJournal(harness.files);
  expect(live.messageCount).toBe(0);
  expect(live.letters.get(257)?.get(1)?.mark).toEqual({
    origin: 257,
    sequence: 1,
    code: 4,
    atMs: 7,
  });
  harness.done(0, 257, 1);
  harness.publish(0);
  churn();
  expect(recoverJournal(harness.files).live.letters.size).toBe(0);
});

test.each([
  ["nothing", () => {}],
  ["states", (harness) => harness.state(1, 9, 1, 8)],
  ["messages", (harness) => harness.accept(1, 1)],
  ["letters", (harness) => [harness.accept(1, 1), harness.dead(1, 257, 1)]],
  ["operations", (harness) => harness.opened(77)],
  ["sends", (harness) => harness.sent(1, -77, 1)],
])("a segment is read again only to keep what is live in it: %s", (part, write) => {
  const harness = new JournalHarness();
  const read = vi.spyOn(harness.files, "read");
  write(harness);
  for (let i = 0; i < 200; i++) {
    harness.state(1, 4, 1, 400);
    harness.publish(0);
    harness.publish(1);
    harness.pump();
  }
  expect(harness.files.list()).not.toContain(FIRST);
  if (part === "nothing") expect(read).not.toHaveBeenCalled();
  else expect(recoverJournal(harness.files).live[part].size).toBe(part === "states" ? 2 : 1);
});

test("a segment whose first batch failed still says which mesh wrote it", () => {
  const harness = new JournalHarness();
  let appends = 0;
  harness.files.fault = (step) =>
    step.do === "append" && ++appends === 2 ? { errno: 28 } : undefined;
  harness.state(1, 4, 1, 40);
  harness.publish(1);
  harness.pump();
  expect(harness.writer.isFailing).toBe(true);
  harness.pump();
  expect(recoverJournal(harness.files).mesh).toBeDefined();
});
