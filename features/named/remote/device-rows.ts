import type { NameTable } from "../../../actors/thread/name-table.ts";
import { ABSENT, PRESENT } from "../../../base/coordination/registry/presence.ts";
import { observeProcessing } from "../../../base/coordination/registry/profile.ts";
import {
  FLAG_LATENCY_MEASURED,
  FLAG_LATENCY_REPORTED,
  FLAG_PROCESSING_MEASURED,
} from "../../../base/coordination/registry/registry.ts";
import type { NamedThread } from "../thread.ts";
import type { ConnectionTable } from "./connection-table.ts";
import { Beat } from "./heartbeat-ring.ts";

const { ROW, LATENCY_MS, PROCESSING_MS, QUEUE_DEPTH, FLOATS } = Beat;
const HAS_LATENCY = FLAG_LATENCY_MEASURED | FLAG_LATENCY_REPORTED;
const HAS_PROCESSING = FLAG_PROCESSING_MEASURED;
/** A latency or processing time above this in a heartbeat is ignored, ms. */
const LONGEST_MS = 86_400_000;
/**
 * The weight of one heartbeat in the moving average of a time's spread, and the initial spread as a share of that time.
 */
const SPREAD_SHARE = 1 / 8;
const FIRST_SPREAD = 0.15;
/**
 * How many samples the predictor gets from the first heartbeat. With fewer, it would use the defaults of the row's
 * class.
 */
const FIRST_SAMPLES = 3;
/** In the registry, a time to prepare of 0 means that no whole action has been measured. */
const MIN_PREPARE_MS = 0.001;

/** Writes what is known of devices to their rows: presence, capabilities and heartbeats. */
export class DeviceRows {
  readonly #thread: NamedThread;
  readonly #names: NameTable;
  readonly #connections: ConnectionTable;
  /**
   * By row: the number of the device's connection as last applied; 0 while the device is offline, and for other agents.
   */
  readonly #shown: Int32Array;
  /** By row: 1 once the device has been online. */
  readonly #wasOnline: Uint8Array;
  /** By row: when its agent began on this worker, ms. */
  readonly #beganMs: Float64Array;

  constructor(thread: NamedThread, names: NameTable, connections: ConnectionTable) {
    this.#thread = thread;
    this.#names = names;
    this.#connections = connections;
    this.#shown = new Int32Array(thread.view.topology.agents);
    this.#wasOnline = new Uint8Array(thread.view.topology.agents);
    this.#beganMs = new Float64Array(thread.view.topology.agents);
  }

  /** When the row's agent began on this worker, ms of the mesh clock. */
  beganMs(row: number): number {
    return this.#beganMs[row];
  }

  /** Whether the device has been online since its agent got the row. */
  wasOnline(row: number): boolean {
    return this.#wasOnline[row] === 1;
  }

  isOnline(row: number): boolean {
    return this.#shown[row] !== 0;
  }

  /** The number of the connection of a row's device; 0 if it is offline. */
  connectionOf(row: number): number {
    return this.#shown[row];
  }

  /** Whether the row's device is online, and accepts a timed message early, to prepare for it at a given time. */
  schedules(row: number): boolean {
    return this.isOnline(row) && this.#connections.schedules(row);
  }

  /** Whether the row's device is online, and runs deliveries marked `queued` in order, after its earlier ones. */
  queues(row: number): boolean {
    return this.isOnline(row) && this.#connections.queues(row);
  }

  /** An id of the device's running program, which changes when the device restarts; never 0. */
  instanceOf(row: number): number {
    return this.#connections.instanceOf(row);
  }

  /** Tells main how many messages a stop need not wait for. */
  setDeferred(messages: number): void {
    this.#connections.deferred[this.#thread.view.thread] = messages;
  }

  /** Copies a device's entry from the connection table to its row. Returns true if the connection has changed. */
  refresh(row: number): boolean {
    const { view, context } = this.#thread;
    const connection = this.#connections.connectionOf(row, this.#names.hashAt(row));
    const isChanged = connection !== this.#shown[row];
    this.#shown[row] = connection;
    if (connection === 0 && isChanged)
      this.#connections.offlineSinceMs[row] = context.refreshClock();
    context.remotes.setPresence(row, connection === 0 ? ABSENT : PRESENT);
    if (connection !== 0 && isChanged) {
      this.#wasOnline[row] = 1;
      const [low, high] = this.#connections.capabilityBitsOf(row);
      view.registry.capabilitiesLow[row] = low;
      view.registry.capabilitiesHigh[row] = high;
    }
    return isChanged;
  }

