/** What overlapping steps have changed together. See `overlapping-steps.ts`. */
import { EditType } from "../../api/protocol/edits.ts";
import type { ByteString } from "../stores/ordered-keys.ts";
import type { RowWrite } from "../stores/row-writes.ts";
import type { Entry } from "./records.ts";
import { memberAt, PathSet, pathOf, restoreMember, type StateMember } from "./state-paths.ts";
import {
  type ChangedRun,
  fingerprintOf,
  isValidFor,
  type StoredChange,
  type StoredChanges,
} from "./stored-changes.ts";

/** The values in the places that overlapping steps had changed, when one of those steps ended. */
export interface JointResult {
  /** See {@link StoredChanges.mark}. */
  readonly mark: readonly unknown[];
  readonly members: readonly StateMember[];
  readonly rows: readonly RowWrite[];
  /** The fingerprints of the finished steps' changes other than of the state. */
  readonly others: readonly string[];
  /** By position: the sends, events and scheduled calls of the unfinished steps whose changes the values include. */
  readonly unfinished?: ReadonlyMap<number, readonly StoredChange[]>;
  /** The positions of the finished steps inside those. The next attempts must not make their changes again. */
  readonly included?: readonly number[];
  /** The positions of the steps of which an attempt or an inner step has failed. */
  readonly withFailedParts?: readonly number[];
  readonly hasFailedStep?: boolean;
  /** Whether a retry has dropped outcomes before this result, so that it fits only where nothing else does. */
  readonly hasDroppedOutcomes?: boolean;
}

/** The key in `unfinished` for the attempts that earlier crashes have interrupted, and for steps with failed parts. */
const INTERRUPTED = -1;

/** The places that the steps of one overlap have changed in this attempt of the run. */
export class JointChanges {
  hasFailedStep = false;
  /** The {@link JointResult.included} of the result that was restored last. */
  readonly restoredSteps: Set<number> = new Set();
  readonly #included = new Set<number>();
  readonly #withFailedParts = new Set<number>();
  readonly #run: ChangedRun;
  readonly #mark: StoredChanges["mark"];
  readonly #paths = new PathSet();
  /** The members that more than one step has changed. */
  readonly #shared = new PathSet();
  /** The members and rows that failed steps have set or deleted. */
  readonly #overwritten = new PathSet();
  readonly #overwrittenKeys = new Set<ByteString>();
  readonly #keys = new Set<ByteString>();
  readonly #changes: StoredChange[] = [];
  readonly #prints: string[] = [];
  readonly #interrupted: StoredChange[] = [];
  readonly #unfinished = new Map<number, readonly StoredChange[]>();

  constructor(run: ChangedRun, mark: StoredChanges["mark"]) {
    this.#run = run;
    this.#mark = mark;
    this.#unfinished.set(INTERRUPTED, this.#interrupted);
  }

  /** Whether an attempt of one of the steps has failed, or a step inside one. */
  get hasFailedParts(): boolean {
    return this.#withFailedParts.size > 0;
  }

  /** Notes that for the step at `position`. */
  addFailedPart(position: number): void {
    this.#withFailedParts.add(position);
  }

