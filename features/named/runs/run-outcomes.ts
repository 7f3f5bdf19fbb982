import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { copyThrown, isOwnError } from "../../../base/api/secrets/error-copy.ts";
import { leftOut, type UseHandler, withUseHandler } from "../../../mailbox/values/stand-ins.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { Transaction } from "../transaction.ts";
import { type ChangeWatch, fieldsReadBy, type WatchedStep } from "./changes/change-watch.ts";
import { dropFormerChanges } from "./changes/run-1-changes.ts";
import { encodeChanges } from "./changes/stored-changes.ts";
import { forgetTimers } from "./entry-timers.ts";
import type { Wait } from "./operation.ts";
import type { RunStorage } from "./run-storage.ts";
import { encodePartially } from "./stored/partial-results.ts";
import {
  type Entry,
  isEffect,
  MAX_ENTRIES,
  MAX_HISTORY_BYTES,
  MAX_OUTCOME_BYTES,
} from "./stored/records.ts";
import type { StoredErrors } from "./stored/stored-errors.ts";

interface OutcomeParts {
  readonly codec: StateCodec;
  readonly errors: StoredErrors;
}

/** What the outcomes need of their run. */
interface RecordingRun {
  readonly transaction: Transaction;
  readonly changes: ChangeWatch | undefined;
  readonly changedBy: Set<Entry>;
  readonly tree: { allIn(step: Entry): Set<Entry> };
  readonly storage: Pick<RunStorage, "log" | "writeOutcome">;
  readonly isRecorded: boolean;
  readonly size: number;
  bytes: number;
  wallMs(): number;
  touch(entry: Entry): void;
  refuse(code: string, problem: string): MeshError;
}

/** A step or tool, whose changes are watched. */
interface ChangingWait {
  readonly entry: Entry | undefined;
  readonly watched: WatchedStep | undefined;
}

/** Encodes the results, errors and changes of a run's operations into their entries, and decodes them for a replay. */
export class RunOutcomes {
  readonly #parts: OutcomeParts;
  readonly #run: RecordingRun;
  /** The stored form of the steps' outcomes that are not in their entries yet. */
  #encoded: WeakMap<object, Uint8Array> | undefined;

  constructor(parts: OutcomeParts, run: RecordingRun) {
    this.#parts = parts;
    this.#run = run;
  }

  /**
   * What the action gets of the result of the step `name`, which equals what a replay would decode. A part that cannot be
   * stored becomes a stand-in, whose use fails the run. Never throws.
   */
  resultOf(value: unknown, name: string): unknown {
    if (typeof value === "number" || typeof value === "boolean" || value === undefined)
      return value;
    const bytes = encodeResult(value, `step(${JSON.stringify(name)})`);
    return this.#remember(this.#decodeResult(bytes), bytes);
  }

  /** What the action gets of a step's error, which equals what a replay would decode. Never throws. */
  errorOf(thrown: unknown): unknown {
    // The runtime recognizes some of its own errors by their identity.
    if (isOwnError(thrown)) return thrown;
    const { errors } = this.#parts;
    const bytes = errors.encode(thrown);
    return this.#remember(
      withUseHandler(this.#onUse, () => errors.decode(bytes, true)),
      bytes,
    );
  }

