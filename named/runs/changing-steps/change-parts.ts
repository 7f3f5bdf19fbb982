/**
 * Divides the changes of a failed step by when it made them. Parallel steps and the action may have seen some of them
 * long before the failure, so a replay restores each part at its own time.
 */
import type { StatePath } from "./state-paths.ts";
import {
  type ChangedRun,
  patchesIn,
  replacedIn,
  type StepWrites,
  type StoredChanges,
  storedOthers,
} from "./stored-changes.ts";

/** Where a part ends in `patches` and `others`, and its share of `replaced`. */
interface PartEnd {
  readonly patches: number;
  readonly others: number;
  readonly replaced: readonly StatePath[];
}

/** Changes with one part for each of their entry's `changeTimes`. */
export interface DividedChanges extends StoredChanges {
  readonly parts?: readonly PartEnd[];
}

/** The patches of these writes, part by part. */
export function divide(run: ChangedRun, writes: StepWrites): Partial<DividedChanges> {
  const ends = { patches: 0, others: 0 };
  const parts: PartEnd[] = [];
  const patches = writes.parts.flatMap((from, i) => {
    const to = writes.parts.at(i + 1);
    const part: StepWrites = {
      ...writes,
      states: writes.states.slice(from.states, to?.states),
      rows: writes.rows.slice(from.rows, to?.rows),
      changes: writes.changes.slice(from.changes, to?.changes),
    };
    const own = patchesIn(run.codec, part);
    ends.patches += own.length;
    ends.others += storedOthers(run.transaction, part.changes).length;
    parts.push({ ...ends, replaced: replacedIn(run.codec, part) });
    return own;
  });
  return { patches, parts };
}

/** The parts of decoded changes, in order. */
export function partsOf({
  mark,
  edits,
  patches,
  others,
  parts = [],
}: DividedChanges): StoredChanges[] {
  return parts.map((end, i) => ({
    mark,
    // With patches, the edits only give the final order of keys.
    edits: i === parts.length - 1 ? edits : [],
    patches: patches?.slice(parts[i - 1]?.patches, end.patches),
    others: others.slice(parts[i - 1]?.others, end.others),
    replaced: end.replaced,
  }));
}
