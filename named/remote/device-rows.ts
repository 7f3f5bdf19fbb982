import type { NameTable } from "../../actors/thread/name-table.ts";
import { ABSENT, PRESENT } from "../../coordination/registry/presence.ts";
import {
  FLAG_LATENCY_MEASURED,
  FLAG_LATENCY_REPORTED,
  FLAG_PROCESSING_MEASURED,
} from "../../coordination/registry/registry.ts";
import type { NamedThread } from "../thread.ts";
import type { ConnectionTable } from "./connection-table.ts";
import { Beat } from "./heartbeat-ring.ts";

const { ROW, LATENCY_MS, PROCESSING_MS, QUEUE_DEPTH, FLOATS } = Beat;
const HAS_LATENCY = FLAG_LATENCY_MEASURED | FLAG_LATENCY_REPORTED;
const HAS_PROCESSING = FLAG_PROCESSING_MEASURED;
/** A longer time in a heartbeat is ignored, ms. */
const LONGEST_MS = 86_400_000;
/** Weight of one heartbeat in a spread, and the first spread as a share of its time. */
const SPREAD_SHARE = 1 / 8;
const FIRST_SPREAD = 0.15;
/** Samples that the predictor is given from the first heartbeat: with fewer it would go by the row's class. */
const FIRST_SAMPLES = 3;

/** Writes what is known of devices to their rows: presence, capabilities and heartbeats. */
export class DeviceRows {
  readonly #thread: NamedThread;
  readonly #names: NameTable;
  readonly #connections: ConnectionTable;
  /** By row: the connection that it shows; 0 while its device is offline, and for any other agent. */
  readonly #shown: Int32Array;
  /** By row: 1 once it has shown a connection. */
  readonly #wasOnline: Uint8Array;

  constructor(thread: NamedThread, names: NameTable, connections: ConnectionTable) {
    this.#thread = thread;
    this.#names = names;
    this.#connections = connections;
    this.#shown = new Int32Array(thread.view.topology.agents);
    this.#wasOnline = new Uint8Array(thread.view.topology.agents);
  }

  /** Whether the device has been online since its agent got the row. */
  wasOnline(row: number): boolean {
    return this.#wasOnline[row] === 1;
  }

  isOnline(row: number): boolean {
    return this.#shown[row] !== 0;
  }

  /** The connection that a row shows; 0 for none. */
  connectionOf(row: number): number {
    return this.#shown[row];
  }

  /** Whether the row's device is online, and can be sent a message before it should prepare. */
  schedules(row: number): boolean {
    return this.isOnline(row) && this.#connections.schedules(row);
  }

  /** Whether the row's device is online, and obeys `queued`. */
  queues(row: number): boolean {
    return this.isOnline(row) && this.#connections.queues(row);
  }

  /** Differs after each restart of an online device; never 0. */
  instanceOf(row: number): number {
    return this.#connections.instanceOf(row);
  }

  /** Tells main how many messages a stop need not wait for. */
  setDeferred(messages: number): void {
    this.#connections.deferred[this.#thread.view.thread] = messages;
  }

  /** Makes a device's row show its entry in the connection table. True if it showed another connection. */
  refresh(row: number): boolean {
    const { view, context } = this.#thread;
    const connection = this.#connections.connectionOf(row, this.#names.hashAt(row));
    const isChanged = connection !== this.#shown[row];
    this.#shown[row] = connection;
    context.remotes.setPresence(row, connection === 0 ? ABSENT : PRESENT);
    if (connection !== 0 && isChanged) {
      this.#wasOnline[row] = 1;
      const [low, high] = this.#connections.capabilityBitsOf(row);
      view.registry.capabilitiesLow[row] = low;
      view.registry.capabilitiesHigh[row] = high;
    }
    return isChanged;
  }

  /** The row has no device any more. */
  forget(row: number): void {
    this.#shown[row] = this.#wasOnline[row] = 0;
  }

  /** Applies `length` floats of heartbeats. Their times are estimates already, so they replace the row's. */
  absorb(batch: Float32Array, length: number): void {
    const { view, context } = this.#thread;
    const { registry } = view;
    const { flags, latencyMs, latencySpreadMs, processingMs, processingSpreadMs } = registry;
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
      if (processing >= 0 && processing <= LONGEST_MS) {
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

  /** A device is READY for the mesh once its answer is back, so the delay is a whole round trip. */
  #seedPredictor(row: number): void {
    const { arrivalPlanner, view } = this.#thread;
    if (arrivalPlanner.knows(row)) return;
    const delayMs = 2 * view.registry.latencyMs[row] + view.registry.processingMs[row];
    for (let i = 0; i < FIRST_SAMPLES; i++) arrivalPlanner.observe(row, delayMs, 1, 0);
  }
}
