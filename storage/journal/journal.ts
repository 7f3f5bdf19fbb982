import { createHash, randomInt } from "node:crypto";
import { closeSync, existsSync, renameSync } from "node:fs";
import { basename, join } from "node:path";
import { Worker } from "node:worker_threads";
import { behaviorAt } from "../../actors/cell/role-behaviors.ts";
import { DiskTimes } from "../../actors/thread/disk-times.ts";
import { diskError, unsavedError } from "../../actors/thread/journal-error.ts";
import {
  journalBytes,
  journalControl,
  journalDoubles,
  journalRing,
  requestWrite,
} from "../../actors/thread/journal-memory.ts";
import type { JournalPlan, MeshPlan } from "../../actors/thread/memory.ts";
import { RetryLock, releaseRetryLock } from "../../actors/thread/retry-lock.ts";
import type { StoreProgress } from "../../actors/thread/store-progress.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import { InvalidOptionError, MeshError, MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { Log } from "../../base/api/actor/ports.ts";
import type { Cut, CutDeadLetter, CutMessage } from "../../base/api/mesh/cut.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import type { Incident } from "../../base/api/services/incident-api.ts";
import type {
  Journal,
  JournalRestored,
  JournalStatus,
} from "../../base/api/services/journal-api.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { createTopology, topologySize } from "../../base/coordination/topology/topology.ts";
import { hasSameNames, needsMove } from "../../base/coordination/topology/tree-move.ts";
import type { RefTable } from "../../base/coordination/topology/tree-refs.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { toDateMs } from "../../base/platform/dates.ts";
import { JOURNAL_LOCK } from "../../base/platform/files/data-paths.ts";
import { createScratchFile, scratchFile } from "../../base/platform/files/scratch-file.ts";
import { storedBytes, WriteRate } from "../../base/platform/files/write-rate.ts";
import { startMajorCollection } from "../../base/platform/heap.ts";
import { type FolderLock, lockFolder } from "../../base/platform/locks/directory-lock.ts";
import { codeUrl, loaderFlags } from "../../base/platform/package-files.ts";
import { realPause, type Scheduler, systemLater } from "../../base/platform/scheduler.ts";
import { onThreadMessage } from "../../base/platform/thread-messages.ts";
import { ringDoorbell } from "../../mailbox/doorbell.ts";
import { endedEntry } from "../../mailbox/journal-entry.ts";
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
import type { OverflowFile } from "../../mailbox/overflow-space.ts";
import { PopulationFile } from "../../supervisors/scaling/population-file.ts";
import { topologyFrom } from "../freeze/cut-topology.ts";
import { endLoadingRestore } from "../pending-restore.ts";
import { openAttemptFile, removeAttemptFile, withDeaths } from "./attempt-notes.ts";
import { JournalAlarm } from "./journal-alarm.ts";
import { resumedCut } from "./journal-cut.ts";
import { ExtentFile } from "./journal-extent.ts";
import { JOURNAL_DIRECTORY, openJournalFiles } from "./journal-files.ts";
import {
  checkJournalMesh,
  eventsOfJournal,
  type JournalMesh,
  namedSnapshotsOf,
  type RecoveredJournal,
  recoverForStart,
  type StoredEvent,
} from "./journal-recovery.ts";
import { buffersOf, continueJournal, type JournalEnd } from "./journal-start.ts";
import { JournalTail } from "./journal-tail.ts";
import type { JournalTask, JournalWorkerEvent } from "./journal-worker.ts";
import { JOURNAL_RETRY_MS } from "./journal-writer.ts";
import { entriesOfLetter } from "./letter-entries.ts";
import { carriedClocks } from "./run-clocks.ts";
import { eventEntries, inheritedEntries, inheritedEvents } from "./seed-entries.ts";
import type { ThreadJournal } from "./thread-journal.ts";

