import type { Append, ConflictLog, Held } from "../../base/api/services/conflict-log.ts";
import type { QuarantineNote } from "../../base/coordination/conflicts/conflict-entry.ts";

/** Erases the quarantined data of the agents that `isErased` accepts, and resolves to what it has erased. */
export type EraseQuarantined = (
  isErased: (agent: string) => boolean,
) => Promise<readonly Omit<Held, "data">[]>;

/** What `destroy` does to the quarantine, in a running mesh or a stopped directory. `record` appends a note durably. */
export function quarantineEraser(
  log: ConflictLog,
  record: (append: Append) => Promise<unknown>,
  nowMs: () => number,
): EraseQuarantined {
  /** The agent of each quarantined conflict, because the `destroy` of a kind erases page by page. */
  let agents = new Map<string, string>();

  return async (isErased) => {
    const held = await log.held(Number.MAX_SAFE_INTEGER);
    const current = new Map<string, string>();
    for (const { conflictId } of held) {
      const agent = agents.get(conflictId) ?? (await log.get(conflictId))?.record.agent;
      current.set(conflictId, agent ?? "");
    }
    agents = current;
    const erased = held.filter(({ conflictId }) => isErased(current.get(conflictId) as string));
    if (erased.length === 0) return erased;
    // The notes come first, so that a crash never leaves data missing without a note.
    await Promise.all(
      erased.map(({ conflictId }) => {
        const note: QuarantineNote = {
          conflictId,
          atMs: nowMs(),
          state: "discarded",
          by: "mesh",
          outcome: "erased: its agent was destroyed",
        };
        return record({ entry: { kind: "quarantine", note } });
      }),
    );
    await log.drop(erased.map(({ conflictId }) => conflictId));
    return erased;
  };
}
