import { DiskTimes } from "../../actors/thread/disk-times.ts";
import {
  journalBytes,
  journalControl,
  journalRing,
  requestWrite,
} from "../../actors/thread/journal-memory.ts";
import type { JournalPlan } from "../../actors/thread/memory.ts";
import type { Cut, CutMessage } from "../../base/api/mesh/cut.ts";
import type { PredictorKind } from "../../base/coordination/prediction/prediction.ts";
import {
  createTopology,
  type TopologyOptions,
  topologySize,
} from "../../base/coordination/topology/topology.ts";
import { ringDoorbell } from "../../mailbox/doorbell.ts";
import { endedEntry } from "../../mailbox/journal-entry.ts";
import { controlOf, highestEpoch } from "../../mailbox/lanes.ts";
import { CELL_BYTES, JOURNAL_BATCHES } from "../../mailbox/layout.ts";
import type { Ring } from "../../mailbox/ring.ts";
import type { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import type { RunningJournal } from "../../storage/journal/journal.ts";
import { resumedCut } from "../../storage/journal/journal-cut.ts";
import { LiveMaps } from "../../storage/journal/journal-live.ts";
import {
  eventsOfJournal,
  type RecoveredJournal,
  recoverForStart,
  type StoredEvent,
} from "../../storage/journal/journal-recovery.ts";
import { continueJournal, type JournalEnd } from "../../storage/journal/journal-start.ts";
import { isCopied, JournalTail } from "../../storage/journal/journal-tail.ts";
import { JournalWriter } from "../../storage/journal/journal-writer.ts";
import { entriesOfLetter } from "../../storage/journal/letter-entries.ts";
import { carriedClocks, recordedOffsetMs, withOffset } from "../../storage/journal/run-clocks.ts";
import {
  eventEntries,
  inheritedEntries,
  inheritedEvents,
} from "../../storage/journal/seed-entries.ts";
import type { JournalDisk } from "./journal-disk.ts";
import { SeededRandom } from "./random.ts";
import { startRingAt } from "./ring-positions.ts";
import type { VirtualTime } from "./virtual-time.ts";

const RING_BYTES = 1024 * 1024;
/** Small, so that segments are closed and compacted constantly. */
const SEGMENT_BYTES = 16 * 1024;
/** The run numbers available to one journal before they overlap another's. */
const RUNS = 2 ** 16;
/** How long a disk takes for a batch, on average, ms; one in a hundred takes {@link SLOW_MS}. */
const WRITE_MS = 2;
const SLOW_MS = 150;

/** The mesh that a simulated journal belongs to. The defaults suit a node that copies its journal to others. */
export interface SimulatedJournalOptions {
  readonly topology: TopologyOptions;
  readonly workers: number;
  /** From 1. Distinguishes this journal's id and random stream from those of other meshes. */
  readonly number: number;
  readonly ringBytes?: number;
  readonly segmentBytes?: number;
  readonly checkpointMs?: number;
  readonly predictor?: PredictorKind;
  /** False if a write is acknowledged without waiting for a copy. */
  readonly isCopied?: boolean;
  /** True if a write takes no time. */
  readonly isInstant?: boolean;
  /** Whether an agent has an `act` hook. */
  readonly acts?: (agent: number) => boolean;
  /** The mesh snapshot that a mesh with an empty journal starts from. */
  readonly from?: Cut | undefined;
}

/** The journal of a simulated node: the real writer, recovery and tail, on a disk that takes virtual time. */
export class SimulatedJournal implements RunningJournal {
  readonly plan: JournalPlan;
  readonly tail: JournalTail;
  readonly cut: Cut | undefined;
  readonly backlog: Iterable<CutMessage>;
  readonly events: Iterable<StoredEvent>;
  /** Set it to slow the disk: the least time for a batch, ms. */
  leastWriteMs = 0;
  readonly #diskTimes: DiskTimes;
  readonly #time: VirtualTime;
  readonly #chance: SeededRandom;
  readonly #disk: JournalDisk;
  readonly #isAlive: () => boolean;
  readonly #options: SimulatedJournalOptions;
  #recovered: RecoveredJournal;
  readonly #end: JournalEnd;
  readonly #mesh: NonNullable<RecoveredJournal["mesh"]>;
  readonly #rings: readonly Ring[];
  readonly #control: Int32Array;
  #writer: JournalWriter | undefined;
  #inside = (act: () => void): void => act();
  #waits: "for entries" | "for the disk" | "for the copy" = "for entries";

  constructor(
    { time, seed }: { readonly time: VirtualTime; readonly seed: number },
    disk: JournalDisk,
    options: SimulatedJournalOptions,
    isAlive: () => boolean,
  ) {
    const { topology, workers, number, predictor = "arrival" } = options;
    const { ringBytes = RING_BYTES, checkpointMs = 50 } = options;
    this.#options = options;
    this.#time = time;
    this.#chance = new SeededRandom(seed, `journal ${number}`);
    this.#disk = disk;
    this.#isAlive = isAlive;
    const found = recoverForStart(disk);
    const { mesh, live, read, epoch } = found;
    this.#recovered = found;
    const dateMs = time.currentMs + time.wallOffsetMs();
    const resumed = live.isEmpty ? undefined : resumedCut(found, predictor, dateMs);
    this.cut = resumed?.cut;
    this.backlog = resumed?.backlog ?? [];
    this.#end = continueJournal(disk, found);
    const [id, run] = [mesh?.id ?? number * RUNS, (mesh?.run ?? 0) + 1];
    this.events = live.isEmpty ? inheritedEvents(options.from, id) : eventsOfJournal(found, dateMs);
    this.#mesh = {
      id,
      run,
      epoch,
      ...carriedClocks(mesh, live.origins),
      topology: {
        ...topologySize(createTopology(topology)),
        ...(topology.classes !== undefined && { classes: topology.classes }),
      },
      modules: [],
      moduleOf: "",
    };
    const plan = {
      run: id + run,
      restored: this.cut !== undefined || options.from !== undefined,
      ringBytes,
      checkpointMs,
      memory: new SharedArrayBuffer(journalBytes(workers + 1, ringBytes)),
    };
    this.plan = plan;
    // Each ring's position wraps at the end of its first lap.
    for (let thread = 0; thread <= workers; thread++)
      startRingAt(journalRing(plan, thread), 2 ** 31 - ringBytes / CELL_BYTES);
    this.#rings = Array.from({ length: workers + 1 }, (_, thread) => journalRing(plan, thread));
    this.#control = journalControl(plan);
    this.#diskTimes = new DiskTimes(this.#control);
    const last = read.segments.at(-1);
    const end = { segment: last?.number ?? 0, offset: last?.bytes ?? 0 };
    this.tail = new JournalTail(id.toString(36), disk, this.#control, end);
  }

  /** Starts the writer. `inside` runs its notifications in main's event loop. */
  begin({ plan, view }: Dispatcher, inside: (act: () => void) => void): void {
    const { run, epoch } = this.#mesh;
    const { control } = plan.memory;
    const { from } = this.#options;
    const letters = (from?.deadLetters ?? []).flatMap(entriesOfLetter);
    const events = from ? eventEntries(this.events, this.#time.currentMs) : [];
    // Any entry has the table of refs written.
    const inherited = from
      ? [endedEntry(0), ...inheritedEntries(plan, from.members?.lastRef), ...letters, ...events]
      : [];
    this.#inside = inside;
    this.#writer = new JournalWriter(
      {
        files: this.#disk,
        rings: Array.from(this.#rings.keys(), (thread) => journalRing(this.plan, thread)),
        control: this.#control,
        wallOffsetMs: () => recordedOffsetMs(this.#time),
        mesh: (offsetMs) =>
          JSON.stringify({
            ...withOffset(this.#mesh, offsetMs),
            epoch: highestEpoch(control, plan.threads, epoch),
          }),
        shapes: () => view.shapes.text(),
        wake: (thread) => ringDoorbell(controlOf(control, thread)),
        segmentBytes: this.#options.segmentBytes ?? SEGMENT_BYTES,
        ...(this.#options.isCopied !== false && { topology: view.topology }),
      },
      {
        run,
        ...this.#end,
        inherited,
      },
    );
    // No agent runs before the snapshot is on disk.
    while (from !== undefined && this.#writer.pump());
  }

  /** Advances the writer if it can proceed; true if it did. */
  step(): boolean {
    const writer = this.#writer;
    if (writer === undefined || this.#waits === "for the disk") return false;
    if (this.#waits === "for the copy") {
      if (!isCopied(this.#control)) return false;
      this.#waits = "for entries";
      return writer.release();
    }
    if (writer.isDrainDue) {
      writer.drain();
      return true;
    }
    if (!writer.hasUpdates) return false;
    if (this.#options.isInstant === true) return writer.pump();
    if (!writer.isDue) return false;
    this.#waits = "for the disk";
    const takesMs = this.#chance.happens(0.01) ? SLOW_MS : this.#chance.wait(WRITE_MS);
    this.#diskTimes.beginSync(this.#time.currentMs);
    this.#time.later(
      Math.max(takesMs, this.leastWriteMs),
      () => this.#isAlive() && this.#write(writer),
    );
    return true;
  }

  /** Writes all that the threads have published, in no time, as the writer does at a stop. */
  writeAll(): void {
    while (this.#writer?.hasUpdates === true && this.#writer.pump());
  }

  /** True while a write takes its time. */
  get isWriting(): boolean {
    return this.#waits === "for the disk";
  }

  #write(writer: JournalWriter): void {
    this.#diskTimes.endSync(this.#time.currentMs);
    if (this.#options.isCopied === false) {
      this.#waits = "for entries";
      writer.pump();
      return;
    }
    this.#waits = writer.write() ? "for the copy" : "for entries";
    const end = { ...writer.end, batches: Atomics.load(this.#control, JOURNAL_BATCHES) };
    this.#inside(() => this.tail.written(end));
  }

  async flushed(): Promise<void> {
    const tails = this.#rings.map(({ tail }) => tail);
    requestWrite(this.#control);
    while (this.#rings.some(({ synced }, i) => ((tails[i] - synced) | 0) > 0))
      await new Promise<void>((resolve) => this.#time.later(1, () => this.#inside(resolve)));
  }

  takeUnfinished(): ReturnType<RunningJournal["takeUnfinished"]> {
    const { live } = this.#recovered;
    this.#recovered = { ...this.#recovered, live: new LiveMaps() };
    return live;
  }

  acts(agent: number): boolean {
    return this.#options.acts?.(agent) ?? false;
  }

  resumed(): void {}
}
