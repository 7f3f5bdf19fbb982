import { expect, test, vi } from "vitest";
import { foundIn, JournalHarness } from "../../test/support/journal-desk.ts";
import { MemoryJournal } from "../../test/support/memory-journal.ts";
import { messagesOf } from "./journal-cut.ts";
import { recoverForStart, recoverJournal } from "./journal-recovery.ts";
import { segmentName } from "./journal-segments.ts";
import { continueJournal } from "./journal-start.ts";

function writeState(harness: JournalHarness, value: number): void {
  harness.state(1, 4, value, 8);
  harness.publish(1);
  harness.pump();
}

/** A journal whose process was killed between the write of its second state and the sync. */
function killedBeforeSync(): MemoryJournal {
  const harness = new JournalHarness();
  writeState(harness, 1);
  const file = harness.files.files.get(segmentName(1)) as { synced: Uint8Array };
  const { synced } = file;
  writeState(harness, 2);
  file.synced = synced;
  return harness.files;
}

test("what a start has recovered outlasts a power cut, although the run has written nothing", () => {
  const files = killedBeforeSync();
  continueJournal(files, recoverForStart(files));
  for (const file of files.files.values()) file.bytes = file.synced;
  expect(foundIn(files).states).toEqual({ 4: "2*8" });
});

test("a start that cannot sync the journal is refused", () => {
  const files = killedBeforeSync();
  files.fault = () => ({ errno: 5 });
  expect(() => continueJournal(files, recoverForStart(files))).toThrow(
    /cannot start: the disk reports an error/,
  );
});

/** Two senders' messages, each in three runs of which one is backwards. */
function scatteredBacklog(): MemoryJournal {
  const harness = new JournalHarness(new MemoryJournal(), 64 * 1024);
  for (let run = 0; run < 3; run++)
    for (let i = 0; i < 500; i++) {
      for (const thread of [0, 1]) {
        harness.accept(thread, 1 + run + 3 * (run === 1 ? 499 - i : i), i % 50);
        harness.publish(thread);
      }
      if (i % 100 === 99) harness.pump();
    }
  return harness.files;
}

test("a start reads a backlog only when it is delivered, in each sender's order, and in blocks", () => {
  const files = scatteredBacklog();
  const part = vi.spyOn(files, "part");
  const { live } = recoverForStart(files);
  // Only the segments' headers.
  expect(part.mock.calls.filter(([, , length]) => length > 100)).toEqual([]);
  expect(live.messageCount).toBe(3000);
  const streamed = Array.from(messagesOf(live), (message) => ({
    ...message,
    payload: { bytes: (message.payload as { bytes: Uint8Array }).bytes.slice() },
  }));
  expect(streamed.map(({ origin, sequence }) => [origin, sequence])).toEqual(
    [256, 257].flatMap((origin) => Array.from({ length: 1500 }, (_, i) => [origin, i + 1])),
  );
  expect(streamed).toEqual([...messagesOf(recoverJournal(files).live)]);
  expect(part.mock.calls.length).toBeLessThan(3000 / 10);
});

test("a message whose segment has gone is an error", () => {
  const files = scatteredBacklog();
  const { live } = recoverForStart(files);
  files.files.delete(segmentName(1));
  expect(() => [...messagesOf(live)]).toThrow("deleted or shortened");
});