/** Has this name only for a moment: see `createScratchFile`. */
const OVERFLOW_FILE = "overflow.tmp";
/** Bytes after which a segment is full. */
export const SEGMENT_BYTES: number = 8 * 1024 * 1024;
/** Segment size with several nodes. It is smaller because agents wait while their new node reads the journal. */
const COPIED_SEGMENT_BYTES = 1024 * 1024;
const MIN_RING_BYTES = 1024 * 1024;
/** Ring space for each of a worker's agents, and at most for all: a cascade's states must not wait for a slow disk. */
const RING_BYTES_AN_AGENT = 1024;
const MAX_AGENTS_RING_BYTES = 32 * 1024 * 1024;
/** The entries for all one-way calls of one action, which must fit at once: see `features/named/transaction.ts`. */
const ACTION_SENDS_BYTES = 6.5 * 1024 * 1024;
/** What the writer allocates is its index of live messages, which a larger young generation would only copy. */
const WRITER_YOUNG_MIB = 6;
/** Reading this many messages or events leaves garbage that is worth a collection, which an idle main thread would not begin. */
const LONG_BACKLOG = 100_000;
/** Polling interval while waiting for a write, ms. */
const POLL_MS = 1;
/** Time that the writer gets to finish at a stop, ms. */
const STOP_MS = 10_000;
/** The distance between journal ids. A journal with more runs continues in the next id's numbers, as rarely taken as its own. */
export const RUNS: number = 2 ** 16;
/** The number of journal ids. */
const JOURNALS = 2 ** 28;

/** The mesh's settings that the journal depends on. */
export interface JournalSettings extends Pick<MeshPlan, "predictor" | "maxPayloadBytes"> {
  readonly dataDir: string | undefined;
  /** Sets an existing journal aside instead of resuming from it. */
  readonly fresh: boolean;
  readonly topology: Topology;
  readonly workers: number;
  /** URLs of the agents' modules, and each agent's index into them; without indices all run the first. */
  readonly modules: readonly string[];
  readonly moduleOf: Uint16Array | undefined;
  readonly checkpointMs: number;
}

/** What main needs from a running journal; the simulator has its own implementation. */
export interface RunningJournal
  extends Pick<
    MeshJournal,
    "cut" | "backlog" | "events" | "flushed" | "acts" | "takeUnfinished" | "resumed"
  > {
  readonly eventFile?: OverflowFile;
  readonly population?: PopulationFile;
  readonly status?: MeshJournal["status"];
}

/** A single node's journal must be moved to the mesh's tree before it is opened. */
export class TreeChangedError extends MeshError {
  readonly stored: Topology;
  /** The code that the mesh runs. */
  readonly wanted: Pick<JournalMesh, "modules" | "moduleOf">;

  constructor(stored: Topology, { modules, moduleOf }: JournalMesh) {
    super("MESH_JOURNAL_MISMATCH", "tree: the journal belongs to another tree; start again");
    this.stored = stored;
    this.wanted = { modules, moduleOf };
  }
}

/** Main's side of a mesh's journal: recovers it, starts its writer and stops it. */
export class MeshJournal implements Journal {
  /** The settings that the threads receive. */
  readonly plan: JournalPlan;
  readonly population: PopulationFile;
  /** The source for replication to other nodes; undefined on a single node. */
  readonly tail: JournalTail | undefined;
  /** The recovered state to resume from; undefined when there is none, and once the mesh has started. */
  cut: Cut | undefined;
  /** The messages that belong to `cut`. They can be read once, before {@link begin}. */
  backlog: Iterable<CutMessage> = [];
  /** The events that a listener may not have finished. They can be read once, before {@link begin}. */
  events: Iterable<StoredEvent>;
  /** Where main keeps a large backlog of events. */
  readonly eventFile: OverflowFile;
  readonly progress: StoreProgress;
  /** The store's count of commits when the journal was read. */
  readonly #recoveredCommits: number;
  /** The journal has no `extent.json`, so the loss of its end would not have been noticed. */
  readonly #isUnchecked: boolean;
  #droppedRows: readonly number[] = [];
  /** Undefined once the recovered data has been handed on. */
  #recovered: RecoveredJournal | undefined;
  #end: JournalEnd | undefined;
  readonly #dataDir: string;
  readonly #directory: string;
  readonly #lock: FolderLock;
  /** By thread. */
  readonly #overflowFiles: number[] = [];
  /** Undefined unless the last run has crashed with unfinished messages. */
  #attemptFile: JournalPlan["attemptFile"];
  readonly #control: Int32Array;
  readonly #mesh: JournalMesh;
  readonly #threads: number;
  readonly #restored: JournalRestored;
  readonly #behaviorOf: (agent: number) => Behavior;
  /** True if the mesh starts from a cut that did not come from this journal. */
  readonly #inherits: boolean;
  /** That cut's dead letters. With several nodes this is empty: one node takes them once it has been chosen. */
  /**
   * Whether the tree is written at once, and not with the first state. The next start needs the refs of a cut, and the agents
   * that a release may turn into members.
   */
  readonly #recordsTree: boolean;
  #inheritedLetters: readonly CutDeadLetter[] = [];
  readonly #lastMemberRef: number | undefined;
  #worker: Worker | undefined;
  #alarm: JournalAlarm | undefined;
  #writeRate: WriteRate | undefined;
  #resumed = 0;
  /** The writer has ended. */
  #isOver = false;

