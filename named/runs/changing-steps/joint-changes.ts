/** What overlapping steps have changed together. See `overlapping-steps.ts`. */
import { EditType } from "../../../api/protocol/edits.ts";
import { type ScheduleEntry, withCall } from "../../schedules/schedule-table.ts";
import type { ByteString } from "../../stores/ordered-keys.ts";
import type { RowWrite } from "../../stores/row-writes.ts";
import type { Entry } from "../stored/records.ts";
import { pathsOf } from "./deltas.ts";
import { ExtremeValues, type Subtraction } from "./extreme-values.ts";
import { type KeptWrite, KeptWrites, keepWrites, type UndoneValue } from "./kept-writes.ts";
import type { StoredOrder } from "./output-order.ts";
import { applyPatch, type Patch } from "./patches.ts";
import {
  memberAt,
  PathSet,
  pathOf,
  type StateMember,
  type StatePath,
  withMember,
} from "./state-paths.ts";
import {
  type ChangedRun,
  fingerprintOf,
  isValidFor,
  placesOf,
  type StoredChange,
  type StoredChanges,
} from "./stored-changes.ts";

/** A change by the step at `position`, which has no outcome. */
export interface OpenPatch extends Patch {
  readonly position: number;
  readonly isOfFailedAttempt?: boolean;
}

/** The values in the places that overlapping steps had changed, when one of those steps ended. */
export interface JointResult {
  /** See {@link StoredChanges.mark}. */
  readonly mark: readonly unknown[];
  readonly members: readonly StateMember[];
  readonly rows: readonly RowWrite[];
  /** The fingerprints of the finished steps' changes other than of the state. */
  readonly others: readonly string[];
  /**
   * What open steps had contributed to those values, by `sequence`. A replay undoes it, because it attempts them again.
   * With keys, the difference between two results stays small.
   */
  readonly undo?: Readonly<Record<number, OpenPatch>>;
  readonly subtractions?: readonly Subtraction[] | undefined;
  readonly keptWrites?: readonly KeptWrite[] | undefined;
  /** Whether an open step has written one of the `rows`. */
  readonly hasOpenRow?: boolean;
  /** The ids of the calls that the finished steps had scheduled, and whether each was still in the schedule. */
  readonly scheduled?: readonly (readonly [id: number, exists: boolean])[];
  /** The ids of the open steps' calls that were not. */
  readonly cancelledIds?: readonly unknown[];
  /** Whether several steps have changed one member or row. */
  readonly isShared?: boolean;
  /** Only in that case, or if code has failed. */
  readonly order?: StoredOrder | undefined;
  readonly hasFailedStep?: boolean;
  /** Whether a retry has dropped outcomes before this result, so that it fits only where nothing else does. */
  readonly hasDroppedOutcomes?: boolean;
}

/** The steps of a replay when it restores a result. */
export interface ReplayedSteps {
  /** The positions of those that will be attempted again. */
  readonly interrupted: ReadonlySet<number>;
  /** The positions of those whose failed attempts' changes the replay has already made. */
  readonly repeated: ReadonlySet<number>;
  readonly enclosing: readonly Entry[];
}

/** The places that the steps of one overlap have changed in this attempt of the run. */
export class JointChanges {
  /** Whether code with changes has failed: a step, an attempt, or a step inside one. */
  hasFailedStep = false;
  /** Set when a result is restored. */
  extremes: ExtremeValues | undefined;
  keptWrites: KeptWrites | undefined;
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
  readonly #scheduled = new Map<number, ScheduleEntry>();
  #sharesRow = false;
  readonly #prints: string[] = [];

  constructor(run: ChangedRun, mark: StoredChanges["mark"]) {
    this.#run = run;
    this.#mark = mark;
  }

