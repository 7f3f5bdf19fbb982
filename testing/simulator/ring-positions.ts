/** Gives a simulated mesh the 32-bit ring positions that a real one has after days of traffic. */

import type { MeshPlan } from "../../actors/thread/memory.ts";
import { readCounts } from "../../mailbox/cycle-counters.ts";
import { Lanes } from "../../mailbox/lanes.ts";
import {
  COUNT_COUNT,
  Count,
  RING_ACCEPTED,
  RING_HEAD,
  RING_SYNCED,
  RING_TAIL,
  SLOT_LANE,
  SLOT_POSITION,
} from "../../mailbox/layout.ts";
import type { Ring } from "../../mailbox/ring.ts";
import type { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import type { SeededRandom } from "./random.ts";

/** Where a position changes its sign, and where it returns to zero. */
const WRAPS = [2 ** 31, 2 ** 32];
/** A lane passes this many cells within a few simulated seconds. */
const NEAR_CELLS = 1024;

function belowWrap(chance: SeededRandom): number {
  return chance.pick(WRAPS) - 1 - chance.below(NEAR_CELLS);
}

/** Moves an unused ring to a position. A view that was made earlier must not be used afterward. */
export function startRingAt({ words }: Ring, position: number): void {
  for (const word of [RING_TAIL, RING_HEAD, RING_ACCEPTED, RING_SYNCED]) words[word] = position;
}

/** Moves the unused lanes that lead to a thread to just below a wrap. */
export function startLanesBelowWrap(plan: MeshPlan, thread: number, chance: SeededRandom): void {
  const { memory, threads } = plan;
  const { incoming } = new Lanes(memory.lanes, memory.control, thread, threads, plan.lanes, 0);
  for (const { ring } of incoming) startRingAt(ring, belowWrap(chance));
}

/**
 * Rewrites the positions of a dead thread's waiting messages, as if their lanes had since carried about 128 or 256 GiB.
 * Messages that it took after its last commit cannot be that old.
 */
export function ageWaitingMessages({ view, thread }: Dispatcher, chance: SeededRandom): void {
  const { custody, lanes, controlDoubles } = view;
  const counts = new Float64Array(COUNT_COUNT);
  readCounts(controlDoubles, counts);
  for (const slot of custody.survey(thread.counters.committed).messages) {
    const lane = lanes.incoming.find(({ id }) => id === custody.words[slot + SLOT_LANE]);
    if (lane === undefined || custody.rankOf(slot) >= counts[Count.NEXT_RANK]) continue;
    custody.words[slot + SLOT_POSITION] = lane.ring.accepted - belowWrap(chance);
  }
}