  #remember(outcome: unknown, bytes: Uint8Array): unknown {
    if (Object(outcome) !== outcome) return outcome;
    this.#encoded ??= new WeakMap();
    this.#encoded.set(outcome as object, bytes);
    return outcome;
  }

  #decodeResult(bytes: Uint8Array): unknown {
    return withUseHandler(this.#onUse, () => this.#parts.codec.decode(bytes));
  }

  /** A retry would get the same outcome, and a `catch` would take the step for failed. */
  readonly #onUse: UseHandler = (problem, code) => {
    const text = `uses a part of a step's outcome that was not stored, although the step has run: ${problem}`;
    if (this.#run.transaction.isOver) return new MeshError(code, `an action ${text}`);
    return this.#run.refuse(code, text);
  };

  /** Notes the outcome of an operation in its entry, and has it written. */
  record(wait: Wait, isError: boolean, value: unknown): void {
    const run = this.#run;
    const entry = wait.entry as Entry;
    const { type } = entry;
    const isTaken = type === "receive" && value !== undefined;
    entry.isFinal = !isError && (isTaken || (isEffect(type) && !entry.isUnchanged));
    forgetTimers(entry);
    // A retry of the run makes a new request, unless it keeps a task's agent.
    if (entry.requestKey !== undefined && entry.assignedTo === undefined)
      entry.requestKey = undefined;
    const hasRoom =
      run.isRecorded && run.size <= 2 * MAX_ENTRIES && run.bytes <= 2 * MAX_HISTORY_BYTES;
    if (hasRoom) this.note(entry, isError, value);
    if (hasRoom && (type === "step" || type === "tool")) {
      this.noteChanges(wait);
      const reads = fieldsReadBy(wait.watched);
      if (reads.length > 0) entry.reads = reads;
    }
    if (!hasRoom) {
      // This history will never be replayed, so drop its entries to keep it from growing without limit.
      if (run.storage.log === undefined) wait.history.entries.length = 0;
      return;
    }
    entry.endedMs = run.wallMs();
    run.storage.writeOutcome(wait);
  }

  /** Puts a value or an error into an entry. */
  note(entry: Entry, isError: boolean, value: unknown): void {
    const { codec, errors } = this.#parts;
    const isObject = !isError && Object(value) === value;
    // Used once, because the action may change the object later.
    const encoded = this.#encoded?.get(value as object);
    this.#encoded?.delete(value as object);
    entry.error = isError ? (encoded ?? errors.encode(value)) : undefined;
    entry.bytes = isObject ? (encoded ?? codec.copyOf(value, "result")) : undefined;
    entry.value = isError || isObject ? undefined : value;
    this.#run.bytes += entry.bytes?.length ?? (typeof value === "string" ? value.length : 0);
    this.#run.touch(entry);
  }

  /** Puts what a tool has changed so far into its entry. */
  noteChanges(wait: ChangingWait): void {
    const entry = wait.entry as Entry;
    const { watched } = wait;
    if (watched?.changes !== undefined) this.#run.changes?.end(watched);
    dropFormerChanges(entry);
    const changeList = encodeChanges(this.#parts.codec, entry, watched?.changes);
    if (changeList === entry.changeList) return;
    this.#run.bytes += (changeList?.length ?? 0) - (entry.changeList?.length ?? 0);
    entry.changeList = changeList;
    this.#run.changedBy.add(entry);
  }

  /** The same between the attempts of a step, which then has the changes of the steps inside it. */
  noteFailedChanges(wait: ChangingWait): void {
    this.noteChanges(wait);
    for (const inner of this.#run.tree.allIn(wait.entry as Entry)) {
      dropFormerChanges(inner);
      inner.changeList &&= undefined;
      this.#run.touch(inner);
    }
  }

  /** The recorded outcome; throws a recorded error. */
  outcomeOf({ type, value, bytes, error }: Entry): unknown {
    const { codec, errors } = this.#parts;
    if (error !== undefined) throw withUseHandler(this.#onUse, () => errors.decode(error));
    if (bytes === undefined) return value;
    // The first attempt got the answer of a call as a message, whose stand-ins only throw.
    const copy = new Uint8Array(bytes);
    return type === "step" ? this.#decodeResult(copy) : codec.decode(copy);
  }
}

/** The stored form of a step's result. If the result as a whole cannot be stored, that of a stand-in for it. */
function encodeResult(value: unknown, root: string): Uint8Array {
  let standIn: object;
  try {
    const bytes = encodePartially(value, root);
    if (bytes.length <= MAX_OUTCOME_BYTES) return bytes;
    const problem = `${root} has ${bytes.length} bytes, and the limit is ${MAX_OUTCOME_BYTES}; return a reference to the data`;
    standIn = leftOut(problem, { code: "MESH_STEP_LIMIT" });
  } catch (error) {
    standIn = leftOut(`${root} cannot be copied: ${thrownMessage(copyThrown(error), 200)}`);
  }
  return encodePartially(standIn, root);
}
