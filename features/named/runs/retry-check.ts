/**
 * A retry reuses the results of finished steps, but reads the present state. So it fails if another call has changed a
 * field on which such a step may have depended. The history has the fields that were read inside steps. The code outside
 * them runs again, so its reads are noticed in the retry itself.
 */
import type { StateCodec } from "../state/state-codec.ts";
import type { Transaction } from "../transaction.ts";
import { fieldsIn, WHOLE_STATE, watchFields } from "./changes/field-reads.ts";
import { digestOf, type Entry, type FieldDigests, type StoredRun } from "./stored/records.ts";

const DIGEST_LENGTH = 8;

/** How the errors of a retry end. */
export const ACCEPT_OR_CANCEL =
  "check what it has done, and then cancel the run, or accept the change with `runs replay`";

/** What a check needs of its `Run`. */
interface RetriedRun {
  readonly transaction: Transaction;
  readonly codec: StateCodec;
  refuse(code: string, problem: string): void;
}

/** Whether a retry reuses the entry's outcome without comparing what was asked. */
function isUncompared({ type, request, order }: Entry): boolean {
  if (order === undefined) return false;
  return type === "step" || type === "tool" || (type === "request" && request === undefined);
}

/** The digests of the agent's committed fields, if a retry with these entries would need them. */
export function fieldDigestsFor(
  { transaction, codec }: RetriedRun,
  entries: readonly Entry[],
): FieldDigests | undefined {
  const { activation, kind, action } = transaction;
  // The actions of this package, such as a chat's, expect that other calls come between their attempts.
  if (!kind.codeHashes.has(action) || !entries.some(isUncompared)) return undefined;
  const state = activation.committedState();
  const digest = (value: unknown): string =>
    digestOf(codec.view(codec.encode(value, "state"))).slice(0, DIGEST_LENGTH);
  const fields = fieldsIn(state)?.map((field) => [field, digest(Object(state)[field])] as const);
  return fields ?? [[WHOLE_STATE, digest(state)]];
}

/** Checks one retry of a run whose agent's state has changed. */
export class RetryCheck {
  /** Whether the retry has passed all finished steps. */
  isPassed = false;
  readonly #run: RetriedRun;
  /** The changed fields, without those that the retry has overwritten. */
  readonly #changed: Set<string>;
  /** The finished steps that the retry has not passed yet. */
  readonly #ahead: Set<Entry>;
  readonly #unwatch: (() => void) | undefined;

  /** Call it before the action begins. */
  constructor(run: RetriedRun, { call, entries }: StoredRun) {
    const before = new Map(call.fields);
    const now = new Map(fieldDigestsFor(run, entries));
    const fields = [...before.keys(), ...now.keys()];
    const finished = entries.filter(isUncompared);
    const positions = new Set(finished.map(({ position }) => position));
    this.#run = run;
    this.#changed = new Set(fields.filter((field) => before.get(field) !== now.get(field)));
    this.#ahead = new Set(finished.filter(({ parent }) => !positions.has(parent)));
    if (this.#changed.has(WHOLE_STATE)) return;
    const state = run.transaction.activation.state as object;
    this.#unwatch = watchFields(state, [...this.#changed], (field, use) => {
      if (use === "write") this.#changed.delete(field);
      else this.#refuse(field, [...this.#ahead][0]);
    });
  }

  /** Call it before the action gets a stored outcome. */
  onReplayed(entry: Entry): void {
    if (this.#ahead.delete(entry)) this.#check(entry);
    if (this.#ahead.size === 0) this.onReplayEnd();
  }

  /** Call it before any operation starts. The steps that are left are inside unfinished ones. */
  onReplayEnd(): void {
    if (this.isPassed) return;
    for (const entry of this.#ahead) this.#check(entry);
    this.isPassed = true;
    this.close();
  }

  /** Leaves the state's fields as they were. */
  close(): void {
    this.#unwatch?.();
  }

  #check(entry: Entry): void {
    const { reads = [] } = entry;
    if (!this.#changed.has(WHOLE_STATE)) {
      const field = reads.find((each) => this.#changed.has(each) || each === WHOLE_STATE);
      if (field !== undefined) this.#refuse(field, entry);
    } else if (reads.length > 0 || this.#run.transaction.hasState) this.#refuse(WHOLE_STATE, entry);
  }

  #refuse(field: string, { type, name }: Entry): void {
    const subject = field === WHOLE_STATE ? "its state" : `the field ${JSON.stringify(field)}`;
    const problem = `cannot be retried: ${subject} has changed since the run read it and finished its ${type} ${JSON.stringify(name)}; ${ACCEPT_OR_CANCEL}`;
    this.#run.refuse("MESH_REPLAY_DIFFERS", problem);
  }
}
