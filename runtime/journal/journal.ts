import { createHash, randomInt } from "node:crypto";
import { existsSync, renameSync } from "node:fs";
import { basename, join } from "node:path";
import { Worker } from "node:worker_threads";
import type { Behavior } from "../../actors/behavior.ts";
import { InvalidOptionError, MeshError, MeshStoppedError } from "../../actors/errors.ts";
import type { Log } from "../../actors/ports.ts";
import { createTopology, topologySize } from "../../coordination/topology.ts";
import { ringDoorbell } from "../../mailbox/doorbell.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import {
  Command,
  JOURNAL_BATCHES,
  JOURNAL_COMMAND,
  JOURNAL_ERRNO,
  JOURNAL_KIB,
  JOURNAL_STATE,
  JOURNAL_UNSAVED,
  JournalState,
} from "../../mailbox/layout.ts";
import type { Cut, CutDeadLetter } from "../api/cut.ts";
import type { Incident } from "../api/incident-api.ts";
import type { Journal, JournalRestored, JournalStatus } from "../api/journal-api.ts";
import type { MeshOptions } from "../api/mesh-api.ts";
import { diskError, unsavedError } from "../dispatch/journal-error.ts";
import { journalBytes, journalControl, journalRing } from "../dispatch/journal-memory.ts";
import { RetryLock, releaseRetryLock } from "../dispatch/retry-lock.ts";
import type { ThreadJournal } from "../dispatch/thread-journal.ts";
import { systemClock } from "../machine/clock.ts";
import { type FolderLock, lockFolder } from "../machine/folder-lock.ts";
import { sourceLoader } from "../machine/source-loader.ts";
import type { JournalPlan, MeshPlan } from "../plan/memory.ts";
import { topologyFrom } from "../plan/mesh-plan.ts";
import type { Settings } from "../plan/options.ts";
import { inheritedEntries } from "./inherited-entries.ts";
import { JournalAlarm } from "./journal-alarm.ts";
import { ExtentFile } from "./journal-extent.ts";
import { JOURNAL_FOLDER, openJournalFiles } from "./journal-files.ts";
import { LiveEntries } from "./journal-live.ts";
import {
  checkJournalMesh,
  cutOfJournal,
  type JournalMesh,
  type RecoveredJournal,
  recoverJournal,
} from "./journal-recovery.ts";
import { JournalTail } from "./journal-tail.ts";
import type { JournalNews, JournalTask } from "./journal-worker.ts";
import { JOURNAL_RETRY_MS } from "./journal-writer.ts";
import { entriesOfLetter } from "./letter-entries.ts";
import { PopulationFile } from "./population-file.ts";

const LOCK = "journal.lock";
/** Bytes after which a segment is full. */
const SEGMENT_BYTES = 8 * 1024 * 1024;
/** Of a node, whose agents wait until whoever takes them has read its journal: the less the better. */
const COPIED_SEGMENT_BYTES = 1024 * 1024;
const LEAST_RING_BYTES = 1024 * 1024;
/** How often to look whether what somebody waits for is on disk, ms. */
const LOOK_MS = 1;
/** What a writer gets to write the last of it, ms. */
const STOP_MS = 10_000;
/** Runs of one journal before its numbers could be another's, and journals that there are numbers for. */
const RUNS = 2 ** 16;
const JOURNALS = 2 ** 28;

/** What main needs of a journal that runs; the simulator has one of its own. */
export interface RunningJournal
  extends Pick<MeshJournal, "cut" | "flushed" | "acts" | "takeUnfinished" | "resumed"> {
  readonly population?: PopulationFile;
}

/** The journal of a mesh, from main's side: what is found in it, its writer, its end. */
export class MeshJournal implements Journal {
  /** What the threads are told. */
  readonly plan: JournalPlan;
  readonly population: PopulationFile;
  /** Where other nodes get it from; undefined on a mesh that has none. */
  readonly tail: JournalTail | undefined;
  /** What the mesh goes on from; undefined when there is nothing, and once it has begun. */
  cut: Cut | undefined;
  #recovered: RecoveredJournal;
  readonly #dataDir: string;
  readonly #folder: string;
  readonly #lock: FolderLock;
  readonly #control: Int32Array;
  readonly #mesh: JournalMesh;
  readonly #threads: number;
  readonly #restored: JournalRestored;
  readonly #behaviorOf: (agent: number) => Behavior;
  /** The mesh starts from a cut that is not this journal's. */
  readonly #inherits: boolean;
  /** Dead letters of that cut. Of several nodes one takes them, once it is known which. */
  #inheritedLetters: readonly CutDeadLetter[] = [];
  #worker: Worker | undefined;
  #alarm: JournalAlarm | undefined;
  #resumed = 0;
  /** The writer has ended. */
  #isOver = false;

