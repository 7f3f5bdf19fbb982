import { MeshError } from "../../../base/api/actor/errors.ts";
import type { AgentClock } from "../../../base/api/actor/ports.ts";
import { isRefusal } from "../../../base/api/actor/refusal.ts";
import { isConflict } from "../../../base/api/actor/result.ts";
import { UnsupportedValueError } from "../../../base/api/actor/unsupported-value.ts";
import { ConflictError } from "../../../base/api/named/conflict-error.ts";
import type { CallOrigin } from "../../../base/api/named/kind-context.ts";
import { type Edit, EditType } from "../../../base/api/protocol/edits.ts";
import { diffValues } from "../../../base/api/protocol/value-diff.ts";
import { MAX_DEPTH } from "../../../mailbox/values/max-depth.ts";
import { errorReply } from "../calls/calls.ts";
import { encodeResult } from "../calls/large-results.ts";
import { SnapshotContext } from "../reads/snapshot-context.ts";
import type { NamedThread } from "../thread.ts";
import type { ViewReport } from "./protocol.ts";

const NO_VALUE = Symbol("no value");

/** The `ctx` of a watched read. */
export class WatchContext extends SnapshotContext {
  /** The read has used `ctx.caller`, so other users cannot share its result. */
  isPersonal = false;
  hasReadProgress = false;
  /** The read has used `ctx.local` or `ctx.clock`, which change without a commit. */
  isVolatile = false;
  /** Called whenever the read uses `ctx.local`. */
  onLocal: (() => void) | undefined = undefined;

  override get local(): Record<string, unknown> {
    this.isVolatile = true;
    this.onLocal?.();
    return super.local;
  }

  override set local(local: Record<string, unknown>) {
    super.local = local;
  }

  override get clock(): AgentClock {
    this.isVolatile = true;
    return super.clock;
  }

  override get caller(): CallOrigin {
    this.isPersonal = true;
    return super.caller;
  }

  override get progress(): unknown {
    this.hasReadProgress = true;
    return super.progress;
  }

  override set progress(progress: unknown) {
    super.progress = progress;
  }
}

/**
 * A worker's record of the last result of a read that it sent to one hub (a node's main thread). New results are sent
 * as edits to it.
 */
export class WatchView {
  readonly id: number;
  /** The read has failed for a reason that may go away without a commit, such as a store outage. */
  isTroubled = false;
  /** The latest read has used `ctx.progress`. If not, it need not run again when only the progress changes. */
  showsProgress = false;
  /** See {@link WatchContext.isVolatile}. A volatile read runs again at each request of the hub. */
  isVolatile = false;
  readonly #thread: NamedThread;
  #value: unknown = NO_VALUE;
  #error: string | undefined;

  constructor(thread: NamedThread, id: number) {
    this.#thread = thread;
    this.id = id;
  }

  /** Records a new result, and returns the report that brings the hub up to date. */
  succeed(result: unknown): ViewReport {
    try {
      if (isRefusal(result)) throw result;
      if (isConflict(result)) throw new ConflictError(result.conflict);
      const value = this.#retain(result, 0);
      const edits = this.#editsTo(value);
      const bytes = edits.length > 0 && new Uint8Array(encodeResult(this.#thread, edits));
      this.#value = value;
      this.#error = undefined;
      this.isTroubled = false;
      return { id: this.id, ...(bytes && { edits: bytes }) };
    } catch (error) {
      return this.fail(error);
    }
  }

  /** Records an error, and returns a report that contains it unless the hub already has the same error. */
  fail(thrown: unknown): ViewReport {
    const error = errorReply(thrown, Number.POSITIVE_INFINITY);
    const { name, code, message = String(thrown) } = Object(thrown);
    const text = `${name} ${code} ${message} ${error.refusal?.dataText}`;
    const isNew = text !== this.#error;
    this.#value = NO_VALUE;
    this.#error = text;
    this.isTroubled = thrown instanceof MeshError && !isRefusal(thrown);
    return { id: this.id, ...(isNew && { error }) };
  }

  #editsTo(value: unknown): readonly Edit[] {
    if (this.#value === NO_VALUE) return [[EditType.SET, value]];
    return diffValues(this.#value, value);
  }

  /** A copy that no later read can change. It shares the frozen parts of the state, which makes the next diff cheap. */
  #retain(value: unknown, depth: number): unknown {
    if (typeof value !== "object" || value === null) return value;
    if (depth > MAX_DEPTH)
      throw new UnsupportedValueError("result", "is circular, or nested too deeply to be watched");
    const isList = Array.isArray(value);
    if (!isList && Object.getPrototypeOf(value) !== Object.prototype) {
      const { codec } = this.#thread;
      return codec.decodeOwn(codec.encodeKeyed(value, "result"));
    }
    if (Object.isFrozen(value)) return value;
    if (isList) return Array.from(value, (item) => this.#retain(item, depth + 1));
    const copy: Record<string, unknown> = { ...value };
    for (const key in copy) copy[key] = this.#retain(copy[key], depth + 1);
    return copy;
  }
}
