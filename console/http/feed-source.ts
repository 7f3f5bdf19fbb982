/**
 * Samples a mesh once for all dashboard viewers: the cells of each viewed column, the status, operations and load.
 * Without viewers no timer runs and nothing is sampled; only events are recorded.
 */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import type { LastOperation } from "../../base/api/services/live-api.ts";
import { workersOf } from "../command/blast-radius.ts";
import {
  CELL_COLUMNS,
  type CellColumnName,
  encodeFrame,
  type FeedMessage,
} from "../dashboard/wire.ts";
import { frozenCountsOf } from "../reports/barriers.ts";
import { type FrozenChildren, frozenChildrenOf } from "../reports/child-counts.ts";
import { type KindTable, kindsOf } from "../reports/kind-counts.ts";
import { waitingOf } from "../reports/open-operations.ts";
import { statusDocument } from "../reports/status.ts";
import { toPlain } from "../terminal/plain.ts";
import { EventLog } from "./event-log.ts";
import { type FrozenCells, frozenCellsOf, markFrozen } from "./frozen-cells.ts";
import { HealthSamples } from "./health-samples.ts";
import { type LoadReading, LoadSamples, processUsage } from "./load-samples.ts";

/** Interval between cell frames, ms. It grows in proportion for meshes above {@link CELLS_PER_FRAME} agents. */
const FRAME_MS = 80;
const CELLS_PER_FRAME = 200_000;
const STATUS_MS = 1_000;

/** A consumer of the feed. */
export interface FeedViewer {
  /** Undefined while the viewer is paused. */
  readonly column: CellColumnName | undefined;
  /** Delivers a frame. A viewer that skips one uses `whole` for the next. */
  frame(column: CellColumnName, delta: Uint8Array, whole: () => Uint8Array): void;
  message(message: FeedMessage): void;
}

/** The last frame of a column. `spare` is the buffer of the one before, which the next frame reuses. */
interface Cells {
  readonly current: Uint8Array;
  readonly spare: Uint8Array | undefined;
  readonly sequence: number;
}

/** Reads the mesh for its viewers. */
export class FeedSource {
  readonly #mesh: Mesh;
  readonly #nowMs: () => number;
  readonly #viewers = new Set<FeedViewer>();
  readonly #cells = new Map<CellColumnName, Cells>();
  readonly events: EventLog;
  readonly #load = new LoadSamples();
  readonly #health: HealthSamples;
  #frozen: FrozenCells = [];
  #eventsSent = 0;
  readonly #timers: NodeJS.Timeout[] = [];
  #hadOpenOperations = false;
  #kinds: KindTable | undefined;
  #isCounting = false;
  #frozenChildren: FrozenChildren = {};
  #endedSeen = 0;
  #lastSeen: LastOperation | undefined;

  constructor(mesh: Mesh, nowMs: () => number) {
    this.#mesh = mesh;
    this.#nowMs = nowMs;
    this.events = new EventLog(mesh, nowMs);
    this.#health = new HealthSamples(mesh, nowMs);
  }

  /** Whether the mesh is being sampled. */
  get isLive(): boolean {
    return this.#timers.length > 0;
  }

