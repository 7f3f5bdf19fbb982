/** A step's writes to the state and to rows, as deltas that a replay merges with the writes of overlapping steps. */
import type { StateCodec } from "../../state/state-codec.ts";
import type { ByteString } from "../../stores/ordered-keys.ts";
import type { Transaction } from "../../transaction.ts";
import { type Delta, deltaOf, type MergeOptions, MISSING, merge } from "./deltas.ts";
import { withCopyAt } from "./replacements.ts";
import type { StatePath } from "./state-paths.ts";

/** A row that a step has read and then written. `base` is its value before any step did that. */
export interface PatchedRow {
  readonly key: ByteString;
  readonly base: Uint8Array | undefined;
}

/** A change of one row, or else of the state. */
export interface Patch {
  readonly row?: PatchedRow | undefined;
  readonly delta: Delta;
  /** The members at which the step has put other objects. */
  readonly replaced?: readonly StatePath[] | undefined;
}

/** The encoded row or state before and after a step's change. */
export interface Write<Encoded = Uint8Array | undefined> {
  readonly row?: PatchedRow;
  readonly replaced?: readonly StatePath[];
  readonly before: Encoded;
  readonly after: Encoded;
  /** Orders the writes of all steps in one attempt of the run. */
  readonly sequence: number;
  /** Caches {@link patchesOf}. */
  patches?: readonly Patch[];
}

/** What this file needs of a `Run`. */
export interface PatchedRun {
  readonly codec: StateCodec;
  readonly transaction: Transaction;
  readonly changes:
    | { readonly rows: { setBase(row: PatchedRow): void }; onPatched(): void }
    | undefined;
}

/** The patch of a write, or none if it has changed nothing. */
export function patchesOf(codec: StateCodec, write: Write): readonly Patch[] {
  if (write.patches === undefined) {
    const delta = deltaOf(decode(codec, write.before), decode(codec, write.after));
    write.patches =
      delta === undefined
        ? []
        : [{ row: write.row, delta, replaced: structuredClone(write.replaced) }];
  }
  return write.patches;
}

/** Merges a patch into the transaction. Throws MESH_TABLE_LIMIT. */
export function applyPatch(
  run: PatchedRun,
  { row, delta, replaced = [] }: Patch,
  options?: MergeOptions,
): void {
  // Such an object may also be elsewhere in the state, as after `state.current = job`.
  const present = (options?.isUndo ? replaced : []).reduce(withCopyAt, valueIn(run, row));
  setValue(run, row, merge(present, delta, options));
  run.changes?.onPatched();
}

/** A copy of the row's value, or else the live state. */
export function valueIn({ codec, transaction }: PatchedRun, row: PatchedRow | undefined): unknown {
  if (row === undefined) {
    transaction.hasState = true;
    return transaction.activation.state;
  }
  const { rowWrites } = transaction;
  return decode(codec, rowWrites?.has(row.key) ? rowWrites.get(row.key) : row.base);
}

/** Replaces the row, or else the state. Throws MESH_TABLE_LIMIT. */
export function setValue(run: PatchedRun, row: PatchedRow | undefined, value: unknown): void {
  const { codec, transaction } = run;
  if (row === undefined) transaction.activation.state = value;
  else {
    run.changes?.rows.setBase(row);
    transaction.writeRow(row.key, value === MISSING ? undefined : codec.copyOf(value, "row"));
  }
}

function decode(codec: StateCodec, encoded: Uint8Array | undefined): unknown {
  return encoded === undefined ? MISSING : codec.decode(encoded);
}
