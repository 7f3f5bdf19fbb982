/** Journals what the workers have left in shared memory at a stop. It runs on main, so no time limit of theirs applies. */

import { outlastsStop } from "../../actors/messaging/stopped-tells.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { journalControl, journalRing, requestDrain } from "../../actors/thread/journal-memory.ts";
import { type JournalPlan, type ThreadView, viewMemory } from "../../actors/thread/memory.ts";
import { copyBytes } from "../../mailbox/copy.ts";
import { FrameFlag, frameFlags, isMarkedTell, JOURNALED } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import {
  ENTRY_BYTES,
  FLUSH_BYTES,
  originOf,
  writeFlush,
  writeState,
} from "../../mailbox/journal-entry.ts";
import {
  CONTROL_COMMITTED_F64,
  JOURNAL_UNSAVED,
  SLOT_AUX,
  SLOT_FRAME,
} from "../../mailbox/layout.ts";
import { FOR_JOURNAL, isOverflowed } from "../../mailbox/overflow-store.ts";
import { type FrameMemory, FULL, type Ring } from "../../mailbox/ring.ts";

/** The longest wait for space in a ring, ms. */
const MAX_WAIT_MS = 10_000;

/** How the workers have ended. */
export interface StoppedWorkers {
  /** The threads that were dead, blocked or terminated, and so have not made their last flush. */
  readonly cutOff: readonly number[];
  /** The mesh was frozen, so its frozen file has the waiting messages. */
  readonly isFrozen: boolean;
  /** Gives the journal's writer some time. */
  readonly pause: () => Promise<void> | void;
}

/** An entry of `length` bytes, which `write` puts at a word of the ring. */
type Entry = readonly [length: number, write: (ring: Ring, word: number) => void];

/**
 * Completes the flushes of the workers that were cut off, and adds the tells that still wait. Never rejects: if the disk does not
 * take something, the journal's `stop` reports that.
 */
export async function journalStoppedWorkers(
  main: ThreadContext,
  { cutOff, isFrozen, pause }: StoppedWorkers,
): Promise<void> {
  const { plan, ports } = main;
  const { journal } = plan;
  if (journal === undefined) return;
  const control = journalControl(journal);
  const workers = Array.from({ length: plan.threads - 1 }, (_, i) => viewMemory(plan, i + 1, 0));
  const append = async (ring: Ring, entries: Iterable<Entry>): Promise<void> => {
    for (const [length, write] of entries) {
      let word = ring.tryClaim(length);
      for (
        const untilMs = ports.clock.nowMs() + MAX_WAIT_MS;
        word === FULL;
        word = ring.tryClaim(length)
      ) {
        if (ports.clock.nowMs() > untilMs) throw new Error("the journal takes no more entries");
        ring.publish();
        requestDrain(control);
        await pause();
      }
      write(ring, word);
    }
    ring.publish();
  };
  try {
    for (const view of workers.filter(({ thread }) => cutOff.includes(thread))) {
      const ring = journalRing(journal, view.thread);
      ring.recoverProducer(committedCycleOf(view));
      ring.recoverClaims(committedCycleOf(view));
      view.lanes.recoverProducer(committedCycleOf(view));
      await append(ring, lastFlushOf(journal, view));
    }
    for (const view of isFrozen ? [] : workers)
      await append(journalRing(journal, view.thread), unmarkedTellsOf(journal, view));
  } catch (error) {
    ports.log.error({ error: String(error) }, "what the workers have left could not be stored");
    Atomics.store(control, JOURNAL_UNSAVED, 1);
  }
}

function committedCycleOf({ controlDoubles }: ThreadView): number {
  return controlDoubles[CONTROL_COMMITTED_F64];
}

/** The flush that a successor would have made. It only reads custody, because a thread in a native call is still alive. */
function* lastFlushOf(journal: JournalPlan, view: ThreadView): Iterable<Entry> {
  const { custody, overflow, topology } = view;
  const committed = committedCycleOf(view);
  // The worker never ran, so the journal has all that it was given.
  if (committed === 0) return;
  const found = custody.survey(committed);
  yield [FLUSH_BYTES, (ring, word) => writeFlush(ring, word, false, committed)];
  for (const ref of overflow.survey(committed, { messages: [], outgoing: [] }).outgoing)
    if (overflow.ownerOf(ref) === FOR_JOURNAL)
      yield copyOf(overflow.read(ref), Frame.data(SLOT_FRAME));
  for (const [agent, slot] of found.checkpoints)
    if (agent < topology.agents)
      yield [
        ENTRY_BYTES + custody.words[slot + SLOT_AUX],
        (ring, word) => writeState(ring, word, agent, custody, slot),
      ];
  // Also those that have an origin, which a cycle may have given them that did not commit.
  for (const slot of found.messages)
    if (isMarkedTell(custody.typeOf(slot)))
      yield tellEntry(journal, view, custody, slot + SLOT_FRAME);
  yield [FLUSH_BYTES, (ring, word) => writeFlush(ring, word, true, committed)];
}

/** The tells that wait for a worker's agents or its lanes, and that the journal lacks. */
function* unmarkedTellsOf(journal: JournalPlan, view: ThreadView): Iterable<Entry> {
  const { custody, overflow, topology, lanes } = view;
  const isWanted = (type: number, target: number): boolean =>
    outlastsStop(topology, type, target) && (frameFlags(type) & JOURNALED) === 0;
  const committed = committedCycleOf(view);
  const found = overflow.survey(committed, { ...custody.survey(committed), outgoing: [] });
  for (const entry of [...found.messages, ...found.outgoing]) {
    if (!isWanted(overflow.typeOf(entry), overflow.targetOf(entry))) continue;
    const [memory, slot] = isOverflowed(entry) ? [overflow.read(entry), 0] : [custody, entry];
    yield tellEntry(journal, view, memory, slot + SLOT_FRAME);
  }
  for (const { ring } of lanes.incoming) {
    const words: number[] = [];
    ring.peek((word) => words.push(word));
    for (const word of words)
      if (isWanted(Frame.type(ring.words, word), Frame.target(ring.words, word)))
        yield tellEntry(journal, view, ring, word);
  }
}

function copyOf(from: FrameMemory, at: number): Entry {
  const length = Frame.length(from.words, at);
  return [length, (ring, word) => copyBytes(from, at, ring, word, length)];
}

/** The tell at word `at` as a durable one of its sender's thread, which keeps that sender's order. */
function tellEntry({ run }: JournalPlan, view: ThreadView, from: FrameMemory, at: number): Entry {
  const [length, copy] = copyOf(from, at);
  const source = Frame.source(from.words, at);
  const origin =
    Frame.operation(from.doubles, at) || originOf(run, source < 0 ? 0 : view.placement[source]);
  return [
    length,
    (ring, word) => {
      copy(ring, word);
      Frame.addFlags(ring.words, word, FrameFlag.DURABLE);
      Frame.setOperation(ring.doubles, word, origin);
    },
  ];
}
