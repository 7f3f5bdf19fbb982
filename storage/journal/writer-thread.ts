import { Worker } from "node:worker_threads";
import { DiskTimes } from "../../actors/thread/disk-times.ts";
import { diskError, unsavedError } from "../../actors/thread/journal-error.ts";
import {
  journalControl,
  journalDoubles,
  journalRing,
  requestWrite,
} from "../../actors/thread/journal-memory.ts";
import type { JournalPlan } from "../../actors/thread/memory.ts";
import { RetryLock, releaseRetryLock } from "../../actors/thread/retry-lock.ts";
import { MeshError, MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { JournalStatus } from "../../base/api/services/journal-api.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { storedBytes, WriteRate } from "../../base/platform/files/write-rate.ts";
import { codeUrl, loaderFlags } from "../../base/platform/package-files.ts";
import { realPause, systemLater } from "../../base/platform/scheduler.ts";
import { onThreadMessage } from "../../base/platform/thread-messages.ts";
import { ringDoorbell } from "../../mailbox/doorbell.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import {
  Command,
  JOURNAL_BATCHES,
  JOURNAL_COMMAND,
  JOURNAL_COMPACTIONS_ASKED,
  JOURNAL_COMPACTIONS_DONE,
  JOURNAL_ERRNO,
  JOURNAL_KIB,
  JOURNAL_RETAINS,
  JOURNAL_STATE,
  JOURNAL_UNSAVED,
  JOURNAL_WRITTEN_F64,
  JournalState,
} from "../../mailbox/layout.ts";
import type { JournalAlarm } from "./journal-alarm.ts";
import type { JournalTail } from "./journal-tail.ts";
import type { JournalTask, JournalWorkerEvent } from "./journal-worker.ts";
import { JOURNAL_RETRY_MS } from "./journal-writer.ts";

/** What the writer allocates is its index of live messages, which a larger young generation would only copy. */
const WRITER_YOUNG_MIB = 6;
/** Polling interval while waiting for a write, ms. */
const POLL_MS = 1;
/** Time that the writer gets to finish at a stop, ms. */
const STOP_MS = 10_000;

/** What the writer reports once it has written a batch. */
type WrittenEvent = Parameters<JournalTail["written"]>[0];

/** Main's handle on the thread that writes the journal: starts it, waits for it, reports on it and stops it. */
export class WriterThread {
  readonly #plan: JournalPlan;
  readonly #threads: number;
  readonly #control: Int32Array;
  #worker: Worker | undefined;
  #alarm: JournalAlarm | undefined;
  #writeRate: WriteRate | undefined;
  #isOver = false;

  /** `threads` is the number of rings in `plan`. */
  constructor(plan: JournalPlan, threads: number) {
    this.#plan = plan;
    this.#threads = threads;
    this.#control = journalControl(plan);
  }

