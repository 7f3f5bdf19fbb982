import type { Incidents } from "../actors/inspection/incidents.ts";
import { takesCalls } from "../actors/sending/call-targets.ts";
import { addressIn, waitChainOf } from "../actors/thread/addresses.ts";
import type { InspectReply } from "../actors/thread/control-requests.ts";
import type { ThreadView } from "../actors/thread/memory.ts";
import type { BacklogStatus, StalledAgent } from "../base/api/services/backlog-api.ts";
import { ACTIVE, DEGRADED, operationalState } from "../base/coordination/registry/agent-state.ts";
import { PRESENT } from "../base/coordination/registry/presence.ts";
import { rowsInUse } from "../base/coordination/registry/registry.ts";
import { isNamedRow, namedRowsOf } from "../base/coordination/topology/topology.ts";
import { LagMonitor } from "./lag-monitor.ts";

/** An agent is stalled when messages wait and none has finished for this long, ms. */
const STALL_MS = 10_000;
/** An agent whose turns are known to be long gets this many of them instead. */
const USUAL_TURNS = 3;
/** Agents that the status names, and that get an incident in one tick. */
const NAMED_AGENTS = 10;
/** Maximum number of named agents whose workers are asked in one tick. Further overdue agents count as stalled. */
const MAX_INSPECTED = 256;
/** Agents that are followed along their waits, which may form a cycle. */
const MAX_CHAIN = 20;
/** A full overflow is reported again only after it has drained to this share. */
const RECOVERED_FILL = 0.5;

/** The collaborators of {@link StallMonitor}. */
export interface StallMonitorPorts {
  readonly view: ThreadView;
  readonly incidents: Incidents;
  /** Whether the journal waits for the shared store, and with it every commit. */
  readonly lacksStore?: () => boolean;
  /** Whether the journal cannot be written, which also keeps commits waiting. */
  readonly lacksDisk: () => boolean;
  /** The report of the agent's worker; undefined if the worker does not answer. Never rejects. */
  readonly inspect: (row: number) => Promise<InspectReply | undefined>;
}

interface Watch {
  readonly progress: number;
  readonly sinceMs: number;
  /** The agent has made no progress for too long, so its worker has been asked why. */
  isOverdue: boolean;
  isStalled: boolean;
  waitsFor?: string | undefined;
}

/** Reports agents whose messages wait without progress, and a full overflow. It reads shared memory from main. */
export class StallMonitor {
  readonly #ports: StallMonitorPorts;
  /** By row: the agents that had waiting messages at the last tick. */
  readonly #watches = new Map<number, Watch>();
  readonly #lags: LagMonitor;
  #isOverflowFull = false;

  constructor(ports: StallMonitorPorts) {
    this.#ports = ports;
    this.#lags = new LagMonitor(ports.view);
  }

  /** Call about once a second. While something `isFrozen`, waiting is intended. */
  tick(nowMs: number, isFrozen: boolean): void {
    const { registry, placement } = this.#ports.view;
    const { queueDepth, presence } = registry;
    this.#checkOverflow(nowMs);
    this.#lags.tick(nowMs, isFrozen);
    const queuing = this.#threadsWithQueuedTurns();
    const isWaiting = (row: number): boolean =>
      !isFrozen &&
      queueDepth[row] > 0 &&
      placement[row] !== 0 &&
      presence[row] === PRESENT &&
      !this.#isQueued(row, queuing);
    for (const row of this.#watches.keys()) if (!isWaiting(row)) this.#watches.delete(row);
    const overdue: number[] = [];
    for (let row = 0, end = rowsInUse(registry); row < end; row++)
      if (queueDepth[row] > 0 && isWaiting(row) && this.#isNewlyOverdue(row, nowMs))
        overdue.push(row);
    if (overdue.length > 0) void this.#report(overdue, nowMs);
  }

  /** What {@link MeshStatus} shows of it. */
  status(nowMs: number): BacklogStatus {
    const { messages, bytes, limitBytes, fill } = this.#ports.view.gauge;
    const rows = [...this.#watches].flatMap(([row, { isStalled }]) => (isStalled ? [row] : []));
    const agents = this.#causesFirst(rows).map((row) => this.#describe(row, nowMs));
    return {
      ...(messages > 0 && { overflow: { messages, bytes, limitBytes, isFull: fill >= 1 } }),
      ...(rows.length > 0 && { stalled: { count: rows.length, agents } }),
      ...this.#lags.status(nowMs),
    };
  }

  #threadsWithQueuedTurns(): Set<number> {
    const { registry, placement } = this.#ports.view;
    const threads = new Set<number>();
    const isQueued = registry.isQueued.subarray(0, rowsInUse(registry));
    for (let row = isQueued.indexOf(1); row >= 0; row = isQueued.indexOf(1, row + 1))
      threads.add(placement[row]);
    return threads;
  }

  /** Whether the agent, or one that it awaits, waits in line for a limited resource. */
  #isQueued(row: number, queuing: ReadonlySet<number>): boolean {
    if (queuing.size === 0) return false;
    const { topology, registry, placement } = this.#ports.view;
    const { isQueued, waitsOn, currentSinceMs, state } = registry;
    if (takesCalls(topology, row)) {
      const { from, to } = namedRowsOf(topology, row - topology.coordinatorBase);
      return isQueued.subarray(from, to).includes(1);
    }
    // A worker opens only so many turns at a time, so the line continues with the agents that have not begun.
    if (currentSinceMs[row] === 0 && state[row] === ACTIVE) return queuing.has(placement[row]);
    for (let next = row, depth = 0; next >= 0 && depth < MAX_CHAIN; next = waitsOn[next], depth++)
      if (isQueued[next] === 1) return true;
    return false;
  }

  #isNewlyOverdue(row: number, nowMs: number): boolean {
    const { processingMs, processingSpreadMs, latencyMs } = this.#ports.view.registry;
    const progress = this.#progressOf(row);
    const watch = this.#watches.get(row);
    if (watch?.progress !== progress) {
      this.#watches.set(row, { progress, sinceMs: nowMs, isOverdue: false, isStalled: false });
      return false;
    }
    const usualMs = latencyMs[row] + processingMs[row] + processingSpreadMs[row];
    if (watch.isOverdue || nowMs - watch.sinceMs < Math.max(STALL_MS, USUAL_TURNS * usualMs))
      return false;
    watch.isOverdue = true;
    return true;
  }

