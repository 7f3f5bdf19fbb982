import { randomBytes } from "node:crypto";
import type { Incidents } from "../../actors/inspection/incidents.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Log } from "../../base/api/actor/ports.ts";
import {
  type ConflictLog,
  forwardingLog,
  promised,
  type RecordedOperation,
} from "../../base/api/services/conflict-log.ts";
import type { AuditStore, StoreStatus } from "../../base/api/services/store-api.ts";
import type { OperationEntry } from "../../base/coordination/conflicts/conflict-entry.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import { ConflictParties } from "./conflict-parties.ts";
import { ConflictRecorder } from "./conflict-recorder.ts";
import { ConflictReviews } from "./conflict-reviews.ts";
import { ConflictService } from "./conflict-service.ts";
import { HourlyConflicts, type HourlyConflictsPorts } from "./hourly-conflicts.ts";
import { type InboxPorts, QuestionInbox } from "./human-inbox.ts";
import { QuarantineStore } from "./quarantine-store.ts";
import { type LogTask, openLog } from "./store/log-client.ts";
import { MemoryLog } from "./store/memory-log.ts";
import { runStrategy, type StrategyPorts } from "./strategies/conflict-resolver.ts";

/** Time allowed for the final writes when the mesh stops, ms. */
const CLOSE_MS = 5000;

/** Dependencies of {@link ConflictFacade}. */
export interface ConflictPorts extends Omit<StrategyPorts, "log" | "parties">, LogTask {
  readonly thread: Pick<ThreadContext, "departures">;
  /** The date, ms since the epoch. */
  readonly nowMs: () => number;
  readonly retentionDateMs?: InboxPorts["retentionDateMs"];
  readonly later: Scheduler;
  /** Opens a custom log instead of the default one, which is in the data directory or else in memory. */
  readonly openLog: (() => Promise<ConflictLog>) | undefined;
  /** Is given dates. */
  readonly incidents: Pick<Incidents, "raise">;
  readonly lines: Log;
  readonly liveWriters: HourlyConflictsPorts["liveWriters"];
  /** Whether the mesh may start automatic work of this priority: it is running, and its mode allows it. */
  readonly mayBegin: (priority: number) => boolean;
}

/**
 * The conflict, quarantine and inbox APIs of a mesh, which share one log. Created with the mesh, before the log is
 * open: until then writes are queued, and reads reject with MESH_STARTING.
 */
