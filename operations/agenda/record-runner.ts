import type { ThreadContext } from "../../actors/thread/context.ts";
import type { MeshError } from "../../base/api/actor/errors.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { wallNowMs } from "../../base/platform/clock.ts";
import { logFailure } from "../../base/platform/log-failure.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import type { CallOptions } from "../orchestrator/open-operations.ts";
import type { OperationEntry, OperationResult } from "../orchestrator/operation-entry.ts";
import type { Selector } from "../orchestrator/selection.ts";
import type { AgendaNodes } from "./agenda-nodes.ts";
import { type AgendaRecord, askedOf } from "./agenda-record.ts";
import type { AgendaStore } from "./agenda-store.ts";
import type { CatchUp } from "./catch-up.ts";
import type { InheritedOccurrences } from "./inherited-occurrences.ts";
import { type CheckedSchedule, type Occurrences, timesOf } from "./occurrences.ts";
import type { RecordKeeping } from "./record-keeping.ts";
import type { RecordSender, Turn } from "./record-sender.ts";
import type { Schedules } from "./schedules.ts";
import type { Notice, Waiting, WaitingLine } from "./waiting-line.ts";

/** The operating mode at the call judges an operation whose T is at most this far away, ms. */
export const NEAR_MS = 60_000;
/** Delay before the shared store is asked again, ms. */
const AGAIN_MS = 100;
/** The errors of a selection that may pass within an occurrence's window, and the delay before it is made again, ms. */
const PASSING: readonly unknown[] = [
  "MESH_SECTOR_SILENT",
  "MESH_STORE",
  "MESH_NODE_SILENT",
  "MESH_STOPPED",
];
const SELECT_AGAIN_MS = 1_000;

/** Dependencies of {@link RecordRunner}. */
export interface RecordRunnerPorts {
  readonly thread: ThreadContext;
  readonly later: Scheduler;
  readonly selector: Selector;
  readonly store: AgendaStore;
  readonly line: WaitingLine;
  readonly sender: RecordSender;
  readonly catchUp: CatchUp;
  readonly keeping: RecordKeeping;
  readonly occurrences: Occurrences;
  readonly inherited: InheritedOccurrences;
  readonly schedules: Schedules;
  nodes(): AgendaNodes | undefined;
  sendMissed(): void;
  wake(): void;
}

/** Takes a record from its wait to its sectors. */
export class RecordRunner {
  readonly #ports: RecordRunnerPorts;

  constructor(ports: RecordRunnerPorts) {
    this.#ports = ports;
  }

  /** Waits for a record's turn and runs it. It waits again if the mesh is halted or frozen before any agent has acted. */
  async run(
    entry: OperationEntry,
    first: AgendaRecord,
    onProgress?: CallOptions["onProgress"],
  ): Promise<OperationResult> {
    const { store, keeping, thread, later } = this.#ports;
    Object.assign(entry, { isRecorded: true, isStored: store.isStored(first) });
    for (let record = first; ; record = keeping.putBack(entry, this.#current(record))) {
      entry.phase = "waiting";
      try {
        return await this.#withAgentsLoaded({ entry, record }, async (isDue) => {
          const hasWaited = isDue || (await this.#turn({ entry, record: this.#current(record) }));
          if (record.schedule !== undefined)
            record = await this.#beginOccurrence(entry, this.#current(record));
          return this.#loadAndSend({ entry, record }, hasWaited, onProgress);
        });
      } catch (error) {
        if (keeping.mayWaitAgain(entry, error)) continue;
        if (!mayPass(entry, record, error)) throw error;
        const text = "could not select the agents of an occurrence yet";
        logFailure(thread.ports.log, "warn", text, { operation: record.request.id })(error);
        await pauseOn(later, SELECT_AGAIN_MS);
        entry.controller.signal.throwIfAborted();
      }
    }
  }

