/** The thread of the journal's writer: it may wait for the disk, and nobody waits for it. */
import { parentPort, workerData } from "node:worker_threads";
import { lieDown, ringDoorbell, standUp } from "../../mailbox/doorbell.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import {
  CONTROL_PARKED,
  Command,
  JOURNAL_BATCHES,
  JOURNAL_COMMAND,
  JOURNAL_COPIED,
  JOURNAL_ERRNO,
} from "../../mailbox/layout.ts";
import { ShapeTable } from "../../mailbox/shapes.ts";
import { journalControl, journalRing } from "../dispatch/journal-memory.ts";
import type { JournalPlan } from "../plan/memory.ts";
import { ExtentFile } from "./journal-extent.ts";
import { openJournalFiles } from "./journal-files.ts";
import { LiveEntries, type LiveParts } from "./journal-live.ts";
import type { JournalMesh } from "./journal-recovery.ts";
import { isCopied } from "./journal-tail.ts";
import {
  highestEpoch,
  JOURNAL_RETRY_MS,
  type JournalPlace,
  type JournalStart,
  JournalWriter,
} from "./journal-writer.ts";

/** How far the journal is on disk, and by how many batches of this run. */
export interface JournalWritten extends JournalPlace {
  readonly batches: number;
}

/** What the writer's thread tells main. `failed`: it began to fail, with this positive error number. */
export type JournalNews =
  | JournalWritten
  | { readonly failed: number }
  | { readonly recovered: true };

/** What main passes to the writer's thread. */
export interface JournalTask {
  readonly dataDir: string;
  readonly folder: string;
  readonly threads: number;
  readonly plan: JournalPlan;
  readonly segmentBytes: number;
  /** Control blocks of the threads, and the table of shapes. */
  readonly control: SharedArrayBuffer;
  readonly shapes: SharedArrayBuffer;
  readonly mesh: JournalMesh;
  /** Main wants to know how far it has come, to copy it to other nodes. */
  readonly isCopied: boolean;
  readonly start: Omit<JournalStart, "live"> & {
    readonly live: LiveParts<number>;
  };
}

function serve(task: JournalTask): void {
  const { plan, threads } = task;
  const control = journalControl(plan);
  const extent = new ExtentFile(task.dataDir);
  const writer = new JournalWriter(
    {
      extent: { write: (now) => extent.write(task.mesh.id, now), remove: () => extent.remove() },
      files: openJournalFiles(task.folder),
      rings: Array.from({ length: threads }, (_, thread) => journalRing(plan, thread)),
      control,
      mesh: () =>
        JSON.stringify({
          ...task.mesh,
          epoch: highestEpoch(task.control, threads, task.mesh.epoch),
        }),
      shapes: shapesOf(new ShapeTable(task.shapes, 0)),
      wake: (thread) => ringDoorbell(controlOf(task.control, thread)),
      segmentBytes: task.segmentBytes,
      ...(task.isCopied && { written: (end) => waitForCopy(control, end) }),
    },
    { ...task.start, live: LiveEntries.of(task.start.live) },
  );
  const isOver = (): boolean => Atomics.load(control, JOURNAL_COMMAND) === Command.STOP;
  for (;;) {
    const wasFailing = writer.isFailing;
    const hasWritten = writer.pump();
    if (writer.isFailing !== wasFailing)
      tellMain(wasFailing ? { recovered: true } : { failed: Atomics.load(control, JOURNAL_ERRNO) });
    if (hasWritten) continue;
    if (isOver()) break;
    lieDown(control);
    if (isOver() || (writer.hasNews && !writer.isFailing)) {
      standUp(control);
      continue;
    }
    const waitMs = writer.isFailing ? JOURNAL_RETRY_MS : Number.POSITIVE_INFINITY;
    Atomics.wait(control, CONTROL_PARKED, 1, waitMs);
    standUp(control);
  }
  writer.stop();
}

function tellMain(news: JournalNews): void {
  parentPort?.postMessage(news);
}

/** Tells main what there is to copy, and returns when it is, or need not be. */
function waitForCopy(control: Int32Array, end: JournalPlace): void {
  const batches = Atomics.load(control, JOURNAL_BATCHES);
  tellMain({ ...end, batches });
  for (;;) {
    const copied = Atomics.load(control, JOURNAL_COPIED);
    if (isCopied(control)) return;
    Atomics.wait(control, JOURNAL_COPIED, copied);
  }
}

/** The table as a text, the same one while it has not changed. */
function shapesOf(table: ShapeTable): () => string {
  let version = -1;
  let text = "";
  return () => {
    const standing = table.version;
    if (standing !== version) {
      text = table.text();
      version = standing;
    }
    return text;
  };
}

serve(workerData as JournalTask);
