/**
 * A replay cannot undo an interrupted step's `state.next++` if other steps have drawn ids since. So it keeps that write.
 * While the step's code runs again, the field has the value that the step first saw, until the step has repeated the write.
 */
import { isObject } from "../../state/state-tree.ts";
import type { Entry } from "../stored/records.ts";
import { isAbsent, isAmount, type ValueDelta } from "./deltas.ts";
import { type PatchedRun, valueIn } from "./patches.ts";
import { memberAt, PathSet, type StateMember, type StatePath, withMember } from "./state-paths.ts";

/** A write of a primitive by the step at `position`. The state has it, but the step has not repeated it yet. */
export interface KeptWrite {
  readonly position: number;
  readonly path: StatePath;
  /** Missing if the write has created the field. */
  before?: unknown;
  readonly after: unknown;
  /** Whether `after` is the id of a call that the step had scheduled, and that other code has cancelled. */
  isCancelledId?: boolean;
  /** What the step's code has done with the field so far. Not detected in a `Map` or for a missing field. */
  wasRead?: boolean;
  wasSet?: boolean;
}

/** A value that the undoing of an open step has come across. */
export interface UndoneValue {
  readonly position: number;
  readonly path: StatePath;
  readonly delta: ValueDelta;
  readonly present: unknown;
  /** Whether it is in a row, or in an object that the step has created. */
  readonly isOutOfReach: boolean;
  /** Whether the step has replaced an object around it. */
  readonly isReplaced: boolean;
}

/** The kept writes of one overlap. */
export class KeptWrites {
  /** Those of one step and field are in their original order. */
  pending: KeptWrite[];
  /** The steps around the overlap, innermost first. */
  readonly enclosing: readonly Entry[];
  readonly #run: PatchedRun;
  /** The writes whose `before` is in the state now, with the true values. */
  readonly #shown = new Map<KeptWrite, unknown>();
  readonly #unwatch: (() => void)[] = [];

  constructor(run: PatchedRun, pending: KeptWrite[], enclosing: readonly Entry[]) {
    this.#run = run;
    this.pending = pending;
    this.enclosing = enclosing;
  }

  get isShown(): boolean {
    return this.#shown.size > 0;
  }