  /** Notes the changes of the finished step at `position`. */
  add(position: number, changes: StoredChanges, hasFailed: boolean): void {
    if (hasFailed) this.addOverwritten(changes);
    this.#unfinished.delete(position);
    for (const path of changes.edits.map(pathOf))
      if (this.#paths.intersects(path)) this.#shared.add(path);
    this.#addPlaces(changes);
    // A replay does not repeat failed attempts, so the result needs their sends, and not only the fingerprints.
    const list = this.#withFailedParts.has(position) ? this.#interrupted : this.#changes;
    for (const change of changes.others)
      (change.type === "row" ? this.#changes : list).push(change);
  }

  /** Notes the places in which a replay restores the values of a failed step. */
  addOverwritten({ edits, others }: StoredChanges): void {
    this.hasFailedStep = true;
    for (const edit of edits) if (edit[0] !== EditType.SPLICE) this.#overwritten.add(pathOf(edit));
    for (const change of others) if (change.type === "row") this.#overwrittenKeys.add(change.key);
  }

  /** The finished step at `position` makes its changes again, in the next attempt of the step that it is inside of. */
  exclude(position: number): void {
    this.restoredSteps.delete(position);
    this.#included.delete(position);
  }

  /** Whether a failed step has left a value that only a stored result can correct. */
  get needsResult(): boolean {
    return this.#overwritten.outermost().length + this.#overwrittenKeys.size > 0;
  }

  /** See {@link JointResult.others}. They are computed late, because a step that runs alone needs none. */
  get #others(): readonly string[] {
    for (const change of this.#changes.splice(0))
      this.#prints.push(fingerprintOf(this.#run.codec, change));
    return this.#prints;
  }

  /** Includes all changes so far of the running step at `position`, with those of the `finished` steps inside it. */
  addUnfinished(position: number, changes: StoredChanges, finished: readonly Entry[]): void {
    for (const each of finished) this.#included.add(each.position);
    this.#addPlaces(changes);
    const others = changes.others.filter(({ type }) => type !== "row");
    if (others.length > 0) this.#unfinished.set(position, others);
  }

  #addPlaces({ edits, others }: StoredChanges): void {
    for (const edit of edits) this.#paths.add(pathOf(edit));
    for (const change of others) if (change.type === "row") this.#keys.add(change.key);
  }

  /** Whether the result depends on these changes of the running step at `position`. */
  dependsOn(position: number, { edits, others }: StoredChanges): boolean {
    return (
      this.#withFailedParts.has(position) ||
      edits.some((edit) => this.#paths.intersects(pathOf(edit))) ||
      others.some((change) => change.type === "row" && this.#keys.has(change.key))
    );
  }

  /** Whether several steps have changed one of the members that these changes edit. */
  isShared({ edits }: StoredChanges): boolean {
    return edits.some((edit) => this.#shared.intersects(pathOf(edit)));
  }

  /** It refers to the live state, so encode it at once. */
  result(): JointResult | undefined {
    const { activation, rowWrites } = this.#run.transaction;
    const members = this.#paths.outermost().map((path) => memberAt(activation.state, path));
    // Replacing the whole state would detach the action's references to it. A failed step does that anyway.
    if (!this.hasFailedStep && members.some(([path]) => path.length === 0)) return undefined;
    const rows = Array.from(this.#keys, (key): RowWrite => [key, rowWrites?.get(key)]);
    return {
      mark: this.#mark,
      members,
      rows,
      others: this.#others,
      unfinished: this.#unfinished,
      included: [...this.#included],
      withFailedParts: [...this.#withFailedParts],
      hasFailedStep: this.hasFailedStep,
    };
  }

  /** Restores a stored result, and returns whether all of it applied. `repeat` makes a send or the like again. */
  restore(joint: JointResult, repeat: (change: StoredChange) => void): boolean {
    const { codec, transaction } = this.#run;
    if (!isValidFor(this.#run, joint.mark)) return false;
    for (const position of joint.withFailedParts ?? []) this.addFailedPart(position);
    this.hasFailedStep ||= joint.hasFailedStep === true;
    const print = (change: StoredChange): string => fingerprintOf(codec, change);
    const unfinished = [...(joint.unfinished?.values() ?? [])].flat();
    const rows = joint.rows.map(([key, value]): StoredChange => ({ type: "row", key, value }));
    const known = new Set([...joint.others, ...unfinished.map(print), ...rows.map(print)]);
    const covered = new PathSet(joint.members.map(([path]) => path));
    // Steps that now write elsewhere or send other values, such as new random ids, would contradict the stored result.
    // Then only the members that failed steps have overwritten are restored, which have old values in any case.
    const isSame =
      !joint.hasDroppedOutcomes &&
      this.#paths.outermost().every((path) => covered.covers(path)) &&
      [...this.#others, ...this.#interrupted.map(print)].every((each) => known.has(each));
    for (const member of joint.members) {
      if (!isSame && !this.#overwritten.covers(member[0])) continue;
      transaction.hasState = true;
      const [path, ...value] = member;
      const holder = { state: transaction.activation.state };
      restoreMember(holder, [["state", ...path], ...value]);
      transaction.activation.state = holder.state;
      this.#paths.add(path);
    }
    for (const [key, value] of joint.rows) {
      if (!isSame && !this.#overwrittenKeys.has(key)) continue;
      transaction.writeRow(key, value);
      this.#keys.add(key);
    }
    if (!isSame) return false;
    this.restoredSteps.clear();
    this.#included.clear();
    for (const position of joint.included ?? []) {
      this.restoredSteps.add(position);
      this.#included.add(position);
    }
    // This replay may already have made some of the unfinished steps' changes.
    const surplus = new Map<string, number>();
    const count = (each: string, by: number): number =>
      surplus.set(each, (surplus.get(each) ?? 0) + by).get(each) as number;
    for (const each of [...this.#others, ...this.#interrupted.map(print)]) count(each, 1);
    for (const each of joint.others) count(each, -1);
    for (const change of unfinished.filter((each) => count(print(each), -1) < 0)) {
      repeat(change);
      this.#interrupted.push(change);
    }
    return true;
  }
}