  /** Whether the writer has ended. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Starts the thread, and transfers the buffers in `transferList` to it. */
  start(
    task: JournalTask,
    transferList: ArrayBuffer[],
    alarm: JournalAlarm,
    onWritten: (event: WrittenEvent) => void,
  ): void {
    this.#worker = new Worker(codeUrl("storage/journal/journal-worker.ts"), {
      workerData: task,
      transferList,
      execArgv: loaderFlags(),
      resourceLimits: { maxYoungGenerationSizeMb: WRITER_YOUNG_MIB },
    });
    this.#alarm = alarm;
    const doubles = journalDoubles(this.#control);
    // The system may not count the process's writes.
    const written = (): number => Math.max(storedBytes(), doubles[JOURNAL_WRITTEN_F64]);
    this.#writeRate = new WriteRate(systemClock, systemLater, written);
    onThreadMessage(this.#worker, (event: JournalWorkerEvent) => {
      if ("failed" in event) alarm.failing(diskError(event.failed), JOURNAL_RETRY_MS);
      else if ("recovered" in event) alarm.recovered();
      else onWritten(event);
    });
    // Not `task`, which the listener would keep alive with its inherited entries.
    const { control } = task;
    this.#worker.on("error", (error: Error) => {
      Atomics.store(this.#control, JOURNAL_STATE, JournalState.FAILING);
      releaseRetryLock(this.#control, RetryLock.WRITER);
      ringDoorbell(controlOf(control, 0));
      alarm.crashed(error);
    });
  }

  /** The writer's part of the status of the journal's `run`. */
  status(run: number): Omit<JournalStatus, "restored"> {
    const state = Atomics.load(this.#control, JOURNAL_STATE);
    const isFailing = state === JournalState.FAILING;
    return {
      state: isFailing ? "failing" : state === JournalState.STOPPED ? "stopped" : "running",
      ...(isFailing && { error: this.#error().message }),
      run,
      batches: Atomics.load(this.#control, JOURNAL_BATCHES) >>> 0,
      bytes: Atomics.load(this.#control, JOURNAL_KIB) * 1024,
      syncMs: new DiskTimes(this.#control).syncMs(systemClock.nowMs()),
      ...(this.#writeRate && { bytesPerDay: this.#writeRate.bytesPerDay }),
    };
  }

  /** Resolves when everything that the threads have published is on disk. Rejects as {@link waitUntil} does. */
  async flushed(): Promise<void> {
    const rings = Array.from({ length: this.#threads }, (_, thread) =>
      journalRing(this.#plan, thread),
    );
    const tails = rings.map((ring) => ring.tail);
    requestWrite(this.#control);
    await this.waitUntil(() => rings.every((ring, i) => ((tails[i] - ring.synced) | 0) <= 0));
  }

  /** Rewrites the journal without the entries that have ended. Rejects as `flushed` does, or with MESH_STORE. */
  async compact(): Promise<void> {
    await this.flushed();
    const asked = Atomics.add(this.#control, JOURNAL_COMPACTIONS_ASKED, 1) + 1;
    ringDoorbell(this.#control);
    await this.waitUntil(() => {
      if (Atomics.load(this.#control, JOURNAL_COMPACTIONS_DONE) >= asked) return true;
      if (Atomics.load(this.#control, JOURNAL_RETAINS) === 0) return false;
      throw new MeshError(
        "MESH_STORE",
        "this node is cut off, and needs its whole journal; retry when it is back",
      );
    });
  }

  /** Resolves when `isWritten` is true. Rejects when the disk cannot be written or the writer has ended. */
  async waitUntil(isWritten: () => boolean): Promise<void> {
    while (!isWritten()) {
      if (Atomics.load(this.#control, JOURNAL_STATE) === JournalState.FAILING) throw this.#error();
      if (this.#isOver) throw new MeshStoppedError();
      await realPause(POLL_MS);
    }
  }

  /**
   * Flushes and stops the writer, and then calls `onEnded`. Never rejects: resolves to the error (MESH_JOURNAL_DISK) when
   * something could not be saved.
   */
  async stop(onEnded: () => void): Promise<MeshError | undefined> {
    const worker = this.#worker;
    this.#worker = undefined;
    if (worker !== undefined && worker.threadId >= 0) {
      const exited = new Promise((resolve) => worker.once("exit", resolve));
      Atomics.store(this.#control, JOURNAL_COMMAND, Command.STOP);
      ringDoorbell(this.#control);
      const late = setTimeout(() => worker.terminate(), STOP_MS);
      await exited;
      clearTimeout(late);
    }
    this.#isOver = true;
    this.#writeRate?.stop();
    onEnded();
    const isSaved =
      Atomics.load(this.#control, JOURNAL_STATE) === JournalState.STOPPED &&
      Atomics.load(this.#control, JOURNAL_UNSAVED) === 0;
    const unsaved =
      worker === undefined || isSaved
        ? undefined
        : unsavedError(Atomics.load(this.#control, JOURNAL_ERRNO));
    this.#alarm?.close(unsaved);
    return unsaved;
  }

  #error(): MeshError {
    return diskError(Atomics.load(this.#control, JOURNAL_ERRNO));
  }
}
