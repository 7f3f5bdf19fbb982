import { MeshError } from "../../api/actor/errors.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { Transaction } from "../transaction.ts";
import type { ChangeWatch, WatchedStep } from "./changes/change-watch.ts";
import { dropFormerChanges } from "./changes/run-1-changes.ts";
import { encodeChanges } from "./changes/stored-changes.ts";
import { type Entry, MAX_OUTCOME_BYTES } from "./stored/records.ts";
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
  bytes: number;
  touch(entry: Entry): void;
  allIn(step: Entry): Set<Entry>;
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

  constructor(parts: OutcomeParts, run: RecordingRun) {
    this.#parts = parts;
    this.#run = run;
  }

  /**
   * A copy of a result, equal to what a replay would decode. `what` names the result in errors. Throws
   * UnsupportedValueError or MESH_STEP_LIMIT.
   */
  copyOf(value: unknown, what: string): unknown {
    if (typeof value === "number" || typeof value === "boolean" || value === undefined)
      return value;
    const { codec } = this.#parts;
    const length = codec.encode(value, what);
    if (length <= MAX_OUTCOME_BYTES) return codec.decode(codec.view(length));
    const text = `${what} in ${this.#run.transaction.activation.name} has ${length} bytes, and the limit is ${MAX_OUTCOME_BYTES}; return a reference to the data`;
    throw new MeshError("MESH_STEP_LIMIT", text);
  }

  /** Puts a value or an error into an entry. */
  note(entry: Entry, isError: boolean, value: unknown): void {
    const { codec, errors } = this.#parts;
    const isObject = !isError && typeof value === "object" && value !== null;
    entry.error = isError ? errors.encode(value) : undefined;
    entry.bytes = isObject ? codec.copyOf(value, "result") : undefined;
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
    for (const inner of this.#run.allIn(wait.entry as Entry)) {
      dropFormerChanges(inner);
      inner.changeList &&= undefined;
      this.#run.touch(inner);
    }
  }

  /** The recorded outcome; throws a recorded error. */
  outcomeOf({ value, bytes, error }: Entry): unknown {
    if (error !== undefined) throw this.#parts.errors.decode(error);
    return bytes === undefined ? value : this.#parts.codec.decode(new Uint8Array(bytes));
  }
}
