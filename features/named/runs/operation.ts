import type { RunEntryType } from "../../../base/api/named/runs.ts";
import { Deferred } from "../../../base/platform/promises.ts";
import type { WatchedStep } from "./changes/change-watch.ts";
import type { RunHistory } from "./history.ts";
import type { Entry } from "./stored/records.ts";

/** Something that an action awaits through `ctx`. */
export interface Operation {
  readonly type: RunEntryType;
  readonly name: string;
  /** A digest of the operation's arguments, which tells apart operations with the same name. */
  request?(): string;
  /** If true, an interruption of the run waits until this operation has ended. */
  readonly isUncancellable?: boolean;
  /** Whether this `request` calls an action that may change named agents. Only a kept history makes that take effect once. */
  readonly changesAgents?: boolean;
  /** Whether this is a sleep that makes its action a run. */
  readonly isLongWait?: boolean;
  /** Called if the history is kept, before the operation starts. Adds to the entry what must be on disk by then. */
  prepare?(entry: Entry): void;
  /** Called if the operation is matched with an entry of an earlier attempt. */
  onPaired?(entry: Entry): void;
  /**
   * Called instead of `start` if an earlier attempt has sent the operation's call, and the run is being interrupted.
   */
  adopt?(wait: Wait): void;
  /** Converts a child's reply to the operation's outcome. By default the outcome is the reply itself. */
  fromReply?(reply: unknown): unknown;
  /** Carries out the operation. Not called if the history already has the outcome. */
  start(wait: Wait): unknown;
  /** Called instead of `start` if the action ends first. */
  startLate?(wait: Wait): unknown;
}

/**
 * An operation that the action is waiting for in the current attempt. Its promise settles with the operation's outcome.
 */
export class Wait extends Deferred<unknown> {
  readonly operation: Operation;
  readonly history: RunHistory;
  /** The order of the last outcome that the code had got when it asked for the operation. */
  readonly askedAfter: number;
  /**
   * The operation's history entry. Undefined until the operation starts or is matched with an earlier entry. It stays
   * undefined for a read that changed code makes in the middle of a replay.
   */
  entry: Entry | undefined = undefined;
  /** Gives the outcome to the action. Undefined until the operation has an outcome. */
  deliver: (() => void) | undefined = undefined;
  /** True while the outcome is being written to disk. The action gets it only afterwards. */
  isWriting = false;
  /** The call's answer only named a large result, which can be fetched once. */
  isFetched = false;
  /** Whether an interruption has to wait for the outcome, because the operation may have had its effect. */
  needsOutcome = false;
  /**
   * Set while the operation only waits for this time, ms since the epoch. A replay would wait until then too, so the
   * run may be suspended.
   */
  idleUntilMs: number | undefined = undefined;
  /** Set while a step's code runs. Aborts the step's signal and operations, but gives the step no outcome. */
  stopWork: ((error: unknown) => void) | undefined = undefined;
  /** The latest attempt of a step or tool, if its changes are watched. */
  watched: WatchedStep | undefined = undefined;
  #onAbort: ((error: unknown) => void) | undefined = undefined;

  constructor(operation: Operation, history: RunHistory) {
    super();
    this.operation = operation;
    this.history = history;
    this.askedAfter = history.delivered;
  }

  /** Sets the function that is called if the operation is interrupted, replacing any earlier one. */
  onAbort(listener: (error: unknown) => void): void {
    this.#onAbort = listener;
  }

  /** What the action gets for a child's reply. */
  outcomeFor(reply: unknown): unknown {
    return this.operation.fromReply ? this.operation.fromReply(reply) : reply;
  }

  abort(error: unknown): void {
    this.#onAbort?.(error);
  }
}
