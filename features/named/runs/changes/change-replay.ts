/**
 * Makes the stored changes of finished tools again. Each change comes between the same two outcomes as at first, and in
 * the same order, so the action and parallel tools find what they found then. An interrupted tool makes its changes
 * again by itself, after all of these.
 */
import type { ByteString } from "../../stores/ordered-keys.ts";
import type { Entry } from "../stored/records.ts";
import { type FormerRun, formerChangesOf } from "./run-1-changes.ts";
import { decodeChanges, type Rows, restoreChange } from "./stored-changes.ts";

/** What {@link ChangeReplay} needs of a `Run`. */
export interface ReplayedRun extends FormerRun {
  /** The entries whose changes the transaction has. */
  readonly changedBy: Set<Entry>;
  /** Rejects with MESH_STORE or MESH_AGENT_DAMAGED. */
  committedRows(keys: readonly ByteString[]): Promise<Rows>;
  /** Fails the run, because `error` keeps it from making the changes of `entry` again. */
  failRestoring(entry: Entry, error: unknown): void;
}

/** A stored change of `entry`. See `TimedChange`. */
interface PendingChange {
  readonly entry: Entry;
  readonly after: number;
  readonly sequence: number;
  /** The key of the committed row that `restore` needs. */
  readonly rowKey?: ByteString | undefined;
  restore(committed: Rows): void;
}

/** The changes that one history has yet to make. */
export class ChangeReplay {
  /** Set until the rows that the changes depend on have been read. Never rejects. */
  loading: Promise<void> | undefined;
  readonly #run: ReplayedRun;
  /** The last one first. */
  readonly #pending: PendingChange[];
  #committed: Rows = new Map();

  /** Undefined if these entries have no changes that the transaction lacks. */
  static of(run: ReplayedRun, entries: readonly Entry[]): ChangeReplay | undefined {
    const lacking = entries.filter((entry) => !run.changedBy.has(entry));
    const pending = [
      ...formerChangesOf(run, lacking),
      ...lacking.flatMap((entry) => changesOf(run, entry)),
    ];
    return pending.length === 0 ? undefined : new ChangeReplay(run, pending);
  }

  private constructor(run: ReplayedRun, pending: PendingChange[]) {
    this.#run = run;
    this.#pending = pending.sort((a, b) => a.after - b.after || a.sequence - b.sequence).reverse();
    const keys = pending.flatMap(({ rowKey }) => rowKey ?? []);
    if (keys.length > 0) this.loading = this.#load([...new Set(keys)]);
  }

  async #load(keys: readonly ByteString[]): Promise<void> {
    try {
      this.#committed = await this.#run.committedRows(keys);
      this.loading = undefined;
    } catch (error) {
      this.#run.failRestoring(this.#pending[0].entry, error);
    }
  }

  /** Whether any change preceded the outcome `order`. */
  hasAnyBefore(order: number): boolean {
    return (this.#pending.at(-1)?.after ?? order) < order;
  }

  /** Makes the changes that preceded the outcome `order`. Returns false if that has failed the run. */
  restoreBefore(order: number): boolean {
    if (this.loading !== undefined) return false;
    while (this.hasAnyBefore(order)) {
      const { entry, restore } = this.#pending.pop() as PendingChange;
      try {
        restore(this.#committed);
      } catch (error) {
        this.#run.failRestoring(entry, error);
        return false;
      }
      this.#run.changedBy.add(entry);
    }
    return true;
  }
}

function changesOf(run: ReplayedRun, entry: Entry): PendingChange[] {
  return decodeChanges(run.codec, entry).map(({ after, sequence, change }) => ({
    entry,
    after,
    sequence,
    rowKey: change.type === "row" && change.expected !== undefined ? change.key : undefined,
    restore: (committed) => restoreChange(run, change, committed),
  }));
}
