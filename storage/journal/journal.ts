import { closeSync } from "node:fs";
import { join } from "node:path";
import { behaviorAt } from "../../actors/cell/role-behaviors.ts";
import { journalBytes, journalControl } from "../../actors/thread/journal-memory.ts";
import type { JournalPlan, MeshPlan } from "../../actors/thread/memory.ts";
import type { StoreProgress } from "../../actors/thread/store-progress.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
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
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { hasSameNames, needsMove } from "../../base/coordination/topology/tree-move.ts";
import type { RefTable } from "../../base/coordination/topology/tree-refs.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { toDateMs } from "../../base/platform/dates.ts";
import { JOURNAL_LOCK } from "../../base/platform/files/data-paths.ts";
import { createScratchFile, scratchFile } from "../../base/platform/files/scratch-file.ts";
import { startMajorCollection } from "../../base/platform/heap.ts";
import { type FolderLock, lockFolder } from "../../base/platform/locks/directory-lock.ts";
import { type Scheduler, systemLater } from "../../base/platform/scheduler.ts";
import { ringDoorbell } from "../../mailbox/doorbell.ts";
import { endedEntry } from "../../mailbox/journal-entry.ts";
import type { OverflowFile } from "../../mailbox/overflow-space.ts";
import { PopulationFile } from "../../supervisors/scaling/population-file.ts";
import { endLoadingRestore } from "../pending-restore.ts";
import { openAttemptFile, removeAttemptFile, withDeaths } from "./attempt-notes.ts";
import { JournalAlarm } from "./journal-alarm.ts";
import { resumedCut } from "./journal-cut.ts";
import { archiveDirectory } from "./journal-directory.ts";
import { ExtentFile } from "./journal-extent.ts";
import { JOURNAL_DIRECTORY, openJournalFiles } from "./journal-files.ts";
import { meshOf, moduleName } from "./journal-identity.ts";
import {
  checkJournalMesh,
  eventsOfJournal,
  type JournalMesh,
  namedSnapshotsOf,
  type RecoveredJournal,
  recoverForStart,
  type StoredEvent,
} from "./journal-recovery.ts";
import {
  COPIED_SEGMENT_BYTES,
  type JournalSettings,
  journalRingBytes,
  SEGMENT_BYTES,
} from "./journal-settings.ts";
import { buffersOf, continueJournal, type JournalEnd } from "./journal-start.ts";
import { JournalTail } from "./journal-tail.ts";
import type { JournalTask } from "./journal-worker.ts";
import { entriesOfLetter } from "./letter-entries.ts";
import { eventEntries, inheritedEntries, inheritedEvents } from "./seed-entries.ts";
import type { ThreadJournal } from "./thread-journal.ts";
import { WriterThread } from "./writer-thread.ts";

/** Has this name only for a moment: see `createScratchFile`. */
const OVERFLOW_FILE = "overflow.tmp";
/** Reading this many messages or events leaves garbage that is worth a collection, which an idle main thread would not begin. */
const LONG_BACKLOG = 100_000;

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

/** Main's side of a mesh's journal: recovers it, and hands what it has found to the mesh and to the writer. */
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
  /**
   * Whether the tree is written at once, and not with the first state. The next start needs the refs of a cut, and the agents
   * that a release may turn into members.
   */
  readonly #recordsTree: boolean;
  /** The inherited cut's dead letters. With several nodes this is empty: one node takes them once it has been chosen. */
  #inheritedLetters: readonly CutDeadLetter[] = [];
  readonly #lastMemberRef: number | undefined;
  readonly #writer: WriterThread;
  #resumed = 0;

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
    this.#writer = new WriterThread(this.plan, this.#threads);
    if (options.nodes !== undefined) this.tail = this.#openTail(id);
  }

  #openTail(id: number): JournalTail {
    const last = this.#end?.segments.at(-1);
    const end = { segment: last?.number ?? 0, offset: last?.bytes ?? 0 };
    const files = openJournalFiles(this.#directory);
    const whileOpen: Scheduler = (delayMs, act) =>
      systemLater(delayMs, () => this.#writer.isOver || act());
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
    const alarm = new JournalAlarm(log, onIncident);
    this.#writer.start(task, buffersOf(end), alarm, (event) => this.tail?.written(event));
    if (hasLongBacklog) startMajorCollection();
    if (this.cut !== undefined || this.#restored.tornBytes > 0)
      log.info({ ...this.#restored }, "recovered from the journal");
    if (this.#isUnchecked)
      log.warn(
        { dataDir: this.#dataDir },
        "extent.json is missing or damaged, so the journal was accepted as it is; it may have lost its end",
      );
    if (inherited.length > 0) await this.#writer.waitUntil(() => this.status().batches > 0);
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
    return {
      ...this.#writer.status(this.#mesh.run),
      restored: { ...this.#restored, operations: this.#resumed },
    };
  }

  flushed(): Promise<void> {
    return this.#writer.flushed();
  }

  /** Rewrites the journal and its copy without the entries that have ended. Rejects as `flushed` does, or with MESH_STORE. */
  async compact(): Promise<void> {
    await this.#writer.compact();
    await this.tail?.trimCopy();
  }

  /**
   * Flushes and stops the writer, settles main's waiters and unlocks the directory. Never rejects: resolves to the
   * error (MESH_JOURNAL_DISK) when something could not be saved.
   */
  stop(main?: ThreadJournal): Promise<MeshError | undefined> {
    return this.#writer.stop(() => {
      main?.abandon();
      this.#release();
    });
  }

  #release(): void {
    for (const descriptor of this.#overflowFiles.splice(0)) closeSync(descriptor);
    if (this.#attemptFile !== undefined) closeSync(this.#attemptFile.descriptor);
    this.#attemptFile = undefined;
    this.#lock.release();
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

function notEmpty(folder: string): MeshError {
  return new MeshError(
    "MESH_JOURNAL_NOT_EMPTY",
    `from: ${folder} already holds states or messages; set the journal aside (start --fresh, or fresh: true), or start without the mesh snapshot`,
  );
}
