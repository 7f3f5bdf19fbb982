import type { ByteString } from "../stores/ordered-keys.ts";
import type { RowWrite } from "../stores/row-writes.ts";
import type { Entry } from "./records.ts";
import {
  memberAt,
  pathOf,
  restoreMember,
  type StateMember,
  type StatePath,
} from "./state-paths.ts";
import {
  type ChangedRun,
  fingerprintOf,
  isValidFor,
  type StoredChanges,
} from "./stored-changes.ts";

/** What overlapping steps had left in the places that they changed, when the action got the last of their outcomes. */
interface JointChanges {
  /** See {@link StoredChanges.mark}. */
  readonly mark: readonly unknown[];
  readonly members: readonly StateMember[];
  readonly rows: readonly RowWrite[];
  /** The fingerprints of their changes other than of the state. */
  readonly others: readonly string[];
}

/**
 * A replay makes the changes of overlapping steps in another order: it runs some steps again, and restores the changes
 * of the failed ones. So the outcome that ends an overlap stores the steps' joint result, and a replay restores that.
 */
export class OverlappingSteps {
  readonly #run: ChangedRun;
  /** The action's own steps whose outcomes it has not got. */
  #open = 0;
  /** The changes of each step, at any depth, since `#open` was 0. */
  #changes: StoredChanges[] = [];
  #hasOverlap = false;

  constructor(run: ChangedRun) {
    this.#run = run;
  }

  /** Call it when the action itself asks for a step. */
  onAsked(): void {
    if (++this.#open > 1) this.#hasOverlap = true;
  }

  /** Call it when a step at any depth begins while another is in progress. */
  onOverlap(): void {
    this.#hasOverlap = true;
  }

  /** Notes what a step has changed in this attempt of the run. */
  add(changes: StoredChanges): void {
    this.#changes.push(changes);
  }

  /** Call it just before the action continues with a step's outcome. Returns what `entry.jointChanges` has to store. */
  onDelivered({ jointChanges }: Entry): JointChanges | undefined {
    if (--this.#open > 0) return undefined;
    const changes = this.#changes.splice(0);
    const hasOverlap = this.#hasOverlap;
    this.#hasOverlap = false;
    if (changes.length === 0) return undefined;
    if (jointChanges === undefined) return hasOverlap ? this.#resultOf(changes) : undefined;
    this.#restore(this.#run.codec.decode(new Uint8Array(jointChanges)) as JointChanges, changes);
    return undefined;
  }

  #resultOf(changes: readonly StoredChanges[]): JointChanges | undefined {
    const { codec, transaction } = this.#run;
    const members: StateMember[] = [];
    const covered = new Set<string>();
    for (const path of pathsOf(changes).sort((a, b) => a.length - b.length)) {
      if (isCovered(path, covered)) continue;
      const member = memberAt(transaction.activation.state, path);
      // Replacing the whole state would detach the action's references to it.
      if (member[0].length === 0) return undefined;
      covered.add(textOf(member[0]));
      members.push(member);
    }
    const others = changes.flatMap((each) => each.others);
    const keys = new Set<ByteString>(others.flatMap((it) => (it.type === "row" ? it.key : [])));
    return {
      mark: changes[0].mark,
      members,
      rows: Array.from(keys, (key) => [key, transaction.rowWrites?.get(key)]),
      others: [...new Set(others.map((change) => fingerprintOf(codec, change)))],
    };
  }

  #restore(joint: JointChanges, changes: readonly StoredChanges[]): void {
    const { codec, transaction } = this.#run;
    const covered = new Set(joint.members.map(([path]) => textOf(path)));
    const known = new Set(joint.others);
    // Steps that now write elsewhere or send other values, such as new random ids, would contradict the stored result.
    const isSame =
      pathsOf(changes).every((path) => isCovered(path, covered)) &&
      changes.every(({ others }) => others.every((it) => known.has(fingerprintOf(codec, it))));
    if (!isSame || !isValidFor(this.#run, joint.mark)) return;
    transaction.hasState ||= joint.members.length > 0;
    for (const member of joint.members) restoreMember(transaction.activation.state, member);
    for (const [key, value] of joint.rows) transaction.writeRow(key, value);
  }
}

function pathsOf(changes: readonly StoredChanges[]): StatePath[] {
  return changes.flatMap(({ edits }) => edits.map(pathOf));
}

/** Whether `covered` has the {@link textOf} this member or of one that contains it. */
function isCovered(path: StatePath, covered: ReadonlySet<string>): boolean {
  return path.some((_, depth) => covered.has(textOf(path.slice(0, depth + 1))));
}

function textOf(path: StatePath): string {
  return JSON.stringify(path.map((key) => `${typeof key} ${String(key)}`));
}
