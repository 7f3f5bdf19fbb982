import { describe, expect, test } from "vitest";
import { coordinatorOf, createTopology } from "../../base/coordination/topology/topology.ts";
import { HANDED_OVER } from "../../mailbox/journal-entry.ts";
import { JournalHarness } from "../../test/support/journal-desk.ts";
import type { MemoryJournal } from "../../test/support/memory-journal.ts";
import { ACCEPTED_KEPT } from "./accepted-messages.ts";
import { FINISHED_KEPT, FinishedMessages } from "./finished-messages.ts";
import { segmentNumbers } from "./journal-segments.ts";

const topology = createTopology({ sectors: 2, clustersPerSector: 1, agentsPerCluster: 4 });
/** The origin of the harness's main thread. */
const MAIN = 256;

function node(files?: MemoryJournal): JournalHarness {
  return new JournalHarness(files, 4096, 2, topology);
}

function commit(harness: JournalHarness): void {
  harness.publish(0);
  harness.publish(1);
  harness.pump();
}

function finish(harness: JournalHarness, sequence: number, agent = 1): void {
  harness.accept(0, sequence, 8, agent);
  harness.done(1, MAIN, sequence);
}

/** Writes states until every segment that exists now is deleted. */
function compact(harness: JournalHarness): void {
  commit(harness);
  const numbers = () => segmentNumbers(harness.files.list());
  for (const last = numbers().at(-1) as number; numbers()[0] <= last;) {
    harness.state(1, 0, 1, 1000);
    commit(harness);
  }
}

/** The sequence numbers that the sector's next node would deduplicate, sorted. */
function finishedIn({ files }: JournalHarness, sector: number): number[] {
  const coordinator = coordinatorOf(topology, sector);
  const finished = FinishedMessages.of(files).between(sector * 4, sector * 4 + 4, coordinator);
  return finished.filter((_, at) => at % 2 === 1).sort((a, b) => a - b);
}

describe("compaction on one of several nodes", () => {
  test("keeps each sector's finished messages, also across restarts", () => {
    let harness = node();
    harness.brought(4, [MAIN, 1]);
    finish(harness, 2, 3);
    finish(harness, 3, 5);
    finish(harness, 4, coordinatorOf(topology, 1));
    harness.accept(0, 5);
    harness.done(0, MAIN, 5, HANDED_OVER);
    for (let round = 0; round < 4; round++) {
      compact(harness);
      expect([finishedIn(harness, 0), finishedIn(harness, 1)]).toEqual([[2], [1, 3, 4]]);
      if (round === 1) harness = node(harness.files);
    }
  });

  test("keeps a message at every step, however long after its acceptance it is finished", () => {
    const harness = node();
    const all = Array.from({ length: 80 }, (_, i) => i + 1);
    for (const sequence of all) harness.accept(0, sequence);
    for (const sequence of all) {
      harness.done(1, MAIN, sequence);
      harness.state(1, 0, 1, 1000);
      commit(harness);
      expect(finishedIn(harness, 0)).toEqual(all.slice(0, sequence));
    }
    expect(segmentNumbers(harness.files.list())[0]).toBeGreaterThan(8);
  });

  test("does not bring back what was finished before the sector last arrived", () => {
    const harness = node();
    finish(harness, 1);
    finish(harness, 2, 5);
    compact(harness);
    harness.brought(0, []);
    harness.brought(0, [MAIN, 3]);
    compact(harness);
    expect([finishedIn(harness, 0), finishedIn(harness, 1)]).toEqual([[3], [2]]);
  });

  test("forgets the oldest messages beyond the limit", () => {
    const harness = node();
    finish(harness, 1, 5);
    for (let sequence = 2; sequence <= ACCEPTED_KEPT; sequence++) {
      finish(harness, sequence);
      if (sequence % 1000 === 0) commit(harness);
    }
    compact(harness);
    expect(finishedIn(harness, 1)).toEqual([1]);
    finish(harness, ACCEPTED_KEPT + 1);
    compact(harness);
    expect(finishedIn(harness, 1)).toEqual([]);
    expect(finishedIn(harness, 0).length).toBe(ACCEPTED_KEPT);
  }, 60_000);

  test("limits the messages that come with sectors", () => {
    const harness = node();
    const part = 4096;
    for (let first = 0; first <= FINISHED_KEPT; first += part) {
      harness.brought(4, Array.from({ length: part }, (_, i) => [MAIN, first + i]).flat());
      commit(harness);
    }
    compact(harness);
    const kept = finishedIn(harness, 1);
    expect([kept.length, kept[0]]).toEqual([FINISHED_KEPT, part]);
  }, 60_000);
});

test("compaction on a single node drops finished messages", () => {
  const harness = new JournalHarness();
  finish(harness, 1);
  compact(harness);
  expect(finishedIn(harness, 0)).toEqual([]);
});