  /** Call it before code inside these steps runs. Returns whether it may have changed the state. */
  switchTo(steps: readonly Entry[]): boolean {
    const wasShown = this.isShown;
    this.unwatch();
    for (const [write, actual] of this.#shown) this.#hide(write, actual);
    this.#shown.clear();
    const paths = new PathSet();
    for (const write of this.pending) {
      const { position, path } = write;
      if (paths.covers(path) || !steps.some((step) => step.position === position)) continue;
      paths.add(path);
      const actual = this.#valueAt(path);
      if (actual === undefined || isObject(actual)) continue;
      this.#shown.set(write, actual);
      this.#set("before" in write ? [path, write.before] : [path]);
    }
    return wasShown || this.isShown;
  }

  /** Notes the step's accesses, which tell `total += x` from `total = x` if `x` differs this time. */
  watch(): void {
    for (const write of this.#shown.keys()) {
      const parent = this.#valueAt(write.path.slice(0, -1));
      const key = write.path.at(-1) as string;
      if (write.wasSet || !isObject(parent) || !Object.hasOwn(parent, key)) continue;
      let value: unknown = Reflect.get(parent, key);
      const get = (): unknown => {
        write.wasRead ||= !write.wasSet;
        return value;
      };
      const set = (next: unknown): void => {
        write.wasSet = true;
        value = next;
      };
      Reflect.defineProperty(parent, key, { get, set });
      this.#unwatch.push(() => {
        if (Reflect.getOwnPropertyDescriptor(parent, key)?.get === get)
          Reflect.defineProperty(parent, key, { value, writable: true });
      });
    }
  }

  /** Call it before the runtime itself reads the state. */
  unwatch(): void {
    for (const unwatch of this.#unwatch.splice(0)) unwatch();
  }

  /** Subtracts the amounts that a step has not added again. Call it when the step has its outcome. */
  onEnded(position: number): void {
    for (const write of this.pending.filter((each) => each.position === position)) {
      const sum = correctedSum(write, write.before, this.#valueAt(write.path));
      if (sum !== undefined) this.#set([write.path, sum]);
    }
    this.pending = this.pending.filter((each) => each.position !== position);
  }

  #hide(write: KeptWrite, actual: unknown): void {
    const { path, before, after } = write;
    const value = this.#valueAt(path);
    const sum = isSum(write) ? correctedSum(write, value, actual) : undefined;
    const isUntouched = Object.is(value, before) && !write.wasSet;
    // A stored write can be made of several.
    const isUnderWay = sum !== undefined && isBetween(value, before, after);
    if (isUnderWay) write.before = value;
    else if (!isUntouched) this.pending = this.pending.filter((each) => each !== write);
    if (isUntouched || isUnderWay || Object.is(value, after)) this.#set([path, actual]);
    else if (sum !== undefined) this.#set([path, sum]);
    if (write.isCancelledId && value === after) this.#cancel(after);
  }

  #cancel(id: unknown): void {
    const { transaction } = this.#run;
    const table = transaction.newSchedule;
    if (table !== undefined)
      transaction.schedule = { ...table, calls: table.calls.filter((call) => call.id !== id) };
  }

  #valueAt(path: StatePath): unknown {
    const [found, value] = memberAt(valueIn(this.#run, undefined), path);
    return found.length === path.length ? value : undefined;
  }

  #set(member: StateMember): void {
    withMember(valueIn(this.#run, undefined), member);
  }
}

/**
 * Restores the `undone` values, last first, that other code had changed since, and returns their writes. It keeps all or
 * none, because a step would otherwise compute one value from an outdated other.
 */
export function keepWrites(run: PatchedRun, undone: readonly UndoneValue[]): KeptWrite[] {
  const paths = new PathSet();
  const members: StateMember[] = [];
  const writes: KeptWrite[] = [];
  for (const value of undone) {
    const { position, path, delta, present } = value;
    const isKnown = paths.covers(path);
    if (isObject(delta.after) || (!isKnown && Object.is(present, delta.after))) continue;
    if (!isKnown && isAbsent(present)) continue;
    if (!canKeep(run, value)) return [];
    if (!isKnown) members.push([path, present]);
    paths.add(path);
    const before = "before" in delta && { before: delta.before };
    writes.push({ position, path, ...before, after: delta.after });
  }
  for (const member of members) withMember(valueIn(run, undefined), member);
  return writes.reverse();
}

function canKeep(run: PatchedRun, value: UndoneValue): boolean {
  const { path, delta, present, isOutOfReach, isReplaced } = value;
  if (isOutOfReach || path.length === 0 || [present, delta.before].some(isObject)) return false;
  const parents = path.map((_, i) => memberAt(valueIn(run, undefined), path.slice(0, i))[1]);
  // An item of a list may move.
  if (parents.some((parent) => Array.isArray(parent) || !isObject(parent))) return false;
  const canWatch = "before" in delta && !isReplaced && !(parents.at(-1) instanceof Map);
  return canWatch || Math.abs(Number(amountOf(delta.before, delta.after) ?? 1)) === 1;
}

/** Where no access is detected, only changes by 1 are kept. Those are counts, so another value is an assignment. */
function isSum({ wasRead, wasSet, before, after }: KeptWrite): boolean {
  return wasRead === true && (wasSet || Math.abs(Number(amountOf(before, after))) !== 1);
}

/** The true value if the step has got to `value` this time. Undefined unless these are amounts. */
function correctedSum({ after }: KeptWrite, value: unknown, actual: unknown): unknown {
  const missing = amountOf(value, after);
  return missing === undefined ? undefined : amountOf(missing, actual);
}

function amountOf(from: unknown, to: unknown): number | bigint | undefined {
  if (isAmount(to) && isAmount(from ?? 0)) return to - ((from ?? 0) as number);
  if (typeof to !== "bigint" || typeof (from ?? 0n) !== "bigint") return undefined;
  return to - ((from ?? 0n) as bigint);
}

function isBetween(value: unknown, from: unknown, to: unknown): boolean {
  const share = Number(amountOf(from, value)) / Number(amountOf(from, to));
  return share >= 0 && share < 1;
}
