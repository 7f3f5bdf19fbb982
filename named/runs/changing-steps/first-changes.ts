/**
 * Replaces what a repeated step has done differently with its first changes. The stored changes of failed code fit only
 * those, for example if all steps have drawn their ids from one counter.
 */
import type { KindContext } from "../../../api/named/kind-context.ts";
import { EditType } from "../../../api/protocol/edits.ts";
import type { Transaction } from "../../transaction.ts";
import { applyPatch, valueIn } from "./patches.ts";
import { PathSet, pathOf, withMember } from "./state-paths.ts";
import type { StepChanges } from "./step-changes.ts";
import {
  type ChangedRun,
  isSubscriberRow,
  patchesIn,
  repeatChanges,
  type StepWrites,
  type StoredChanges,
} from "./stored-changes.ts";
import type { ResultPlaces } from "./stored-joints.ts";

/** What this file needs of a `Run`. */
export interface CorrectedRun extends ChangedRun {
  readonly changes: StepChanges | undefined;
  readonly events: { withdraw(transaction: Transaction, values: ReadonlySet<unknown>): void };
}

/** A step that has run again. */
export interface Repeat {
  /** What it has changed this time, in both forms. */
  readonly writes: StepWrites;
  readonly made: StoredChanges;
  readonly first: StoredChanges;
  /** The members that a joint result will restore later. */
  readonly result: ResultPlaces;
}

/** Call it before the code gets the step's outcome. Throws if the first changes exceed a limit of the transaction. */
export function replaceRepeat(run: CorrectedRun, ctx: KindContext, repeat: Repeat): void {
  const { writes, made, first, result } = repeat;
  withdraw(run, repeat);
  repeatChanges(run, ctx, { mark: first.mark, edits: [], others: first.others });
  for (const patch of patchesIn(run.codec, { ...writes, rows: [] }).reverse())
    applyPatch(run, patch, { isUndo: true, includes: (path) => !result.covers(path) });
  // The action may look these members up by the step's result.
  const written = new PathSet(made.edits.map(pathOf));
  for (const edit of first.edits)
    if (edit[0] === EditType.SET && !written.intersects(pathOf(edit)))
      withMember(valueIn(run, undefined), [pathOf(edit), edit.at(-1)]);
}

/** Takes back the repeat's rows, calls, events and scheduled calls. */
function withdraw(run: CorrectedRun, { writes, made }: Repeat): void {
  const { transaction } = run;
  const outputs = new Set<unknown>();
  const ids = new Set<number>();
  // The transaction has these objects, and `made` only has copies.
  for (const change of writes.changes) if (change.type === "send") outputs.add(change.send);
  for (const change of made.others) {
    if (change.type === "event") outputs.add(change.value);
    else if (change.type === "schedule") for (const { id } of change.added) ids.add(id);
  }
  for (const change of writes.changes.toReversed()) {
    if (change.type !== "row" || isSubscriberRow(change.key)) continue;
    // Another step may have written the row since.
    if (transaction.rowWrites?.get(change.key) === change.value)
      transaction.withdrawRow(change.key, change.earlier);
  }
  transaction.withdrawSends(outputs);
  run.events.withdraw(transaction, outputs);
  // The repeat's cancellations stay, and its scheduled calls are cancelled like any other.
  run.changes?.onWithdrawn(writes.changes.filter(({ type }) => type !== "schedule"));
  if (ids.size === 0) return;
  const { schedule } = transaction;
  transaction.schedule = { ...schedule, calls: schedule.calls.filter(({ id }) => !ids.has(id)) };
}
