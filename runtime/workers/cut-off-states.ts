/** Saves the states of the workers that a stop has cut off. A successor would have done that, but none starts any more. */
import { journalControl, journalRing } from "../../actors/thread/journal-memory.ts";
import { Custody } from "../../mailbox/custody.ts";
import { CONTROL_COMMITTED_F64, JOURNAL_UNSAVED } from "../../mailbox/layout.ts";
import { withinMs } from "../../platform/promises.ts";
import type { MeshJournal } from "../../storage/journal/journal.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";

/** The longest wait for one write of the journal, ms. */
const MAX_WRITE_MS = 10_000;

/**
 * Journals the committed snapshots of these threads, which have every change that their agents have answered. Never rejects:
 * if the disk does not take them, the journal's `stop` reports that.
 */
export async function journalCutOffStates(
  threads: readonly number[],
  main: Dispatcher,
  journal: MeshJournal | undefined,
): Promise<void> {
  if (journal === undefined) return;
  for (const thread of threads)
    if (!(await journalStatesOf(thread, main, journal)))
      Atomics.store(journalControl(journal.plan), JOURNAL_UNSAVED, 1);
}

/** Uses main's ring and only reads custody, because a thread in a native call runs a few more statements when that returns. */
async function journalStatesOf(
  thread: number,
  main: Dispatcher,
  journal: MeshJournal,
): Promise<boolean> {
  const { plan, view } = main;
  const committed = view.threadDoubles[thread][CONTROL_COMMITTED_F64];
  // The worker never ran, so the journal has all that it was given.
  if (committed === 0) return true;
  const flush = async (): Promise<boolean> => {
    main.commitCycle();
    const flushed = journal.flushed().then(
      () => true,
      () => false,
    );
    return (await withinMs(flushed, MAX_WRITE_MS)) === true;
  };
  // The worker's own entries come first: they have older states, and the ends of the messages that it has handled.
  journalRing(journal.plan, thread).recoverProducer(committed);
  if (!(await flush())) return false;
  const custody = new Custody(plan.memory.custody[thread]);
  for (const [agent, slot] of custody.survey(committed).checkpoints) {
    if (agent >= view.topology.agents) continue;
    while (main.journal?.acceptState(agent, slot, custody) === false)
      if (!(await flush())) return false;
  }
  main.commitCycle();
  return true;
}