  /**
   * Records how long a device took for a whole action, ms, and for its preparation. From then on, its heartbeats no
   * longer set its processing time.
   */
  observeAction(row: number, wholeMs: number, prepareMs: number): void {
    const { registry, routes } = this.#thread.view;
    if (!(wholeMs >= 0) || routes.areWeightsLocked) return;
    if (registry.prepareMs[row] === 0) {
      registry.flags[row] &= ~HAS_PROCESSING;
      registry.prepareMs[row] = Math.max(MIN_PREPARE_MS, prepareMs || 0);
    }
    observeProcessing(registry, row, wholeMs);
  }

  /** A device's agent has got the row. An earlier worker or node may have sent it messages until now. */
  begin(row: number): void {
    this.#beganMs[row] = this.#thread.context.nowMs;
    this.#connections.offlineSinceMs[row] = this.#thread.context.refreshClock();
    this.refresh(row);
  }

  /** The row has no device any more. */
  forget(row: number): void {
    this.#shown[row] = this.#wasOnline[row] = 0;
  }

  /**
   * Applies the first `length` floats of a batch of heartbeats. Their times are already averaged, so they replace the
   * row's values.
   */
  absorb(batch: Float32Array, length: number): void {
    const { view, context } = this.#thread;
    const { registry } = view;
    const { flags, latencyMs, latencySpreadMs } = registry;
    const { prepareMs, processingMs, processingSpreadMs } = registry;
    const { nowMs, remotes } = context;
    const takesTimes = !view.routes.areWeightsLocked;
    let applied = 0;
    for (let at = 0; at < length; at += FLOATS) {
      const row = batch[at + ROW] | 0;
      if (this.#shown[row] === 0) continue;
      applied++;
      registry.lastHeartbeatMs[row] = nowMs;
      remotes.setQueueDepth(row, batch[at + QUEUE_DEPTH]);
      if (!takesTimes) continue;
      const before = flags[row];
      const processing = batch[at + PROCESSING_MS];
      const latency = batch[at + LATENCY_MS];
      const isKnown = processing >= 0 && processing <= LONGEST_MS;
      // A heartbeat has only the time to prepare.
      if (isKnown && prepareMs[row] > 0) prepareMs[row] = Math.max(MIN_PREPARE_MS, processing);
      else if (isKnown) {
        const isFirst = (before & HAS_PROCESSING) === 0;
        const spread = processingSpreadMs[row];
        const moved = Math.abs(processing - processingMs[row]);
        processingSpreadMs[row] = isFirst
          ? processing * FIRST_SPREAD
          : spread + (moved - spread) * SPREAD_SHARE;
        processingMs[row] = processing;
        flags[row] |= HAS_PROCESSING;
      }
      if (latency >= 0 && latency <= LONGEST_MS) {
        const isFirst = (before & HAS_LATENCY) !== HAS_LATENCY;
        const spread = latencySpreadMs[row];
        const moved = Math.abs(latency - latencyMs[row]);
        latencySpreadMs[row] = isFirst
          ? latency * FIRST_SPREAD
          : spread + (moved - spread) * SPREAD_SHARE;
        latencyMs[row] = latency;
        flags[row] |= HAS_LATENCY;
        if (isFirst) this.#seedPredictor(row);
      }
    }
    this.#connections.heartbeats[view.thread] += applied;
  }

  /**
   * Gives the predictor its first samples. The mesh counts a device as READY when its answer is back, so they include a
   * whole round trip.
   */
  #seedPredictor(row: number): void {
    const { arrivalPlanner, view } = this.#thread;
    if (arrivalPlanner.knows(row)) return;
    const { latencyMs, prepareMs, processingMs } = view.registry;
    const delayMs = 2 * latencyMs[row] + (prepareMs[row] || processingMs[row]);
    for (let i = 0; i < FIRST_SAMPLES; i++) arrivalPlanner.observe(row, delayMs, 1, 0);
  }
}
