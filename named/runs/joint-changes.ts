/** What overlapping steps have changed together, and how an entry stores it. See `overlapping-steps.ts`. */
import { applyEdits, type Edit, EditType } from "../../api/protocol/edits.ts";
import type { ByteString } from "../stores/ordered-keys.ts";
import type { RowWrite } from "../stores/row-writes.ts";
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
}

/** An entry's `jointChanges`: a result, or its difference from that of the outcome whose order is `base`. */
export type StoredJoint = (
  | JointResult
  | { readonly base: number; readonly edits: readonly Edit[] }
) & {
  /** The order of the last outcome that the code had got by then. By default, the one before the entry's. */
  readonly delivered?: number;
};

/** The key in `unfinished` for the attempts that earlier crashes have interrupted. */
const INTERRUPTED = -1;

/** The result that was stored with the outcome `order`; undefined if one of its bases is missing. */
export function resultAt(
  joints: ReadonlyMap<number, StoredJoint>,
  order: number,
): JointResult | undefined {
  const edits: (readonly Edit[])[] = [];
  let joint = joints.get(order);
  for (; joint !== undefined && "base" in joint; joint = joints.get(joint.base))
    edits.push(joint.edits);
  return joint && (applyEdits(joint, edits.reverse().flat()) as JointResult);
}

/** The places that the steps of one overlap have changed in this attempt of the run. */
export class JointChanges {
  hasFailedStep = false;
  readonly #run: ChangedRun;
  readonly #mark: StoredChanges["mark"];
  readonly #paths = new PathSet();
  /** The members that more than one step has changed. */
  readonly #shared = new PathSet();
  /** The members that failed steps have set or deleted. */
  readonly #overwritten = new PathSet();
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

  /** Notes the changes of the finished step at `position`. */
  add(position: number, changes: StoredChanges, hasFailed: boolean): void {
    this.hasFailedStep ||= hasFailed;
    this.#unfinished.delete(position);
    for (const edit of changes.edits) {
      const path = pathOf(edit);
      if (this.#paths.intersects(path)) this.#shared.add(path);
      if (hasFailed && edit[0] !== EditType.SPLICE) this.#overwritten.add(path);
    }
    this.#addPlaces(changes);
    for (const change of changes.others) this.#changes.push(change);
  }

  /** See {@link JointResult.others}. They are computed late, because a step that runs alone needs none. */
  get #others(): readonly string[] {
    for (const change of this.#changes.splice(0))
      this.#prints.push(fingerprintOf(this.#run.codec, change));
    return this.#prints;
  }

  /** Includes all changes so far of the running step at `position`. */
  addUnfinished(position: number, changes: StoredChanges): void {
    this.#addPlaces(changes);
    const others = changes.others.filter(({ type }) => type !== "row");
    if (others.length > 0) this.#unfinished.set(position, others);
  }

  #addPlaces({ edits, others }: StoredChanges): void {
    for (const edit of edits) this.#paths.add(pathOf(edit));
    for (const change of others) if (change.type === "row") this.#keys.add(change.key);
  }

  /** Whether the result depends on these changes. */
  intersects({ edits, others }: StoredChanges): boolean {
    return (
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
    // Replacing the whole state would detach the action's references to it.
    if (members.some(([path]) => path.length === 0)) return undefined;
    const rows = Array.from(this.#keys, (key): RowWrite => [key, rowWrites?.get(key)]);
    return { mark: this.#mark, members, rows, others: this.#others, unfinished: this.#unfinished };
  }

  /** Restores a stored result, and returns whether all of it applied. `repeat` makes a send or the like again. */
  restore(joint: JointResult, repeat: (change: StoredChange) => void): boolean {
    const { codec, transaction } = this.#run;
    if (!isValidFor(this.#run, joint.mark)) return false;
    const print = (change: StoredChange): string => fingerprintOf(codec, change);
    const unfinished = [...(joint.unfinished?.values() ?? [])].flat();
    const rows = joint.rows.map(([key, value]): StoredChange => ({ type: "row", key, value }));
    const known = new Set([...joint.others, ...unfinished.map(print), ...rows.map(print)]);
    const covered = new PathSet();
    for (const [path] of joint.members) covered.add(path);
    // Steps that now write elsewhere or send other values, such as new random ids, would contradict the stored result.
    // Then only the members that failed steps have overwritten are restored, which have old values in any case.
    const isSame =
      this.#paths.outermost().every((path) => covered.covers(path)) &&
      this.#others.every((each) => known.has(each));
    for (const member of joint.members) {
      if (!isSame && !this.#overwritten.covers(member[0])) continue;
      transaction.hasState = true;
      restoreMember(transaction.activation.state, member);
      this.#paths.add(member[0]);
    }
    if (!isSame) return false;
    for (const [key, value] of joint.rows) {
      transaction.writeRow(key, value);
      this.#keys.add(key);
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