  /** A number that changes with each finished turn. Calls that wait for a row are served by any turn in their sector. */
  #progressOf(row: number): number {
    const { topology, registry } = this.#ports.view;
    if (!takesCalls(topology, row)) return registry.handled[row];
    const { from, to } = namedRowsOf(topology, row - topology.coordinatorBase);
    return registry.handled.subarray(from, to).reduce((sum, each) => sum + each, 0);
  }

  /** The first few, beginning with those that wait for no other agent. */
  #causesFirst(rows: readonly number[]): number[] {
    const { waitsOn } = this.#ports.view.registry;
    const causes = rows.filter((row) => waitsOn[row] < 0);
    return [...causes, ...rows.filter((row) => waitsOn[row] >= 0)].slice(0, NAMED_AGENTS);
  }

  #describe(row: number, nowMs: number): StalledAgent {
    const { view } = this.#ports;
    const watch = this.#watches.get(row) as Watch;
    const chain = new Set(waitChainOf(view, row));
    return {
      address: addressIn(view, row),
      messages: view.registry.queueDepth[row],
      sinceMs: nowMs - watch.sinceMs,
      waitsFor: chain.size > 0 ? [...chain].join(" → ") : (watch.waitsFor ?? this.#obstacleOf(row)),
    };
  }

  #obstacleOf(row: number): string {
    const { registry, topology } = this.#ports.view;
    const state = registry.state[row];
    if (takesCalls(topology, row))
      return "a free row: all its active agents are busy (see maxActive)";
    if (state !== ACTIVE && state !== DEGRADED)
      return `its agent, which is ${operationalState(state)}`;
    if (this.#ports.lacksDisk()) return "the journal, which cannot be written";
    if (this.#ports.lacksStore?.()) return "the shared store";
    return registry.currentSinceMs[row] > 0
      ? "a promise in its own code"
      : "its worker or the journal";
  }

  async #report(overdue: readonly number[], atMs: number): Promise<void> {
    const { topology } = this.#ports.view;
    const named = overdue.filter((row) => isNamedRow(topology, row)).slice(0, MAX_INSPECTED);
    const inspected = new Set([...this.#causesFirst(overdue), ...named]);
    await Promise.all(overdue.map((row) => this.#judge(row, inspected.has(row))));
    const stalled = overdue.filter((row) => this.#watches.get(row)?.isStalled);
    const count = stalled.length;
    const others = count > NAMED_AGENTS ? `; ${count - 1} other agents are stalled too` : "";
    for (const row of this.#causesFirst(stalled)) {
      const { address, messages, sinceMs, waitsFor } = this.#describe(row, atMs);
      const error = `no progress for ${Math.round(sinceMs / 1000)} s with ${messages} queued, waiting for ${waitsFor}${others}`;
      this.#ports.incidents.raise(atMs, address, "wait", error);
    }
  }

  /** Repeats of a waiting run's call wait on purpose. The agent's watch then begins again, because other calls may come. */
  async #judge(row: number, asksWorker: boolean): Promise<void> {
    const watch = this.#watches.get(row) as Watch;
    const reply = asksWorker ? await this.#ports.inspect(row) : undefined;
    if (this.#watches.get(row) !== watch) return;
    watch.waitsFor = reply?.waitsFor;
    if (reply?.hasOnlyRepeats) this.#watches.delete(row);
    else watch.isStalled = true;
  }

  #checkOverflow(atMs: number): void {
    const { fill, messages, bytes } = this.#ports.view.gauge;
    if (fill < RECOVERED_FILL) this.#isOverflowFull = false;
    if (fill < 1 || this.#isOverflowFull) return;
    this.#isOverflowFull = true;
    const error =
      `the overflow of mailboxes is full, with ${messages} messages of ${bytes} bytes: messages for agents that ` +
      "are behind are refused. Slow their senders, or raise overflowBytes";
    this.#ports.incidents.raise(atMs, "mesh", "shed", error);
  }
}
