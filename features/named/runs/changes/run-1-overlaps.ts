/**
 * A step that was interrupted in a run of format 1 runs again. But the stored changes of the steps that
 * overlapped it may already include some of its own, as in a counter that they share. Those must count once.
 */
import { isDeepStrictEqual } from "node:util";
import { applyEdits, EditType } from "../../../../base/api/protocol/edits.ts";
import type { StatePath } from "../../state/state-outline.ts";
import { isObject } from "../../state/state-tree.ts";
import type { Entry } from "../stored/records.ts";
import {
  type Delta,
  type FormerChanges,
  type FormerRun,
  type FormerWrite,
  lastResultOf,
  ownChangesOf,
} from "./run-1-changes.ts";
import { changedError, nameOf, pathOf, placeIn } from "./state-changes.ts";
import type { TimedChange } from "./stored-changes.ts";

/** What this file needs of a `Run`. */
interface OverlappingRun extends FormerRun {
  readonly tree: { entriesIn(parent: number): Entry[] };
  failRestoring(entry: Entry, error: unknown): void;
}

/** One such step. It fails the run where the stored data do not show which changes were the step's. */
export class FormerOverlap {
  readonly #run: OverlappingRun;
  readonly #entry: Entry;
  /** The writes that the state has, and that the step has not repeated yet, in their order. */
  #writes: FormerWrite[] = [];
  /** The changes of its finished siblings, if nothing says what the step had contributed to them. */
  readonly #contested: FormerChanges[] = [];
  /** The writes whose `before` is in the state now, with the true values. */
  #shown: [write: FormerWrite, actual: unknown][] = [];

  constructor(run: OverlappingRun, entry: Entry) {
    this.#run = run;
    this.#entry = entry;
    const { seen = 0, position, parent } = entry;
    const finished = run.tree.entriesIn(parent).filter(({ order = 0 }) => order > seen);
    const result = lastResultOf(run, run.tree.entriesIn(parent), seen);
    if (result === undefined) {
      this.#contested = finished.flatMap((sibling) => ownChangesOf(run.codec, sibling) ?? []);
      return;
    }
    const isOwn = (write: { readonly position: number }): boolean => write.position === position;
    this.#writes = result.keptWrites?.filter(isOwn) ?? [];
    for (const { row, isOfFailedAttempt, delta } of Object.values(result.undo ?? {}).filter(isOwn))
      if (row !== undefined || isOfFailedAttempt) this.#fail(row ? "a row" : "the state");
      else this.#addWrites(delta, []);
  }

  #addWrites(delta: Delta, path: StatePath): void {
    for (const [key, inner] of delta.members ?? []) this.#addWrites(inner, [...path, key]);
    if (delta.members !== undefined) return;
    if (delta.type !== "value" || isObject(delta.after)) this.#fail(nameOf(path));
    else this.#writes.push({ ...delta, path });
  }

  /** Before the step's code runs, gives the state the values that this code first found. */
  show(): void {
    for (const write of this.#writes) {
      if (this.#shown.some(([{ path }]) => isDeepStrictEqual(path, write.path))) continue;
      this.#shown.push([write, this.#valueAt(write.path)]);
      this.#set(write.path, write.before);
    }
  }

  /** After the step's code has run, puts the true values back. */
  hide(): void {
    for (const [{ path, before }, actual] of this.#shown.splice(0)) {
      const present = this.#valueAt(path);
      this.#set(path, actual);
      if (isDeepStrictEqual(present, before)) continue;
      const own = this.#writes.filter((write) => isDeepStrictEqual(write.path, path));
      const repeated = own.slice(0, own.findIndex(({ after }) => after === present) + 1);
      if (repeated.length === 0) this.#fail(nameOf(path));
      this.#writes = this.#writes.filter((write) => !repeated.includes(write));
    }
  }

  /** Call it with the step's changes when it has ended. */
  check(changes: readonly TimedChange[]): void {
    const rows = this.#contested.flatMap(({ others }) => others);
    // An insertion into a list does not depend on the list's other items.
    const paths = this.#contested
      .flatMap(({ edits }) => edits.filter(([type]) => type === EditType.SET))
      .map(pathOf);
    for (const { change } of changes) {
      if (change.type === "row" && change.expected !== undefined)
        if (rows.some((row) => row.type === "row" && row.key === change.key)) this.#fail("a row");
      for (const path of change.type === "state" ? change.edits.map(pathOf) : [])
        if (paths.some((outer) => isDeepStrictEqual(outer, path.slice(0, outer.length))))
          this.#fail(nameOf(path));
    }
  }

  #valueAt(path: StatePath): unknown {
    return placeIn(this.#run.transaction.activation.state, path)[1];
  }

  #set(path: StatePath, value: unknown): void {
    const { activation } = this.#run.transaction;
    const parents = path.map((_, depth) => this.#valueAt(path.slice(0, depth)) as object);
    const edit = value === undefined ? [EditType.DELETE, ...path] : [EditType.SET, ...path, value];
    activation.state = applyEdits(activation.state, [edit], new Set(parents));
  }

  #fail(subject: string): void {
    this.#run.failRestoring(this.#entry, changedError(subject));
  }
}
