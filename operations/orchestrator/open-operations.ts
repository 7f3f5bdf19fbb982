import type { ThreadContext } from "../../actors/thread/context.ts";
import { MeshError, MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { ScheduleStatus } from "../../base/api/mesh/open-operations-api.ts";
import type {
  CancelResult,
  GatherOptions,
  OpenOperation,
  OperationProgress,
  Operations,
} from "../../base/api/mesh/operation-api.ts";
import { wallNowMs, wallOffsetMs } from "../../base/platform/clock.ts";
import type { Gather } from "./gather.ts";
import { OperationEntry, type OperationResult } from "./operation-entry.ts";
import type { OperationJournal } from "./operation-journal.ts";
import {
  type Asked,
  checkDateIsAhead,
  checkId,
  checkJoin,
  unknownOperation,
} from "./operation-request.ts";
import type { ScatterGather } from "./scatter-gather.ts";
import type { Skip } from "./skips.ts";

/** Dependencies of {@link OpenOperations}. */
export interface OpenOperationsPorts {
  readonly thread: ThreadContext;
  readonly gathers: ScatterGather;
  readonly journal: OperationJournal | undefined;
}

/** Runs an operation's attempts under its entry, and ends them when the entry's signal aborts. */
type Work<Result> = (entry: OperationEntry) => Promise<Result>;

/** The options of a call that matter before it starts or joins an operation. */
export interface CallOptions extends Pick<GatherOptions, "signal" | "timeoutMs" | "onProgress"> {
  /** How long ago the call was first made, ms. It gets the result of an operation that has ended since. */
  readonly ageMs?: number;
  /** Throws if the call must not start an operation. Default: if its date has passed. */
  readonly checkNew?: () => void;
}

/** How an operation has ended. */
export type Outcome = { readonly result: OperationResult } | { readonly error: Error };

/** Follows all operations from their first attempt to their end. */
export interface OperationObserver {
  onSent(entry: OperationEntry, gather: Gather): void;
  /** An attempt has ended, and the journal still has it. */
  onGathered(entry: OperationEntry, skips: readonly Skip[]): void;
  /** All attempts have ended, and the entry is still listed. */
  onEnding(entry: OperationEntry, outcome: Outcome): void;
  /** Resolves when what it has noted so far is stored. */
  written(): Promise<void> | undefined;
  onEnded(entry: OperationEntry): void;
}

/** What {@link OpenOperations} needs from the other nodes. */
export interface OtherNodes {
  /** Joins another node's operation with the id of `asked`. Otherwise calls `here`, while no other node can take that id. */
  call<Result>(asked: Asked, options: CallOptions, here: () => Promise<Result>): Promise<Result>;
  /** Resolves when no node can act on a cancelled operation or resume it. Rejects with MESH_NODES_APART. */
  confirmCancellation(entry: OperationEntry): Promise<void>;
  onEnded(entry: OperationEntry): void;
}

/** The operations that this node coordinates, by id: calls join them, and operators list and cancel them. */
export class OpenOperations implements Operations {
  /** Undefined on a mesh of one node. */
  otherNodes: OtherNodes | undefined;
  observer: OperationObserver | undefined;
  /** Set by the agenda. */
  declared!: Pick<Operations, "schedules" | "resetSchedule">;
  readonly #ports: OpenOperationsPorts;
  /** Each with a promise that settles when it has ended, and its end is on disk if it was cancelled. */
  readonly #entries = new Map<OperationEntry, Promise<void>>();

  constructor(ports: OpenOperationsPorts) {
    this.#ports = ports;
  }

  list(): readonly OpenOperation[] {
    const { clock } = this.#ports.thread.ports;
    const nowMs = clock.nowMs();
    const offsetMs = wallOffsetMs(clock);
    const { entries } = this;
    // While its first pass is open, that stands for an operation on which agents catch up.
    const shown = new Set(
      entries.flatMap((each) => (each.phase === "running" && each.missing) || []),
    );
    return entries
      .filter(({ phase, missing }) => phase !== "catching-up" || !(missing && shown.has(missing)))
      .flatMap((entry) => entry.describe(nowMs, offsetMs) ?? [])
      .sort((a, b) => (a.arrivalMs ?? 0) - (b.arrivalMs ?? 0));
  }

  schedules(): readonly ScheduleStatus[] {
    return this.declared.schedules();
  }

  resetSchedule(name: string): Promise<void> {
    return this.declared.resetSchedule(name);
  }

  /** The entries, except those that another node has taken over. */
  get entries(): OperationEntry[] {
    return [...this.#entries.keys()].filter((entry) => this.#isCoordinated(entry));
  }

  /** Whether an operation has all its reports, and waits only until the journal has its end. */
  get isClosing(): boolean {
    const { gathers } = this.#ports;
    const hasEnded = (gather: Gather): boolean => gathers.gatherOf(gather.operation) !== gather;
    return this.entries.some(
      (entry) =>
        entry.phase === "running" && entry.running.size > 0 && entry.gathers.every(hasEnded),
    );
  }

  #isCoordinated(entry: OperationEntry): boolean {
    return !entry.gathers.some((each) => this.#ports.gathers.isSuperseded(each));
  }

  /** Rejects with `reason` the callers of the running records that another node takes over, so that they can follow them. */
  releaseSuperseded(reason: Error): void {
    const { gathers } = this.#ports;
    const isTakenOver = (gather: Gather): boolean =>
      gathers.gatherOf(gather.operation) === gather && gathers.isSuperseded(gather);
    for (const entry of this.#entries.keys())
      if (entry.isRecorded && entry.gathers.some(isTakenOver))
        for (const release of entry.callers.splice(0)) release(reason);
  }

  /** The operations with this id, oldest first. Retries of one result can run side by side, and earlier events can be catching up. */
  entriesOf(id: string): OperationEntry[] {
    return [...this.#entries.keys()].filter(
      (entry) => entry.id === id && this.#isCoordinated(entry),
    );
  }

  /** The operation that a call with this id joins. */
  entryOf(id: string): OperationEntry | undefined {
    return this.entriesOf(id).findLast(({ isJoinable }) => isJoinable);
  }

  async cancel(id: string): Promise<CancelResult> {
    checkId(id);
    const { gathers } = this.#ports;
    const all = this.entriesOf(id).map((entry) => [entry, this.#endOf(entry)] as const);
    // A signal ends an operation without finding out which agents have acted.
    const found = all.filter(([entry]) => entry.isWithdrawn || !entry.controller.signal.aborted);
    if (found.length === 0) {
      await Promise.all(all.map(([, ended]) => ended));
      throw unknownOperation(id);
    }
    const reason = new MeshError("MESH_CANCELLED", `the operation ${id} was cancelled`);
    for (const [entry] of found) {
      entry.isWithdrawn = true;
      // First, because the abort alone would end the attempts before the sectors have said who acted.
      for (const gather of entry.gathers) gathers.withdraw(gather, reason);
      entry.controller.abort(reason);
    }
    await Promise.all(found.map(([, ended]) => ended));
    const acted = found.reduce((sum, [entry]) => sum + entry.ready, 0);
    return { id, acted };
  }

  /** Starts an operation, or joins the one with its id. Throws InvalidOptionError for an invalid id, and MESH_OPERATION_EXISTS. */
  call<Result extends OperationResult>(
    asked: Asked,
    options: CallOptions,
    work: Work<Result>,
  ): Promise<Result> {
    const { signal } = options;
    const id = asked.request?.id;
    signal?.throwIfAborted();
    if (id === undefined) return this.run(new OperationEntry(undefined, asked), signal, work);
    checkId(id);
    const copy = this.#withOwnPayload(asked);
    const here = (): Promise<Result> => {
      signal?.throwIfAborted();
      const entry = this.entryOf(id);
      if (entry === undefined) {
        if (options.checkNew !== undefined) options.checkNew();
        else checkDateIsAhead(copy, wallNowMs(this.#ports.thread.ports.clock));
        return this.run(new OperationEntry(id, copy), signal, work);
      }
      if (!entry.controller.signal.aborted)
        return this.join(entry, copy, options) as Promise<Result>;
      // The operation is being cancelled, so this call replaces it.
      return this.#endOf(entry).then(() => this.call(copy, options, work));
    };
    return this.otherNodes?.call(copy, options, here) ?? here();
  }

  /** The result of an operation, also after its end, for another call with its id. Throws MESH_OPERATION_EXISTS. */
  async join(
    entry: OperationEntry,
    asked: Asked,
    { signal, onProgress }: CallOptions = {},
  ): Promise<OperationResult> {
    const dateMs = entry.dateMs(wallOffsetMs(this.#ports.thread.ports.clock));
    const [first, second] = [entry.asked, asked].map((each) => this.#withOwnPayload(each));
    checkJoin(entry.id as string, first, dateMs, second);
    // An error of this caller's function concerns no other caller.
    const faults: unknown[] = [];
    if (onProgress !== undefined) entry.followers.add(collectingFaults(onProgress, faults));
    const result = await this.#await(entry, this.#endOf(entry), signal);
    if (faults.length > 0) throw faults[0];
    return result;
  }

  #endOf(entry: OperationEntry): Promise<void> {
    return this.#entries.get(entry) ?? Promise.resolve();
  }

  /** Runs `work` under a new entry. If that is cancelled, the result rejects only once the cancellation is on disk. */
  run<Result extends OperationResult>(
    entry: OperationEntry,
    signal: AbortSignal | undefined,
    work: Work<Result>,
  ): Promise<Result> {
    let end: (outcome: Promise<void>) => void = () => {};
    const ended = new Promise<void>((resolve) => {
      end = resolve;
    });
    // Only `cancel` and the callers need its error.
    ended.catch(() => {});
    this.#entries.set(entry, ended);
    entry.result = entry.track((async () => work(entry))());
    entry.result.then(
      (result) => end(this.#end(entry, { result })),
      (error) => end(this.#end(entry, { error })),
    );
    return this.#await(entry, ended, signal) as Promise<Result>;
  }

  async #end(entry: OperationEntry, outcome: Outcome): Promise<void> {
    const { journal, thread } = this.#ports;
    const { signal } = entry.controller;
    try {
      while (entry.running.size > 0) await Promise.allSettled(entry.running);
      this.observer?.onEnding(entry, outcome);
      if (!signal.aborted) return;
      if (entry.isStored) {
        // The journal has kept it for the next start.
        await entry.result.catch((error) => {
          if (error instanceof MeshStoppedError && error !== signal.reason) throw error;
        });
        await Promise.all([journal?.written(), this.observer?.written()]);
      }
      // A signal does not take back messages that were sent at once, so there is nothing to confirm.
      if (entry.arrivalMs > 0 || entry.isWithdrawn)
        await this.otherNodes?.confirmCancellation(entry);
      const acted = entry.isWithdrawn ? entry.ready : entry.sum(({ counts }) => counts.acted);
      const fields = { operation: entry.id, reason: signal.reason?.message, acted };
      if (entry.arrivalMs > 0 || entry.isRecorded)
        thread.ports.log.info(fields, "operation cancelled");
    } finally {
      this.#entries.delete(entry);
      this.otherNodes?.onEnded(entry);
      this.observer?.onEnded(entry);
    }
  }

  /** The entry's result for one caller, whose `signal` cancels the operation. */
  async #await(
    entry: OperationEntry,
    ended: Promise<void>,
    signal: AbortSignal | undefined,
  ): Promise<OperationResult> {
    const { controller } = entry;
    const abort = (): void => controller.abort(signal?.reason);
    const unlisten = (): void => signal?.removeEventListener("abort", abort);
    signal?.addEventListener("abort", abort, { once: true });
    ended.then(unlisten, unlisten);
    try {
      return await new Promise((resolve, reject) => {
        entry.callers.push(reject);
        entry.result.then(resolve, reject);
      });
    } catch (error) {
      if (!controller.signal.aborted || error !== controller.signal.reason) throw error;
      await ended;
      if (signal?.aborted) throw signal.reason;
      if (error instanceof MeshError && error.code === "MESH_CANCELLED") throw error;
      const text = `the operation ${entry.id} was cancelled by the signal of another caller`;
      throw new MeshError("MESH_CANCELLED", text, { cause: error });
    }
  }

  /** With a copy of the payload as its agents get it, which is also how the journal returns it. */
  #withOwnPayload(asked: Asked): Asked {
    const { codec } = this.#ports.thread;
    return { ...asked, payload: codec.decodeOwn(codec.encodeKeyed(asked.payload, "payload")) };
  }
}

/** A caller's `onProgress` that puts its first error into `faults`, so that the operation goes on. */
export function collectingFaults(
  onProgress: (progress: OperationProgress) => void,
  faults: unknown[],
): (progress: OperationProgress) => void {
  return (progress) => {
    try {
      onProgress(progress);
    } catch (error) {
      if (faults.length === 0) faults.push(error);
    }
  };
}

/** The code of an outcome's error; undefined for a result, and for an error that is not the mesh's. */
export function codeOf(outcome: Outcome): string | undefined {
  return "error" in outcome && outcome.error instanceof MeshError ? outcome.error.code : undefined;
}