  #turn(waiting: Waiting, notice?: Notice): Promise<boolean> {
    const turn = this.#ports.line.turn(waiting, notice);
    this.#ports.wake();
    return turn;
  }

  /**
   * Loads a record's idle agents well before its turn, and keeps them loaded during `work`. It still selects them in its turn.
   * `isDue` says that it has had that turn already, because it is overdue.
   */
  async #withAgentsLoaded(
    waiting: Waiting,
    work: (isDue: boolean) => Promise<OperationResult>,
  ): Promise<OperationResult> {
    const { sender, line, thread } = this.#ports;
    const { entry, record } = waiting;
    if (record.loads === undefined || sender.named === undefined) return work(false);
    await this.#turn(waiting, "load");
    if (line.isLeading(entry)) return work(true);
    let result: Promise<OperationResult> | undefined;
    try {
      return await sender.named.whileLoaded(record.loads, entry.controller.signal, () => {
        result = work(false);
        return result;
      });
    } catch (error) {
      if (result !== undefined || entry.controller.signal.aborted) throw error;
      // They are loaded again in its turn, and a failure then is its end.
      const text = "could not load the agents of an occurrence yet";
      logFailure(thread.ports.log, "warn", text, { operation: record.request.id })(error);
      return work(false);
    }
  }

  /** An occurrence's window may have changed. */
  #current(record: AgendaRecord): AgendaRecord {
    return this.#ports.store.recordOf(record.request) ?? record;
  }

  /** Makes an occurrence's payload, and returns its record with that. */
  async #beginOccurrence(entry: OperationEntry, promised: AgendaRecord): Promise<AgendaRecord> {
    const { store, line, occurrences, schedules, nodes, thread } = this.#ports;
    const { id } = promised.request;
    const { signal } = entry.controller;
    let made: AgendaRecord;
    try {
      const schedule = schedules.get(promised.schedule as string) as CheckedSchedule;
      signal.throwIfAborted();
      made = await occurrences.made(schedule, timesOf(promised), signal);
    } catch (error) {
      signal.throwIfAborted();
      logFailure(thread.ports.log, "warn", "an occurrence has no payload", { operation: id })(
        error,
      );
      // It is a miss only when it is due. Until then, a release can fix it.
      if (line.release(entry)) throw error;
      await this.#turn({ entry, record: promised }, "due");
      throw error;
    }
    signal.throwIfAborted();
    entry.asked = askedOf(made);
    store.put(made);
    if (nodes() !== undefined) await this.#storeAsBegun(made, signal);
    return made;
  }

  /** Without its record in the shared store, the next orchestrator would run the occurrence a second time. */
  async #storeAsBegun(record: AgendaRecord, signal: AbortSignal): Promise<void> {
    const { store, inherited, later, thread } = this.#ports;
    store.put(inherited.withPossibleActs({ ...record, phase: "begun" }));
    for (; ; await pauseOn(later, AGAIN_MS)) {
      signal.throwIfAborted();
      try {
        return await store.keeper?.written();
      } catch (error) {
        const text = "an occurrence waits for the shared store";
        logFailure(thread.ports.log, "warn", text, { operation: record.request.id })(error);
      }
    }
  }

  #loadAndSend(
    { entry, record }: Waiting,
    hasWaited: boolean,
    onProgress: CallOptions["onProgress"],
  ): Promise<OperationResult> {
    const { selector, line, sender } = this.#ports;
    const send = async (unloaded: number): Promise<OperationResult> => {
      const listed = record.all === undefined ? selector.refresh(record.options.select) : undefined;
      if (listed !== undefined) await listed;
      const dateMs = line.dateOf({ entry, record });
      const start = { ...this.#startOf({ entry, record }, dateMs, hasWaited), unloaded };
      return sender.send({ entry, record, dateMs, start, onProgress });
    };
    if (record.loads === undefined || sender.named === undefined) return send(0);
    return sender.named.whileLoaded(record.loads, entry.controller.signal, send);
  }

  #startOf({ entry, record }: Waiting, dateMs: number, hasWaited: boolean): Turn["start"] {
    const { thread, catchUp, sendMissed } = this.#ports;
    const leadMs = dateMs - wallNowMs(thread.ports.clock);
    const { catchesUp } = entry;
    sendMissed();
    return {
      messageId: record.messageId,
      // One busy worker would otherwise cost an operation that has no caller who could repeat it.
      hasGate: !hasWaited && !entry.isResumed && !catchesUp && leadMs > 0 && leadMs <= NEAR_MS,
      // Acts do not wait for the disk, so the previous process may have run some that it has not stored.
      mayRepeat: entry.isResumed && leadMs <= (record.operation.aheadMs ?? 0),
      ...defined({ isBehind: catchesUp ? catchUp.behindOf(record) : undefined }),
    };
  }
}

/** Whether an occurrence has failed before it was sent, for a reason that may pass. It has no caller who could repeat it. */
function mayPass(
  { gathers, controller }: OperationEntry,
  { schedule }: AgendaRecord,
  error: unknown,
): boolean {
  const isUnsent = schedule !== undefined && gathers.length === 0 && !controller.signal.aborted;
  return isUnsent && PASSING.includes((error as MeshError | undefined)?.code);
}
