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
} from "../../mailbox/layout.ts";
import { ShapeTable } from "../../mailbox/shapes.ts";
import { journalControl, journalRing } from "../dispatch/journal-memory.ts";
import type { JournalPlan } from "../plan/memory.ts";
import { openJournalFiles } from "./journal-files.ts";
import { LiveEntries } from "./journal-live.ts";
import type { JournalMesh } from "./journal-recovery.ts";
import { isCopied } from "./journal-tail.ts";
import {
  highestEpoch,
  type JournalPlace,
  type JournalStart,
  JournalWriter,
} from "./journal-writer.ts";

/** How long to wait before a disk that could not be written is tried again, ms. */
const RETRY_MS = 250;

/** How far the journal is on disk, and by how many batches of this run. */
export interface JournalWritten extends JournalPlace {
  readonly batches: number;
}

/** What main passes to the writer's thread. */
export interface JournalTask {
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
    readonly live: Pick<LiveEntries<number>, "states" | "messages" | "operations" | "sends">;
  };
}

function serve(task: JournalTask): void {
  const { plan, threads } = task;
  const control = journalControl(plan);
  const writer = new JournalWriter(
    {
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
    if (writer.pump()) continue;
    if (isOver()) break;
    lieDown(control);
    if (isOver() || (writer.hasNews && !writer.isFailing)) {
      standUp(control);
      continue;
    }
    const waitMs = writer.isFailing ? RETRY_MS : Number.POSITIVE_INFINITY;
    Atomics.wait(control, CONTROL_PARKED, 1, waitMs);
    standUp(control);
  }
  writer.stop();
}

/** Tells main what there is to copy, and returns when it is, or need not be. */
function waitForCopy(control: Int32Array, end: JournalPlace): void {
  const batches = Atomics.load(control, JOURNAL_BATCHES);
  parentPort?.postMessage({ ...end, batches } satisfies JournalWritten);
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
