import { Custody } from "../../mailbox/custody.ts";
import { controlDoublesOf } from "../../mailbox/lanes.ts";
import { CONTROL_COMMITTED_F64 } from "../../mailbox/layout.ts";
import type { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import { type Books, restoreBooks } from "./bookkeeper.ts";
import type { Oracle } from "./oracle.ts";

/**
 * The invariant `stored`: a bookkeeper's committed snapshot never disappears, and never loses an entry. The returned
 * function checks the snapshots against those of its previous call, and returns them by agent.
 */
export function storedStatesCheck(
  main: Dispatcher,
  bookkeepers: readonly number[],
  oracle: Oracle,
): () => ReadonlyMap<number, Books> {
  /** By agent: the entries in its snapshot at the last check. */
  const known = new Map<number, number>();
  return () => {
    const stored = readBooks(main, bookkeepers);
    for (const [agent, before] of known)
      if (!stored.has(agent))
        oracle.accuse("stored", `the snapshot of agent ${agent} is gone (${before} entries)`);
    for (const [agent, { handled }] of stored) {
      const before = known.get(agent) ?? 0;
      let entries = 0;
      for (const { count } of handled.values()) entries += count;
      if (entries < before)
        oracle.accuse("stored", `agent ${agent} had ${before} entries, and has ${entries}`);
      known.set(agent, entries);
    }
    return stored;
  };
}

/** Reads the snapshots as each worker's successor would find them. */
function readBooks(main: Dispatcher, bookkeepers: readonly number[]): Map<number, Books> {
  const { plan, view } = main;
  const stored = new Map<number, Books>();
  for (let thread = 1; thread < plan.threads; thread++) {
    const custody = new Custody(plan.memory.custody[thread]);
    const committed = controlDoublesOf(plan.memory.control, thread)[CONTROL_COMMITTED_F64];
    const { checkpoints } = custody.survey(committed);
    for (const agent of bookkeepers) {
      const slot = view.placement[agent] === thread ? checkpoints.get(agent) : undefined;
      if (slot === undefined) continue;
      stored.set(agent, restoreBooks(main.thread.codec.decodeBytes(custody.snapshotIn(slot))));
    }
  }
  return stored;
}
