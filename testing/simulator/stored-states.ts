import { Custody } from "../../mailbox/custody.ts";
import { controlDoublesOf } from "../../mailbox/lanes.ts";
import { CONTROL_COMMITTED_F64 } from "../../mailbox/layout.ts";
import type { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import { type Books, restoreBooks } from "./bookkeeper.ts";
import type { Oracle } from "./oracle.ts";

/** The invariant `stored`: a bookkeeper's committed snapshot never disappears, and never loses an entry. */
export class StoredStates {
  readonly #main: Dispatcher;
  readonly #bookkeepers: readonly number[];
  readonly #oracle: Oracle;
  /** By agent: the entries in its snapshot at the last check. */
  readonly #entries = new Map<number, number>();

  constructor(main: Dispatcher, bookkeepers: readonly number[], oracle: Oracle) {
    this.#main = main;
    this.#bookkeepers = bookkeepers;
    this.#oracle = oracle;
  }

  /** Checks the committed snapshots against the previous check, and returns them by agent. */
  check(): ReadonlyMap<number, Books> {
    const stored = this.#read();
    for (const [agent, before] of this.#entries)
      if (!stored.has(agent))
        this.#oracle.accuse("stored", `the snapshot of agent ${agent} is gone (${before} entries)`);
    for (const [agent, { handled }] of stored) {
      const before = this.#entries.get(agent) ?? 0;
      let entries = 0;
      for (const { count } of handled.values()) entries += count;
      if (entries < before)
        this.#oracle.accuse("stored", `agent ${agent} had ${before} entries, and has ${entries}`);
      this.#entries.set(agent, entries);
    }
    return stored;
  }

  /** Reads the snapshots as each worker's successor would find them. */
  #read(): ReadonlyMap<number, Books> {
    const { plan, view } = this.#main;
    const { codec } = this.#main.thread;
    const stored = new Map<number, Books>();
    for (let thread = 1; thread < plan.threads; thread++) {
      const custody = new Custody(plan.memory.custody[thread]);
      const committed = controlDoublesOf(plan.memory.control, thread)[CONTROL_COMMITTED_F64];
      const { checkpoints } = custody.survey(committed);
      for (const agent of this.#bookkeepers) {
        const slot = view.placement[agent] === thread ? checkpoints.get(agent) : undefined;
        if (slot === undefined) continue;
        stored.set(agent, restoreBooks(codec.decodeBytes(custody.snapshotIn(slot))));
      }
    }
    return stored;
  }
}
