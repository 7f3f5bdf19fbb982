/** The journal writer's thread. It can block on the disk without blocking any other thread. */

import { parentPort, workerData } from "node:worker_threads";
import { DiskTimes } from "../../actors/thread/disk-times.ts";
import { journalControl, journalRing } from "../../actors/thread/journal-memory.ts";
import type { JournalPlan } from "../../actors/thread/memory.ts";
import { StoreProgress } from "../../actors/thread/store-progress.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { lieDown, ringDoorbell, standUp } from "../../mailbox/doorbell.ts";
import { controlOf, highestEpoch } from "../../mailbox/lanes.ts";
import {
  CONTROL_PARKED,
  Command,
  JOURNAL_BATCHES,
  JOURNAL_COMMAND,
  JOURNAL_COMPACTIONS_ASKED,
  JOURNAL_COMPACTIONS_DONE,
  JOURNAL_COPIED,
  JOURNAL_ERRNO,
} from "../../mailbox/layout.ts";
import { ShapeTable } from "../../mailbox/values/shapes.ts";
import { ExtentFile } from "./journal-extent.ts";
import { openJournalFiles } from "./journal-files.ts";
import { LiveEntries, type LiveParts } from "./journal-live.ts";
import type { JournalMesh } from "./journal-recovery.ts";
import type { JournalStart } from "./journal-start.ts";
import { isCopied } from "./journal-tail.ts";
import { JOURNAL_RETRY_MS, type JournalPlace, JournalWriter } from "./journal-writer.ts";
import { recordedOffsetMs, withOffset } from "./run-clocks.ts";

/** The end of the data on disk, and the number of batches written in this run. */
export interface JournalWritten extends JournalPlace {
  readonly batches: number;
}

/** A message from the writer's thread to main. `failed` is the positive errno with which writes began to fail. */
export type JournalWorkerEvent =
  JournalWritten | { readonly failed: number } | { readonly recovered: true };

/** What main passes to the writer's thread. */
export interface JournalTask {
  readonly dataDir: string;
  readonly folder: string;
  readonly threads: number;
  readonly plan: JournalPlan;
  readonly segmentBytes: number;
  /** The threads' control blocks, and the table of message shapes. */
  readonly control: SharedArrayBuffer;
  readonly shapes: SharedArrayBuffer;
  /** The memory of a {@link StoreProgress}. */
  readonly progress: SharedArrayBuffer;
  readonly mesh: JournalMesh;
  /** True if main replicates the journal to other nodes and needs the writer's position. */
  readonly isCopied: boolean;
  readonly start: Omit<JournalStart, "live"> & {
    readonly live: LiveParts;
  };
}

function serve(task: JournalTask): void {
  const { plan, threads } = task;
  const control = journalControl(plan);
  const extent = new ExtentFile(task.dataDir);
  const disk = new DiskTimes(control);
  const writer = new JournalWriter(
    {
      syncs: {
        begin: () => disk.beginSync(systemClock.nowMs()),
        end: () => disk.endSync(systemClock.nowMs()),
      },
      extent: {
        write: (now, isSynced) => extent.write(task.mesh.id, now, isSynced),
        advance: (now) => extent.advance(task.mesh.id, now),
        remove: () => extent.remove(),
      },
      progress: new StoreProgress(task.progress),
      files: openJournalFiles(task.folder),
      rings: Array.from({ length: threads }, (_, thread) => journalRing(plan, thread)),
      control,
      wallOffsetMs: () => recordedOffsetMs(systemClock),
      mesh: (offsetMs) =>
        JSON.stringify({
          ...withOffset(task.mesh, offsetMs),
          epoch: highestEpoch(task.control, threads, task.mesh.epoch),
        }),
      shapes: shapesOf(new ShapeTable(task.shapes, 0)),
      wake: (thread) => ringDoorbell(controlOf(task.control, thread)),
      segmentBytes: task.segmentBytes,
      ...(task.isCopied && {
        written: (end) => waitForCopy(control, end),
        topology: createTopology(task.mesh.topology),
      }),
    },
    { ...task.start, live: LiveEntries.of(task.start.live) },
  );
  const isOver = (): boolean => Atomics.load(control, JOURNAL_COMMAND) === Command.STOP;
  let compactions = 0;
  const isAsked = (): boolean => Atomics.load(control, JOURNAL_COMPACTIONS_ASKED) !== compactions;
  for (;;) {
    const wasFailing = writer.isFailing;
    if (isAsked()) {
      compactions = Atomics.load(control, JOURNAL_COMPACTIONS_ASKED);
      writer.compactAll();
    }
    const hasWritten = writer.serve();
    if (!writer.isCompactingAll) Atomics.store(control, JOURNAL_COMPACTIONS_DONE, compactions);
    if (writer.isFailing !== wasFailing)
      tellMain(wasFailing ? { recovered: true } : { failed: Atomics.load(control, JOURNAL_ERRNO) });
    if (hasWritten) continue;
    if (isOver()) break;
    lieDown(control);
    if (isOver() || isAsked() || writer.isDrainDue || (writer.isDue && !writer.isFailing)) {
      standUp(control);
      continue;
    }
    const waitMs = writer.isFailing ? JOURNAL_RETRY_MS : Number.POSITIVE_INFINITY;
    Atomics.wait(control, CONTROL_PARKED, 1, waitMs);
    standUp(control);
  }
  writer.stop();
  extent.close();
}

function tellMain(event: JournalWorkerEvent): void {
  parentPort?.postMessage(event);
}

/** Reports the new position to main, and blocks until the batch has been copied or needs no copy. */
function waitForCopy(control: Int32Array, end: JournalPlace): void {
  const batches = Atomics.load(control, JOURNAL_BATCHES);
  tellMain({ ...end, batches });
  for (;;) {
    const copied = Atomics.load(control, JOURNAL_COPIED);
    if (isCopied(control)) return;
    Atomics.wait(control, JOURNAL_COPIED, copied);
  }
}

/** Returns a function that serializes the table, cached until the table changes. */
function shapesOf(table: ShapeTable): () => string {
  let version = -1;
  let text = "";
  return () => {
    const currentVersion = table.version;
    if (currentVersion !== version) {
      text = table.text();
      version = currentVersion;
    }
    return text;
  };
}

serve(workerData as JournalTask);