export class ConflictFacade {
  readonly conflicts: ConflictService;
  readonly quarantine: QuarantineStore;
  readonly inbox: QuestionInbox;
  readonly hourly: HourlyConflicts;
  readonly #ports: ConflictPorts;
  readonly #recorder: ConflictRecorder;
  #log: ConflictLog | undefined;
  /** A proxy of the log for components that are created before it is open. */
  readonly #deferredLog = forwardingLog((verb, args) => {
    if (this.#log !== undefined) return Reflect.apply(this.#log[verb], this.#log, args);
    throw new MeshError("MESH_STARTING", "the conflict log is not open yet");
  });
  #opening: Promise<void> | undefined;
  #lastId = 0;
  #node: string | undefined;
  /** Set while the store's connection is lost, and while writes fail, respectively. */
  #unreachable: StoreStatus["trouble"];
  #broken: StoreStatus["trouble"];

  constructor(ports: ConflictPorts) {
    this.#ports = ports;
    const { nowMs } = ports;
    const log = this.#deferredLog;
    const newId = (): string => this.#newId();
    this.#recorder = new ConflictRecorder(log, nowMs, ports.later, {
      onTrouble: ({ message }) => {
        this.#broken = { sinceMs: nowMs(), error: `cannot be written: ${message}` };
        this.#reportError(this.#broken.error);
      },
      onRecovery: (lost) => {
        this.#broken = undefined;
        ports.lines.warn({ lost }, "the conflict log can be written again");
        // If the log is not readable yet, it is recounted when the quarantine is nearly full.
        this.quarantine.resetCounts().catch(() => {});
      },
      onRefusal: (error) => this.#reportError(error.message),
    });
    const recorder = this.#recorder;
    const parties = new ConflictParties(ports.view, ports.thread.departures);
    this.hourly = new HourlyConflicts({ ...ports, log });
    this.inbox = new QuestionInbox({
      ...ports,
      log,
      recorder,
      newId,
      decideItem: (item, decide) => this.conflicts.decideItem(item, decide),
    });
    this.quarantine = new QuarantineStore({ log, recorder, nowMs, tell: ports.tell, parties });
    this.conflicts = new ConflictService({
      ...ports,
      topology: ports.view.topology,
      parties,
      newId,
      log,
      recorder,
      quarantine: this.quarantine,
      runStrategy: (...request) => runStrategy({ ...ports, log, parties }, ...request),
      reviews: new ConflictReviews(this.inbox, log),
    });
  }

  /** Opens the log. Rejects if another mesh has it open, it was truncated, or SQLite is unavailable. */
  open(): Promise<void> {
    this.#opening = this.#open();
    return this.#opening;
  }

  async #open(): Promise<void> {
    const { nowMs } = this.#ports;
    const log = await (this.#ports.openLog?.() ?? this.#openOwn());
    this.#log = log;
    const { count } = await log.head();
    await this.hourly.open();
    const logId = randomBytes(16).toString("hex");
    const entry = { kind: "genesis", logId, atMs: nowMs() } as const;
    this.#recorder.begin(count > 0 ? count : (await log.append([{ entry }])).count);
    await this.quarantine.resetCounts();
    await this.inbox.begin();
    await this.conflicts.adopt();
  }

  async #openOwn(): Promise<ConflictLog> {
    const { dataDir, store, nowMs, lines } = this.#ports;
    if (store === undefined && dataDir === undefined) return promised(new MemoryLog());
    return openLog(
      { dataDir, store },
      {
        onOpen: ({ node, takenOver }) => {
          this.#node = node;
          if (takenOver === undefined) return;
          const message = "unsigned and adopted without verification; later entries are signed";
          this.#reportError(`entries up to ${takenOver}: ${message}`);
        },
        onLink: (error) => {
          this.#unreachable = error === undefined ? undefined : { sinceMs: nowMs(), error };
          if (error === undefined)
            lines.warn({ at: store?.shown }, "the conflict log store is reachable again");
          else lines.warn({ error }, "the conflict log store is unreachable");
        },
      },
    );
  }

  /** Records an operation's result in the background. */
  recordOperation(operation: OperationEntry): void {
    this.#recorder.add({ entry: { kind: "operation", operation } });
  }

  /** The audit entries of all nodes that share the store; undefined without a shared store. */
  get audits(): AuditStore | undefined {
    if (this.#ports.store === undefined) return undefined;
    return {
      add: (entry) => this.#recorder.add({ entry: { kind: "audit", entry } }),
      list: (limit, own) => this.#deferredLog.audits(limit, own),
    };
  }

  /** The recorded operations, newest first. */
  async operations(limit: number): Promise<readonly RecordedOperation[]> {
    return this.#deferredLog.operations(limit);
  }

  /** The log's location and health. */
  storeStatus(): StoreStatus {
    const { dataDir, store } = this.#ports;
    const trouble = this.#unreachable ?? this.#broken;
    const { waiting, lost } = this.#recorder.counts;
    const at = store?.shown ?? dataDir;
    return {
      kind: store !== undefined ? "postgres" : dataDir !== undefined ? "sqlite" : "memory",
      ...defined({ at, node: this.#node }),
      reachable: trouble === undefined,
      ...(trouble && { trouble }),
      waiting,
      lost,
    };
  }

  /** Called by main's timer. */
  tick(): void {
    this.conflicts.tick();
    this.inbox.tick();
    if (this.#ports.store !== undefined && this.#unreachable === undefined) this.hourly.refresh();
  }

  /** Never rejects: resolves to an error (MESH_CONFLICT_LOG) when entries could not be written to the disk. */
  async close(): Promise<MeshError | undefined> {
    this.hourly.close();
    // A log that is still opening when the mesh stops must be closed too.
    await this.#opening?.catch(() => {});
    const unwritten = await this.#recorder.close(CLOSE_MS);
    await this.#log?.close().catch(() => {});
    const { kind, trouble } = this.storeStatus();
    if (unwritten === 0 || kind !== "sqlite" || trouble === undefined) return undefined;
    return new MeshError(
      "MESH_CONFLICT_LOG",
      `the mesh has stopped, but could not save ${unwritten} entries of the conflict log: ${trouble.error}`,
    );
  }

  #reportError(message: string): void {
    this.#ports.incidents.raise(this.#ports.nowMs(), "conflict-log", "escalate", message);
  }

  /** Ids increase with time, so that sorting them gives arrival order. */
  #newId(): string {
    this.#lastId = Math.max(this.#lastId + 1, Math.floor(this.#ports.nowMs() * 1000));
    return `${this.#lastId.toString(36)}${randomBytes(3).toString("hex")}`;
  }
}
