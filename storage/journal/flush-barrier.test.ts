// Two workers whose changed states are several times as large as their rings. The test decides which thread runs when.
import { expect, test } from "vitest";
import { journalBytes, journalControl, journalRing } from "../../actors/thread/journal-memory.ts";
import { type JournalPlan, viewMemory } from "../../actors/thread/memory.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import { Count, JOURNAL_BATCHES } from "../../mailbox/layout.ts";
import { recoverThread } from "../../runtime/dispatch/crash-recovery.ts";
import { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import { MemoryJournal } from "../../test/support/memory-journal.ts";
import { twoThreads } from "../../test/support/two-threads.ts";
import { MAX_BARRIER_STALL_MS } from "./flush-barrier.ts";
import { LiveEntries } from "./journal-live.ts";
import { JournalWriter } from "./journal-writer.ts";

const RING_BYTES = 1024 * 1024;
const AGENTS_A_WORKER = 40;

const document: Partial<Behavior<Uint8Array, number>> = {
  init: () => new Uint8Array(60_000),
  receive(body) {
    body[0]++;
  },
  snapshot: (body) => body,
  restore: (body) => body as Uint8Array,
};

async function harness() {
  const memory = new SharedArrayBuffer(journalBytes(3, RING_BYTES));
  const plan: JournalPlan = {
    run: 1,
    restored: false,
    ringBytes: RING_BYTES,
    checkpointMs: 1e9,
    memory,
  };
  const behavior = document as Partial<Behavior>;
  const threads = await twoThreads(behavior, {}, 2, plan, 32 * 1024 * 1024, AGENTS_A_WORKER / 2);
  const { main, workers, settle } = threads;
  const control = journalControl(plan);
  const woken: number[] = [];
  const writer = new JournalWriter(
    {
      files: new MemoryJournal(),
      rings: [0, 1, 2].map((thread) => journalRing(plan, thread)),
      control,
      mesh: () => "{}",
      shapes: () => main.view.shapes.text(),
      wake: (thread) => woken.push(thread),
      segmentBytes: 1 << 20,
    },
    { run: 1, segments: [], sequence: 1, ordinal: 1, live: new LiveEntries() },
  );
  /** Sends an edit to agents of the worker at `place`. */
  const edit = (place: number, agents = AGENTS_A_WORKER): void => {
    for (let i = 0; i < agents; i++)
      main.outbox.tell(0, place * AGENTS_A_WORKER + i, 1, undefined, undefined);
    main.commitCycle();
  };
  /** Leaves the first worker in a flush for which the writer waits. */
  const beginLongFlush = (): void => {
    edit(0);
    settle();
    flush(workers[0]);
    expect(writer.serve()).toBe(false);
  };
  const batches = (): number => control[JOURNAL_BATCHES];
  return { ...threads, writer, woken, edit, beginLongFlush, batches };
}

function flush(worker: Dispatcher): void {
  worker.journal?.writeNow();
  worker.commitCycle();
}

function turnsOf(worker: Dispatcher): number {
  return worker.thread.counters.counts[Count.HANDLED];
}

test("a due write takes place although busy workers begin their flushes in turn", async () => {
  const { workers, settle, writer, edit, batches } = await harness();
  edit(0);
  edit(1);
  settle();
  // The first worker has a head start, so that the two flushes do not end together.
  flush(workers[0]);
  writer.serve();
  let rounds = 0;
  for (; batches() === 0 && rounds < 200; rounds++)
    for (const [place, worker] of workers.entries()) {
      edit(place);
      settle([worker]);
      flush(worker);
      writer.serve();
    }
  // One flush takes a round for each part that fits the ring.
  expect(rounds).toBeLessThan(20);
});

test("stored agents of other workers wait for that write, and are woken by it", async () => {
  const { workers, settle, writer, woken, edit, beginLongFlush, batches } = await harness();
  const [slow, other] = workers;
  beginLongFlush();
  const before = turnsOf(other);
  edit(1, 1);
  for (let parts = 0; batches() === 0 && parts < 100; parts++) {
    settle();
    expect([turnsOf(other) - before, other.busy]).toEqual([0, false]);
    writer.serve();
  }
  expect([batches(), woken.includes(2), other.busy]).toEqual([1, true, true]);
  settle([slow, other]);
  expect(turnsOf(other) - before).toBe(1);
});

test("they do not wait while no write is due", async () => {
  const { workers, settle, writer, edit } = await harness();
  const [slow, other] = workers;
  edit(0);
  settle();
  slow.journal?.flush?.request();
  slow.commitCycle();
  writer.serve();
  const before = turnsOf(other);
  edit(1, 1);
  settle([other]);
  expect([slow.journal?.flush?.holdsTurns, turnsOf(other) - before]).toEqual([true, 1]);
});

test("they continue if the worker hangs in its flush, and the write follows once it is back", async () => {
  const { workers, settle, writer, edit, beginLongFlush, batches, clock } = await harness();
  const [, other] = workers;
  beginLongFlush();
  const before = turnsOf(other);
  edit(1, 1);
  settle([other]);
  expect(turnsOf(other) - before).toBe(0);
  clock.nowMs += MAX_BARRIER_STALL_MS + 10;
  for (let edits = 1; edits <= 3; edits++) {
    settle([other]);
    expect(turnsOf(other) - before).toBe(edits);
    // This worker's own flushes are no progress of the one that hangs.
    flush(other);
    writer.drain();
    edit(1, 1);
  }
  expect(batches()).toBe(0);
  for (let parts = 0; batches() === 0 && parts < 100; parts++) {
    settle();
    writer.serve();
  }
  expect(batches()).toBe(1);
});

test("the successor of a worker that dies in its flush completes it", async () => {
  const { main, workers, settle, writer, beginLongFlush, batches } = await harness();
  beginLongFlush();
  const successor = new Dispatcher(main.plan, viewMemory(main.plan, 1, 2), workers[0].ports);
  recoverThread(successor, { blameless: true, current: 0 });
  for (let parts = 0; batches() === 0 && parts < 100; parts++) {
    settle([successor, workers[1]]);
    writer.serve();
  }
  settle([workers[1]]);
  expect([batches(), workers[1].journal?.flush?.holdsTurns]).toEqual([1, false]);
});