  /**
   * Takes the folder for this mesh and reads what is there. Throws MESH_DATA_IN_USE, MESH_JOURNAL_CORRUPT,
   * MESH_JOURNAL_MISMATCH; then nothing has been changed.
   */
  constructor(
    dataDir: string,
    settings: Settings,
    options: MeshOptions,
    behaviors: readonly Behavior[],
  ) {
    this.#behaviorOf = (agent) => behaviors[settings.moduleOf?.[agent] ?? 0];
    this.#dataDir = dataDir;
    this.#folder = join(dataDir, JOURNAL_FOLDER);
    this.#lock = lockFolder(join(dataDir, LOCK));
    this.population = new PopulationFile(this.#folder);
    try {
      const extent = new ExtentFile(dataDir);
      if (settings.fresh) {
        setAside(this.#folder);
        extent.remove();
      }
      const nowMs = systemClock.nowMs();
      const files = openJournalFiles(this.#folder);
      const recovered = recoverJournal(files);
      this.#recovered = recovered;
      const { mesh, live, read } = recovered;
      extent.check(read, mesh?.id);
      this.#mesh = meshOf(settings, options, recovered);
      if (mesh !== undefined && !live.isEmpty) checkJournalMesh(this.#folder, mesh, this.#mesh);
      if (!live.isEmpty && options.from !== undefined) throw notEmpty(this.#folder);
      this.cut = live.isEmpty ? undefined : cutOfJournal(recovered, settings.predictor, nowMs);
      // Main has the lock, and nobody else can have begun it.
      if (read.stillborn !== undefined) {
        files.remove(read.stillborn);
        files.syncFolder();
      }
      this.#restored = {
        agents: this.cut?.snapshots.length ?? 0,
        messages: this.cut?.messages.length ?? 0,
        operations: 0,
        elapsedMs: systemClock.nowMs() - nowMs,
        tornBytes: read.segments.at(-1)?.tornBytes ?? 0,
        cleanly: recovered.stopped || mesh === undefined,
      };
    } catch (error) {
      this.#lock.release();
      throw error;
    }
    this.#threads = settings.workers + 1;
    const { id, run } = this.#mesh;
    this.#inherits = this.cut === undefined && options.from !== undefined;
    if (options.nodes === undefined) this.#inheritedLetters = options.from?.deadLetters ?? [];
    const isWhole = this.cut !== undefined || this.#inherits;
    this.plan = planJournal(settings, id + run, this.#threads, isWhole);
    this.#control = journalControl(this.plan);
    if (options.nodes !== undefined) this.tail = this.#openTail(id);
  }

  #openTail(id: number): JournalTail {
    const last = this.#recovered.read.segments.at(-1);
    const end = { segment: last?.number ?? 0, offset: last?.bytes ?? 0 };
    const files = openJournalFiles(this.#folder);
    return new JournalTail(id.toString(36), files, this.#control, end);
  }

  /** Starts the writer. Resolves when what the mesh has from a cut of another one is on disk here too. */
  async begin(plan: MeshPlan, log: Log, onIncident: (incident: Incident) => void): Promise<void> {
    const { memory } = plan;
    const { read, live } = this.#recovered;
    const inherited = this.#inherits
      ? [...inheritedEntries(plan), ...this.#inheritedLetters.flatMap(entriesOfLetter)]
      : [];
    this.#inheritedLetters = [];
    const { run, ...mesh } = this.#mesh;
    const task: JournalTask = {
      dataDir: this.#dataDir,
      folder: this.#folder,
      threads: this.#threads,
      plan: this.plan,
      segmentBytes: this.tail === undefined ? SEGMENT_BYTES : COPIED_SEGMENT_BYTES,
      control: memory.control,
      shapes: memory.shapes,
      mesh: { run, ...mesh },
      isCopied: this.tail !== undefined,
      start: {
        run,
        segments: read.segments.map(({ number, bytes }) => ({ number, bytes })),
        sequence: read.sequence,
        ordinal: read.ordinal,
        live: live.map(({ ordinal }) => ordinal),
        inherited,
      },
    };
    const isSource = import.meta.url.endsWith(".ts");
    const module = isSource ? "./journal-worker.ts" : "./journal-worker.js";
    this.#worker = new Worker(new URL(module, import.meta.url), {
      workerData: task,
      execArgv: isSource ? sourceLoader() : [],
    });
    const alarm = new JournalAlarm(log, onIncident);
    this.#alarm = alarm;
    this.#worker.on("message", (news: JournalNews) => {
      if ("failed" in news) alarm.failing(diskError(news.failed), JOURNAL_RETRY_MS);
      else if ("recovered" in news) alarm.recovered();
      else this.tail?.written(news);
    });
    this.#worker.on("error", (error) => {
      Atomics.store(this.#control, JOURNAL_STATE, JournalState.FAILING);
      releaseRetryLock(this.#control, RetryLock.WRITER);
      ringDoorbell(controlOf(memory.control, 0));
      alarm.crashed(error);
    });
    if (this.cut !== undefined || this.#restored.tornBytes > 0)
      log.info({ ...this.#restored }, "went on from the journal");
    if (inherited.length > 0) await this.#until(() => this.status().batches > 0);
  }

  /** Whether an agent that was READY for an operation with a T has still something to do at T. */
  acts(agent: number): boolean {
    return this.#behaviorOf(agent).act !== undefined;
  }

  /** Operations that had not ended, and states, once; what was found is not kept any longer. */
  takeUnfinished(): Pick<RecoveredJournal["live"], "operations" | "states"> {
    const { live } = this.#recovered;
    this.#recovered = { ...this.#recovered, live: new LiveEntries() };
    this.cut = undefined;
    return live;
  }

  /** So many of them are gone on with. */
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
      restored: { ...this.#restored, operations: this.#resumed },
    };
  }

  async flushed(): Promise<void> {
    const rings = Array.from({ length: this.#threads }, (_, thread) =>
      journalRing(this.plan, thread),
    );
    const tails = rings.map((ring) => ring.tail);
    await this.#until(() => rings.every((ring, i) => ((tails[i] - ring.head) | 0) <= 0));
  }

  /** Resolves when that is so; rejects when the disk cannot be written, and when the writer has ended. */
  async #until(isWritten: () => boolean): Promise<void> {
    while (!isWritten()) {
      if (Atomics.load(this.#control, JOURNAL_STATE) === JournalState.FAILING) throw this.#error();
      if (this.#isOver) throw new MeshStoppedError();
      await new Promise((resolve) => setTimeout(resolve, LOOK_MS));
    }
  }

  /**
   * Has the writer write what is left, tells who waits on main, and gives the folder free. Never rejects: resolves to
   * the error (MESH_JOURNAL_DISK) when something could not be saved.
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
    main?.abandon();
    this.#lock.release();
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

/** The journal of a mesh with a data folder. */
export function openJournal(
  settings: Settings,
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
    `a folder, for the agents of ${moduleName(modules[promised])} are durable`,
  );
}

function planJournal(
  settings: Settings,
  run: number,
  threads: number,
  restored: boolean,
): JournalPlan {
  const { maxPayloadBytes, topology, checkpointMs } = settings;
  // Half of a ring takes the longest entry (an operation with the map of its agents) wherever it begins.
  const longest = Math.max(2 * maxPayloadBytes, maxPayloadBytes + topology.agents / 8) + 64 * 1024;
  const ringBytes = Math.max(LEAST_RING_BYTES, 2 ** Math.ceil(Math.log2(4 * longest)));
  const memory = new SharedArrayBuffer(journalBytes(threads, ringBytes));
  return { run, restored, ringBytes, checkpointMs, memory };
}

function meshOf(
  settings: Settings,
  options: MeshOptions,
  recovered: RecoveredJournal,
): JournalMesh {
  const { moduleOf, modules } = settings;
  const given = topologyFrom(options);
  const { classes } = given;
  return {
    // Larger than any run, so that those of a journal from before they had ids stay the older ones.
    id: recovered.mesh?.id ?? randomInt(1, JOURNALS) * RUNS,
    run: (recovered.mesh?.run ?? 0) + 1,
    epoch: recovered.epoch,
    topology: {
      ...topologySize(createTopology(given)),
      ...(classes !== undefined && { classes }),
    },
    modules: modules.map(moduleName),
    moduleOf: createHash("sha256")
      .update(moduleOf ?? "")
      .digest("hex"),
  };
}

/** What a module is called wherever it lies: of a file its name, of what has none its digest. */
function moduleName(url: string): string {
  if (url.startsWith("data:")) return `data:${createHash("sha256").update(url).digest("hex")}`;
  return basename(new URL(url).pathname);
}

/** Keeps what there was, out of the way. */
function setAside(folder: string): void {
  if (!existsSync(folder)) return;
  let number = 1;
  while (existsSync(`${folder}.aside-${number}`)) number++;
  renameSync(folder, `${folder}.aside-${number}`);
}

function notEmpty(folder: string): MeshError {
  return new MeshError(
    "MESH_JOURNAL_NOT_EMPTY",
    `from: ${folder} holds states or messages of its own; start afresh and set the journal aside, or without the cut`,
  );
}
