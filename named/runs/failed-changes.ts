/**
 * What a failed step has changed in the state and the tables. A replay cannot run such a step again to repeat its
 * changes, because it might then succeed after the action has compensated for it. So its entry stores them.
 */
import { applyEdits, type Edit, EditType } from "../../api/protocol/edits.ts";
import type { StateCodec } from "../state/state-codec.ts";
import { diffTree } from "../state/state-diff.ts";
import { isObject, NOT_A_TREE, type StateNode, treeOf } from "../state/state-tree.ts";
import type { ByteString } from "../stores/ordered-keys.ts";
import type { Transaction } from "../transaction.ts";
import type { StepWrites } from "./step-changes.ts";

/** What this file needs of a `Run`. */
interface ChangedRun {
  readonly codec: StateCodec;
  readonly transaction: Transaction;
  stateMark(): readonly unknown[];
}

interface FailedChanges {
  /** The `stateMark` of the committed state, for which alone the edits are valid. */
  readonly mark: readonly unknown[];
  readonly edits: readonly Edit[];
  readonly rows: readonly (readonly [key: ByteString, value: Uint8Array | undefined])[];
}

/** Encodes a failed step's changes for its entry. */
export function encodeChanges(run: ChangedRun, { states, rowKeys }: StepWrites): Uint8Array {
  const { codec, transaction } = run;
  const changes: FailedChanges = {
    mark: run.stateMark(),
    edits: states.flatMap(([before, after]) => editsOf(codec.decode(before), codec.decode(after))),
    rows: Array.from(rowKeys, (key) => [key, transaction.rowWrites?.get(key)]),
  };
  return codec.copyOf(changes, "state");
}

/** Makes those changes again, unless other calls or a migration have changed the agent since. */
export function repeatChanges(run: ChangedRun, encoded: Uint8Array): void {
  const { codec, transaction } = run;
  const { activation } = transaction;
  const { mark, edits, rows } = codec.decode(new Uint8Array(encoded)) as FailedChanges;
  if (run.stateMark().some((part, i) => part !== mark[i])) return;
  for (const [key, value] of rows) transaction.writeRow(key, value);
  if (edits.length === 0) return;
  transaction.hasState = true;
  // Edit in place, because the action may refer to the state or its parts.
  const objects = new Set<object>();
  ifTree(() => treeOf(activation.state, objects));
  activation.state = applyEdits(activation.state, edits, objects);
}

function editsOf(before: unknown, after: unknown): readonly Edit[] {
  const compare = (): readonly Edit[] =>
    diffTree(treeOf(before, new Set()) as StateNode, after, [])?.edits ?? [];
  const edits = isObject(before) && isObject(after) ? ifTree(compare) : undefined;
  return edits ?? [[EditType.SET, after]];
}

/** Undefined for a state that is not a tree of plain values. */
function ifTree<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch (error) {
    if (error !== NOT_A_TREE) throw error;
    return undefined;
  }
}