  /**
   * Locks the data directory and reads the journal. Throws MESH_DATA_IN_USE, MESH_JOURNAL_CORRUPT,
   * MESH_JOURNAL_MISMATCH or TreeChangedError, in which case nothing has been changed.
   */
  constructor(
    dataDir: string,
    settings: JournalSettings,
    options: MeshOptions,
    behaviors: readonly Behavior[],
  ) {
    this.#behaviorOf = (agent) =>
      behaviorAt(behaviors[settings.moduleOf?.[agent] ?? 0], settings.topology, agent);
    this.#dataDir = dataDir;
    this.#directory = join(dataDir, JOURNAL_DIRECTORY);
    this.#lock = lockFolder(join(dataDir, JOURNAL_LOCK));
    this.population = new PopulationFile(this.#directory);
    try {
      const extent = new ExtentFile(dataDir);
      if (settings.fresh) {
        archiveDirectory(this.#directory);
        extent.remove();
      }
      const nowMs = systemClock.nowMs();
      const files = openJournalFiles(this.#directory);
      const recovered = recoverForStart(files);
      this.#recovered = recovered;
      const { mesh, live, read } = recovered;
      extent.check(read, mesh?.id);
      this.#isUnchecked = read.segments.length > 0 && extent.read() === undefined;
      this.progress = recovered.progress;
      this.#recoveredCommits = recovered.progress.storeCommits;
      const stored = mesh && options.from === undefined && createTopology(mesh.topology);
      // The refs in the stored states are valid only with their table.
      const refs = stored && hasSameNames(stored, settings.topology) && stored.refs?.table;
      this.#mesh = meshOf(settings, options, recovered, refs || undefined);
      const renames = options.treeChanges?.renamed;
      if (stored && options.nodes === undefined && needsMove(stored, settings.topology, renames))
        throw new TreeChangedError(stored, this.#mesh);
      if (mesh !== undefined && !live.isEmpty)
        checkJournalMesh(this.#directory, recovered, this.#mesh);
      if (!live.isEmpty && options.from !== undefined) throw notEmpty(this.#directory);
      const dateMs = toDateMs(systemClock, nowMs);
      const resumed = live.isEmpty ? undefined : resumedCut(recovered, settings.predictor, dateMs);
      this.cut = resumed?.cut;
      // With several nodes, each sector takes its own events from the cut.
      const inherited = options.nodes === undefined ? options.from : undefined;
      this.events = live.isEmpty
        ? inheritedEvents(inherited, this.#mesh.id)
        : eventsOfJournal(recovered, dateMs);
      if (recovered.stopped || live.messageCount === 0) removeAttemptFile(dataDir);
      else this.#attemptFile = openAttemptFile(dataDir, live);
      this.backlog = withDeaths(resumed?.backlog ?? [], this.#attemptFile?.notes ?? []);
      this.#end = continueJournal(files, recovered);
      this.#restored = {
        agents: this.cut?.snapshots.length ?? 0,
        messages: resumed?.messageCount ?? 0,
        operations: 0,
        elapsedMs: systemClock.nowMs() - nowMs,
        tornBytes: read.segments.at(-1)?.tornBytes ?? 0,
        cleanly: recovered.stopped || mesh === undefined,
      };
      for (let thread = 0; thread <= settings.workers; thread++)
        this.#overflowFiles.push(createScratchFile(join(dataDir, OVERFLOW_FILE)));
      this.eventFile = scratchFile(this.#overflowFiles[0]);
    } catch (error) {
      this.#release();
      throw error;
    }
    this.#threads = settings.workers + 1;
    const { id, run } = this.#mesh;
    this.#inherits = this.cut === undefined && options.from !== undefined;
    const isFirstTree =
      this.#recovered?.mesh === undefined &&
      settings.topology.tree !== undefined &&
      options.nodes === undefined;
    this.#recordsTree = isFirstTree || (this.#inherits && this.refs !== undefined);
    if (options.nodes === undefined) this.#inheritedLetters = options.from?.deadLetters ?? [];
    this.#lastMemberRef = options.from?.members?.lastRef;
    const ringBytes = journalRingBytes(settings);
    this.plan = {
      run: id + run,
      restored: this.cut !== undefined || this.#inherits,
      restoredMessages: this.#restored.messages,
      ringBytes,
      checkpointMs: settings.checkpointMs,
      memory: new SharedArrayBuffer(journalBytes(this.#threads, ringBytes)),
      overflowFiles: this.#overflowFiles.slice(1),
      attemptFile: this.#attemptFile,
    };
    this.#control = journalControl(this.plan);
    if (options.nodes !== undefined) this.tail = this.#openTail(id);
  }

  #openTail(id: number): JournalTail {
    const last = this.#end?.segments.at(-1);
    const end = { segment: last?.number ?? 0, offset: last?.bytes ?? 0 };
    const files = openJournalFiles(this.#directory);
    const whileOpen: Scheduler = (delayMs, act) =>
      systemLater(delayMs, () => this.#isOver || act());
    return new JournalTail(id.toString(36), files, this.#control, end, whileOpen);
  }

  /** The table of refs, if the tree has ever changed. */
  get refs(): RefTable | undefined {
    return this.#mesh.topology.refs;
  }

  /** The recovered snapshots of named agents, by row. Call it before {@link begin}. */
  namedSnapshots(): ReadonlyMap<number, Uint8Array> {
    return namedSnapshotsOf(this.#recovered as RecoveredJournal);
  }

  /** Starts without the recovered snapshots of these rows. Call it once, before {@link begin}. */
  dropSnapshots(rows: readonly number[]): void {
    const { states } = (this.#recovered as RecoveredJournal).live;
    for (const row of rows) states.delete(row);
    this.#droppedRows = rows;
    // In place, because the start's options refer to the cut.
    if (this.cut !== undefined)
      Object.assign(this.cut, {
        snapshots: this.cut.snapshots.filter(({ agent }) => states.has(agent)),
      });
  }

  /** Has the writer record the store's commits soon, even if no entry follows them. */
  recordStoreCommits(): void {
    ringDoorbell(this.#control);
  }

  /** Has the writer record that the wall clock was set. */
  recordClockStep(): void {
    ringDoorbell(this.#control);
  }

  /** Starts the writer. Resolves when the entries inherited from another mesh's cut are on disk. */
  async begin(plan: MeshPlan, log: Log, onIncident: (incident: Incident) => void): Promise<void> {
    const { memory } = plan;
    const end = this.#end as JournalEnd;
    const events = end.live.events.values().reduce((sum, { size }) => sum + size, 0);
    const hasLongBacklog = this.#restored.messages + events >= LONG_BACKLOG;
    this.#end = undefined;
    this.backlog = [];
    const inherited = this.#inherits
      ? [
          ...inheritedEntries(plan, this.#lastMemberRef),
          ...this.#inheritedLetters.flatMap(entriesOfLetter),
          ...eventEntries(this.events, systemClock.nowMs()),
        ]
      : this.#droppedRows.map(endedEntry);
    this.events = [];
    // Any entry has the tree written.
    if (this.#recordsTree) inherited.unshift(endedEntry(0));
    this.#inheritedLetters = [];
    const { run, ...mesh } = this.#mesh;
    const task: JournalTask = {
      dataDir: this.#dataDir,
      folder: this.#directory,
      threads: this.#threads,
      plan: this.plan,
      segmentBytes: this.tail === undefined ? SEGMENT_BYTES : COPIED_SEGMENT_BYTES,
      control: memory.control,
      shapes: memory.shapes,
      progress: this.progress.memory,
      mesh: { run, ...mesh },
      isCopied: this.tail !== undefined,
      start: {
        run,
        ...end,
        live: end.live.parts,
        storeCommits: this.#recoveredCommits,
        inherited,
      },
    };
    this.#worker = new Worker(codeUrl("storage/journal/journal-worker.ts"), {
      workerData: task,
      transferList: buffersOf(end),
      execArgv: loaderFlags(),
      resourceLimits: { maxYoungGenerationSizeMb: WRITER_YOUNG_MIB },
    });
    if (hasLongBacklog) startMajorCollection();
    const alarm = new JournalAlarm(log, onIncident);
    this.#alarm = alarm;
    const doubles = journalDoubles(this.#control);
    // The system may not count the process's writes.
    const written = (): number => Math.max(storedBytes(), doubles[JOURNAL_WRITTEN_F64]);
    this.#writeRate = new WriteRate(systemClock, systemLater, written);
    onThreadMessage(this.#worker, (event: JournalWorkerEvent) => {
      if ("failed" in event) alarm.failing(diskError(event.failed), JOURNAL_RETRY_MS);
      else if ("recovered" in event) alarm.recovered();
      else this.tail?.written(event);
    });
    this.#worker.on("error", (error: Error) => {
      Atomics.store(this.#control, JOURNAL_STATE, JournalState.FAILING);
      releaseRetryLock(this.#control, RetryLock.WRITER);
      ringDoorbell(controlOf(memory.control, 0));
      alarm.crashed(error);
    });
    if (this.cut !== undefined || this.#restored.tornBytes > 0)
      log.info({ ...this.#restored }, "recovered from the journal");
    if (this.#isUnchecked)
      log.warn(
        { dataDir: this.#dataDir },
        "extent.json is missing or damaged, so the journal was accepted as it is; it may have lost its end",
      );
    if (inherited.length > 0) await this.#waitUntil(() => this.status().batches > 0);
    // Before any action runs. A single node has filled its store by now.
    if (this.tail === undefined) endLoadingRestore(this.#dataDir);
  }

  /** Whether the agent has an `act` hook to run at T after it is READY. */
  acts(agent: number): boolean {
    return this.#behaviorOf(agent).act !== undefined;
  }

  /** Returns the recovered operations and states, once, and releases the recovered data. */
  takeUnfinished(): Pick<RecoveredJournal["live"], "operations" | "states"> {
    const { operations = new Map(), states = new Map() } = this.#recovered?.live ?? {};
    this.#recovered = undefined;
    this.cut = undefined;
    return { operations, states };
  }

  /** Records the number of resumed operations. */
  resumed(operations: number): void {
    this.#resumed = operations;
  }

  status(): JournalStatus {
    const state = Atomics.load(this.#control, JOURNAL_STATE);
    const isFailing = state === JournalState.FAILING;
    return {
      state: isFailing ? "failing" : state === JournalState.STOPPED ? "stopped" : "running",
      ...(isFailing && { error: this.#error().message }),
      run: this.#mesh.run,
      batches: Atomics.load(this.#control, JOURNAL_BATCHES) >>> 0,
      bytes: Atomics.load(this.#control, JOURNAL_KIB) * 1024,
      syncMs: new DiskTimes(this.#control).syncMs(systemClock.nowMs()),
      ...(this.#writeRate && { bytesPerDay: this.#writeRate.bytesPerDay }),
      restored: { ...this.#restored, operations: this.#resumed },
    };
  }

  async flushed(): Promise<void> {
    const rings = Array.from({ length: this.#threads }, (_, thread) =>
      journalRing(this.plan, thread),
    );
    const tails = rings.map((ring) => ring.tail);
    requestWrite(this.#control);
    await this.#waitUntil(() => rings.every((ring, i) => ((tails[i] - ring.synced) | 0) <= 0));
  }

  /** Rewrites the journal and its copy without the entries that have ended. Rejects as `flushed` does, or with MESH_STORE. */
  async compact(): Promise<void> {
    await this.flushed();
    const asked = Atomics.add(this.#control, JOURNAL_COMPACTIONS_ASKED, 1) + 1;
    ringDoorbell(this.#control);
    await this.#waitUntil(() => {
      if (Atomics.load(this.#control, JOURNAL_COMPACTIONS_DONE) >= asked) return true;
      if (Atomics.load(this.#control, JOURNAL_RETAINS) === 0) return false;
      throw new MeshError(
        "MESH_STORE",
        "this node is cut off, and needs its whole journal; retry when it is back",
      );
    });
    await this.tail?.trimCopy();
  }

  /** Resolves when `isWritten` is true. Rejects when the disk cannot be written or the writer has ended. */
  async #waitUntil(isWritten: () => boolean): Promise<void> {
    while (!isWritten()) {
      if (Atomics.load(this.#control, JOURNAL_STATE) === JournalState.FAILING) throw this.#error();
      if (this.#isOver) throw new MeshStoppedError();
      await realPause(POLL_MS);
    }
  }

  /**
   * Flushes and stops the writer, settles main's waiters and unlocks the directory. Never rejects: resolves to the
   * error (MESH_JOURNAL_DISK) when something could not be saved.
   */
  async stop(main?: ThreadJournal): Promise<MeshError | undefined> {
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
    main?.abandon();
    this.#release();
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

  #release(): void {
    for (const descriptor of this.#overflowFiles.splice(0)) closeSync(descriptor);
    if (this.#attemptFile !== undefined) closeSync(this.#attemptFile.descriptor);
    this.#attemptFile = undefined;
    this.#lock.release();
  }

  #error(): MeshError {
    return diskError(Atomics.load(this.#control, JOURNAL_ERRNO));
  }
}

/** Opens the journal; undefined without a data directory. Throws InvalidOptionError if durable agents need one. */
export function openJournal(
  settings: JournalSettings,
  options: MeshOptions,
  behaviors: readonly Behavior[],
): MeshJournal | undefined {
  const { dataDir, modules } = settings;
  if (dataDir !== undefined) return new MeshJournal(dataDir, settings, options, behaviors);
  const promised = behaviors.findIndex((behavior) => behavior.durable === true);
  if (promised < 0) return undefined;
  throw new InvalidOptionError(
    "dataDir",
    dataDir,
    `a directory, because the agents of ${moduleName(modules[promised])} are durable`,
  );
}

/** The size of each thread's journal ring, bytes. */
export function journalRingBytes(settings: JournalSettings): number {
  const { maxPayloadBytes, topology, workers } = settings;
  // Half a ring must hold the longest entry (an operation with its map of agents), wherever the entry begins.
  const longest = Math.max(2 * maxPayloadBytes, maxPayloadBytes + topology.agents / 8) + 64 * 1024;
  // Beside those calls: the state, the reserve and the padding of `ThreadJournal.hasRoomFor`.
  const least = topology.named > 0 ? ACTION_SENDS_BYTES + 5 * maxPayloadBytes : MIN_RING_BYTES;
  const states = Math.min(MAX_AGENTS_RING_BYTES, (topology.agents / workers) * RING_BYTES_AN_AGENT);
  return 2 ** Math.ceil(Math.log2(Math.max(least, 4 * longest, states)));
}

function meshOf(
  settings: JournalSettings,
  options: MeshOptions,
  recovered: RecoveredJournal,
  refs: RefTable | undefined,
): JournalMesh {
  const { moduleOf, modules } = settings;
  const given = topologyFrom(options);
  const { classes } = given;
  return {
    // Larger than any run number, so that runs from before journals had ids still sort first.
    id: recovered.mesh?.id ?? randomInt(1, JOURNALS) * RUNS,
    run: (recovered.mesh?.run ?? 0) + 1,
    epoch: recovered.epoch,
    ...carriedClocks(recovered.mesh, recovered.live.origins),
    topology: {
      ...(refs && { refs }),
      ...topologySize(createTopology(given)),
      ...(classes !== undefined && { classes }),
    },
    modules: modules.map(moduleName),
    moduleOf: createHash("sha256")
      .update(moduleOf ?? "")
      .digest("hex"),
  };
}

/** A location-independent module name: the file name, or the digest of a `data:` URL. */
function moduleName(url: string): string {
  if (url.startsWith("data:")) return `data:${createHash("sha256").update(url).digest("hex")}`;
  return basename(new URL(url).pathname);
}

/** Sets the journal of a stopped mesh aside, as `fresh` does, and returns its new path. Throws MESH_DATA_IN_USE. */
export function setJournalAside(dataDir: string): string | undefined {
  const lock = lockFolder(join(dataDir, JOURNAL_LOCK));
  try {
    new ExtentFile(dataDir).remove();
    return archiveDirectory(join(dataDir, JOURNAL_DIRECTORY));
  } finally {
    lock.release();
  }
}

/** Renames an existing journal directory, so that it is kept but not used. Returns its new path. */
function archiveDirectory(folder: string): string | undefined {
  if (!existsSync(folder)) return undefined;
  let number = 1;
  while (existsSync(`${folder}.aside-${number}`)) number++;
  const aside = `${folder}.aside-${number}`;
  renameSync(folder, aside);
  return aside;
}

function notEmpty(folder: string): MeshError {
  return new MeshError(
    "MESH_JOURNAL_NOT_EMPTY",
    `from: ${folder} already holds states or messages; set the journal aside (start --fresh, or fresh: true), or start without the mesh snapshot`,
  );
}

/** Throws MESH_DATA_IN_USE while a mesh runs on the directory. */
export function assertUnlocked(dataDir: string): void {
  lockFolder(join(dataDir, JOURNAL_LOCK)).release();
}