  /** Adds a viewer, or resumes one after a pause, and sends it the current state. */
  add(viewer: FeedViewer): void {
    this.#viewers.add(viewer);
    const status = this.#mesh.status();
    viewer.message({
      ...this.#status(status),
      ended: plainList(this.#mesh.live.endedOperations()),
      last: toPlain(this.#mesh.live.lastOperation()),
      events: this.events.since(0),
      samples: this.#load.all,
    });
    this.#frozen = frozenCellsOf(this.#mesh, status);
    this.#health.hurry();
    void this.#checkHealth();
    if (this.isLive) return;
    void this.#countKinds();
    this.#eventsSent = this.events.version;
    this.#load.begin(this.#reading(status));
    this.#endedSeen = this.#mesh.live.endedCount;
    this.#lastSeen = this.#mesh.live.lastOperation();
    this.#hadOpenOperations = false;
    const slower = Math.max(1, this.#mesh.topology.agents / CELLS_PER_FRAME);
    this.#timers.push(setInterval(() => this.#onFrame(), FRAME_MS * slower).unref());
    this.#timers.push(setInterval(() => this.#onSecond(), STATUS_MS).unref());
  }

  /** Removes a viewer. The timers stop with the last one. */
  delete(viewer: FeedViewer): void {
    this.#viewers.delete(viewer);
    if (this.#viewers.size > 0) return;
    for (const timer of this.#timers.splice(0)) clearInterval(timer);
    this.#cells.clear();
  }

  /** The store answers later, so a status has the counts of the second before. */
  async #countKinds(): Promise<void> {
    if (this.#isCounting) return;
    this.#isCounting = true;
    const atMs = this.#nowMs();
    const [counts, activity] = await Promise.all([
      kindsOf(this.#mesh),
      this.#mesh.named?.activity(),
      this.#countFrozenChildren(),
    ]);
    this.#kinds = counts;
    this.#isCounting = false;
    if (counts === undefined || activity === undefined) return;
    this.#broadcast({
      kinds: { atMs, kinds: activity.map((kind) => ({ ...kind, ...counts[kind.name] })) },
    });
  }

  /** A listing that is partial, or fails as while the mesh stops, leaves the last counts until the next second. */
  async #countFrozenChildren(): Promise<void> {
    const [counted] = await Promise.allSettled([frozenChildrenOf(this.#mesh)]);
    if (counted.status === "fulfilled" && counted.value.silent === undefined)
      this.#frozenChildren = counted.value;
  }

  async #checkHealth(): Promise<void> {
    const health = await this.#health.next();
    if (health !== undefined) this.#broadcast({ health });
  }

  #onSecond(): void {
    void this.#countKinds();
    void this.#checkHealth();
    const status = this.#mesh.status();
    this.#frozen = frozenCellsOf(this.#mesh, status);
    const sample = this.#load.add(this.#reading(status));
    const events = this.events.since(this.#eventsSent);
    this.#eventsSent = this.events.version;
    this.#broadcast({
      ...this.#status(status),
      ...(sample !== undefined && { samples: [sample] }),
      ...(events.length > 0 && { events }),
    });
  }

  #reading({ messages, workers, nodes }: MeshStatus): LoadReading {
    return {
      atMs: this.#nowMs(),
      turns: new Map(workersOf(workers, nodes).map(({ name, turns }) => [name, turns])),
      failures: this.events.failures,
      deadLetters: messages.deadLettered + messages.expired,
      ...processUsage(),
    };
  }

  #onFrame(): void {
    for (const column of CELL_COLUMNS) this.#show(column);
    this.#reportOperations();
  }

  #show(column: CellColumnName): void {
    const viewers = [...this.#viewers].filter((viewer) => viewer.column === column);
    if (viewers.length === 0) {
      this.#cells.delete(column);
      return;
    }
    const { agents } = this.#mesh.topology;
    const before = this.#cells.get(column);
    const current = before?.spare ?? new Uint8Array(agents);
    this.#mesh.live.cells(column, current);
    markFrozen(current, column, this.#frozen);
    const sequence = ((before?.sequence ?? 0) + 1) >>> 0;
    const number = CELL_COLUMNS.indexOf(column);
    const delta = encodeFrame(number, sequence, current, before?.current);
    let whole: Uint8Array | undefined;
    const encodeWhole = (): Uint8Array => {
      whole ??= encodeFrame(number, sequence, current, undefined);
      return whole;
    };
    for (const viewer of viewers) viewer.frame(column, delta, encodeWhole);
    this.#cells.set(column, { current, spare: before?.current, sequence });
  }

  #reportOperations(): void {
    const { live } = this.#mesh;
    // The status has those that wait, so they cost no message in each frame.
    const operations = live.operations().filter(({ isWaiting }) => !isWaiting);
    const fresh = live.endedCount - this.#endedSeen;
    const ended = fresh > 0 ? live.endedOperations().slice(-fresh) : [];
    this.#endedSeen = live.endedCount;
    const last = live.lastOperation();
    const isNewLast = last !== this.#lastSeen;
    this.#lastSeen = last;
    if (operations.length + ended.length === 0 && !this.#hadOpenOperations && !isNewLast) return;
    this.#hadOpenOperations = operations.length > 0;
    this.#broadcast({
      nowMs: this.#nowMs(),
      operations: plainList(operations),
      ...(ended.length > 0 && { ended: plainList(ended) }),
      ...(isNewLast && { last: toPlain(last) }),
    });
  }

  #status(status: MeshStatus): FeedMessage {
    // Send only the current KPIs; the `kpis` command has their history.
    const { operations, hourly, daily, monthly, breakers, ...kpis } = this.#mesh.kpis();
    return {
      nowMs: this.#nowMs(),
      status: toPlain({
        ...statusDocument(status, this.#kinds),
        ...frozenCountsOf(this.#mesh),
        ...this.#frozenChildren,
        ...waitingOf(this.#mesh),
      }),
      kpis: toPlain(kpis),
    };
  }

  #broadcast(message: FeedMessage): void {
    for (const viewer of this.#viewers) viewer.message(message);
  }
}

function plainList(items: readonly unknown[]): readonly unknown[] {
  return toPlain(items) as readonly unknown[];
}