  /** Notes the changes of a finished step. */
  add(changes: StoredChanges): void {
    const { others } = changes;
    const paths = placesOf(changes);
    this.#sharesRow ||= others.some(
      (change) => change.type === "row" && this.#keys.has(change.key),
    );
    for (const path of paths) if (this.#paths.intersects(path)) this.#shared.add(path);
    for (const path of paths) this.#paths.add(path);
    for (const change of others) {
      if (change.type === "row") this.#keys.add(change.key);
      if (change.type === "schedule")
        for (const call of change.added) this.#scheduled.set(call.id, call);
      this.#changes.push(change);
    }
  }

  /** Notes the places in which a replay restores the values of a failed step. */
  addOverwritten({ edits, others }: StoredChanges): void {
    this.hasFailedStep = true;
    for (const edit of edits) if (edit[0] !== EditType.SPLICE) this.#overwritten.add(pathOf(edit));
    for (const change of others) if (change.type === "row") this.#overwrittenKeys.add(change.key);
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

  /** Returns the patches that the result depends on, and extends it to all members that those change. */
  #include(patches: Readonly<Record<number, OpenPatch>>): Record<number, OpenPatch> {
    const left = new Set(Object.values(patches).filter(({ row }) => row === undefined));
    for (let size = 0; size !== left.size; ) {
      size = left.size;
      for (const patch of left) {
        const paths = pathsOf(patch.delta);
        if (!paths.some((path) => this.#paths.intersects(upToIndex(path)))) continue;
        for (const path of [...paths, ...(patch.replaced ?? [])]) this.#paths.add(path);
        left.delete(patch);
      }
    }
    const isIncluded = (patch: OpenPatch): boolean =>
      patch.row ? this.#keys.has(patch.row.key) : !left.has(patch);
    return Object.fromEntries(Object.entries(patches).filter(([, patch]) => isIncluded(patch)));
  }

  /** Whether several steps have changed one of the members that these changes edit. */
  isShared({ edits }: StoredChanges): boolean {
    return edits.some((edit) => this.#shared.intersects(pathOf(edit)));
  }

  /** It refers to the live state, so encode it at once. `open` and `openChanges` are what the open steps have written. */
  result(
    open: Readonly<Record<number, OpenPatch>>,
    openChanges: readonly StoredChange[],
  ): JointResult | undefined {
    const undo = this.#include(open);
    const { activation, rowWrites, newSchedule } = this.#run.transaction;
    const members = this.#paths.outermost().map((path) => memberAt(activation.state, path));
    // Replacing the whole state would detach the action's references to it. A failed step does that anyway.
    if (!this.hasFailedStep && members.some(([path]) => path.length === 0)) return undefined;
    const rows = Array.from(this.#keys, (key): RowWrite => [key, rowWrites?.get(key)]);
    const ids = new Set(newSchedule?.calls.map(({ id }) => id));
    return {
      mark: this.#mark,
      members,
      rows,
      others: this.#others,
      undo,
      subtractions: this.extremes?.candidates,
      scheduled: Array.from(this.#scheduled.keys(), (id) => [id, ids.has(id)]),
      isShared: this.#sharesRow || this.#shared.intersects([]),
      keptWrites: this.keptWrites?.pending,
      hasOpenRow: openChanges.some((change) => change.type === "row" && this.#keys.has(change.key)),
      cancelledIds: openChanges
        .flatMap((change) => (change.type === "schedule" ? change.added : []))
        .flatMap(({ id }) => (ids.has(id) ? [] : id)),
      hasFailedStep: this.hasFailedStep,
    };
  }

  /** Restores a stored result, and returns whether all of it applied. */
  restore(joint: JointResult, steps: ReplayedSteps): boolean {
    const { codec, transaction } = this.#run;
    if (!isValidFor(this.#run, joint.mark)) return false;
    this.hasFailedStep ||= joint.hasFailedStep === true;
    const prints = joint.rows.map(([key, value]) =>
      fingerprintOf(codec, { type: "row", key, value }),
    );
    const known = new Set([...joint.others, ...prints]);
    const covered = new PathSet(joint.members.map(([path]) => path));
    // Steps that now write elsewhere or send other values, such as new random ids, would contradict the stored result.
    // Then only the members that failed steps have overwritten are restored, which have old values in any case.
    const isSame =
      !joint.hasDroppedOutcomes &&
      this.#paths.outermost().every((path) => covered.covers(path)) &&
      this.#others.every((each) => known.has(each));
    const members = joint.members.filter(([path]) => isSame || this.#overwritten.covers(path));
    const rows = joint.rows.filter(([key]) => isSame || this.#overwrittenKeys.has(key));
    for (const member of members) {
      transaction.hasState = true;
      transaction.activation.state = withMember(transaction.activation.state, member);
      this.#paths.add(member[0]);
    }
    for (const [key, value] of rows) {
      transaction.writeRow(key, value);
      this.#keys.add(key);
    }
    if (isSame) this.#restoreSchedule(joint);
    const undo = Object.values(joint.undo ?? {}).filter(
      (it) => !(it.isOfFailedAttempt && steps.repeated.has(it.position)),
    );
    const undone = this.#undo({ ...joint, members, rows }, undo);
    const mayKeep =
      isSame && !joint.hasOpenRow && undo.every(({ position }) => steps.interrupted.has(position));
    this.#keep({ ...joint, members }, mayKeep ? keepWrites(this.#run, undone) : [], steps);
    return isSame;
  }

  /** The steps may have cancelled each other's calls in another order. */
  #restoreSchedule({ scheduled = [] }: JointResult): void {
    const { transaction } = this.#run;
    // Another call may have used these ids before a retry.
    const { lastId } = transaction.activation.schedule;
    if (
      scheduled.length === 0 ||
      !scheduled.every(([id]) => id > lastId && this.#scheduled.has(id))
    )
      return;
    const { schedule } = transaction;
    const exists = new Map(scheduled);
    const calls = schedule.calls.filter(({ id }) => exists.get(id) !== false);
    for (const { id } of calls) exists.delete(id);
    const missing = [...this.#scheduled.values()].filter(({ id }) => exists.get(id));
    if (missing.length > 0 || calls.length < schedule.calls.length)
      transaction.schedule = missing.reduce(withCall, { ...schedule, calls });
  }

  #keep(joint: JointResult, writes: readonly KeptWrite[], steps: ReplayedSteps): void {
    for (const write of writes)
      write.isCancelledId = joint.cancelledIds?.includes(write.after) === true;
    if (writes.length > 0) this.extremes = new ExtremeValues(this.#run, joint.subtractions);
    const paths = new PathSet(joint.members.map(([path]) => path));
    const earlier = joint.keptWrites?.filter(({ path }) => paths.covers(path)) ?? [];
    this.keptWrites = new KeptWrites(this.#run, [...writes, ...earlier], steps.enclosing);
    for (const { position } of earlier)
      if (!steps.interrupted.has(position)) this.keptWrites.onEnded(position);
  }

  #undo({ members, rows, subtractions }: JointResult, undo: readonly OpenPatch[]): UndoneValue[] {
    const undone: UndoneValue[] = [];
    const paths = new PathSet(members.map(([path]) => path));
    const keys = new Set(rows.map(([key]) => key));
    const extremes = new ExtremeValues(this.#run, subtractions);
    for (const patch of undo.toReversed()) {
      const { row, position } = patch;
      if (row !== undefined && !keys.has(row.key)) continue;
      const replaced = new PathSet(patch.replaced);
      const visited = new PathSet();
      applyPatch(this.#run, patch, {
        isUndo: true,
        includes: (path: StatePath) => row !== undefined || paths.covers(path),
        onSum: (path, sum) => extremes.onUndone(position, row, path, sum),
        onValue(path, delta, present) {
          const isOutOfReach = row !== undefined || visited.covers(path);
          const isReplaced = replaced.covers(path);
          visited.add(path);
          undone.push({ position, path, delta, present, isOutOfReach, isReplaced });
        },
      });
    }
    this.extremes = extremes;
    return undone;
  }
}

/** The list that a member is in, or else the member. An item may have another index by now. */
function upToIndex(path: StatePath): StatePath {
  const depth = path.findIndex((key) => typeof key === "number");
  return depth < 0 ? path : path.slice(0, depth);
}
