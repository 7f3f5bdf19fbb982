import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import type { Clock, Log } from "../../../base/api/actor/ports.ts";
import type {
  DeviceEndpoint,
  DeviceEndpointStatus,
  DeviceTransport,
  OnlineDevice,
} from "../../../base/api/named/device-access.ts";
import type { Delivery, DeviceHub } from "../../../base/api/named/devices.ts";
import type { CloseReason } from "../../../base/api/protocol/frames.ts";
import { RemoteClocks } from "../../../base/coordination/clocks/remote-clocks.ts";
import { WallStepDetector } from "../../../base/platform/clock.ts";
import { JoinConnection } from "./connection.ts";
import { ConnectionClock } from "./connection-clock.ts";
import type { EnrolmentsPorts } from "./enrolments.ts";
import { FlushQueue } from "./flush-queue.ts";
import { JoinQueue } from "./join-queue.ts";
import { MAX_PING_INTERVAL_MS } from "./limits.ts";
import { DeviceRoster } from "./roster.ts";

/** Each second is cut into this many ticks, of which each serves a share of the connections. */
const SLICES = 5;
/** A round over all connections takes a second for each this many, up to a limit. Each visit misses the CPU's cache. */
const [VISITS_PER_SECOND, MAX_ROUND_SECONDS] = [3000, 5];
/** A gateway's frame waits this long for the rest of its agents, and a millisecond more for each that many of the node. */
const [HOLD_MS, HELD_AGENTS_PER_MS] = [4, 200];
/** The time that a message or report is taken to need, and the range of such work that makes the endpoint busy, ms. */
const [FRAME_MS, MIN_BUSY_MS, MAX_BUSY_MS] = [0.05, 50, 1000];
/** Without READY, the report of the act has to arrive within the message's window. That must be this long, ms. */
const MIN_REPORT_MS = 1000;
const MISSED_HEARTBEATS = 3;
const PINGS_PER_SECOND = 200;
/** The burst of pings is shorter once there are more than `CROWD` connections. */
const [BURST_PINGS, CROWDED_BURST_PINGS, CROWD] = [8, 3, 1000];
/** A full endpoint closes a connection that has gone this long without joining, to take a new one, ms. */
const EVICTION_MS = 5000;
/** A smaller step of the wall clock is no sleep, ms. */
const MIN_SLEEP_MS = 50;
/** Each reason is logged at most once in this time, ms. */
const LOG_INTERVAL_MS = 10_000;
const CUT_OFF = "this node is cut off; connect to another";

/** The dependencies of {@link JoinEndpoint}. */
export interface JoinEndpointParts extends EnrolmentsPorts {
  readonly hub: DeviceHub;
  readonly maxConnections: number;
  readonly log: Log;
}

/** The device connections of one node, over all transports. It runs on the main thread. */
export class JoinEndpoint implements DeviceEndpoint {
  readonly hub: DeviceHub;
  readonly clock: Clock;
  readonly roster: DeviceRoster;
  readonly joins: JoinQueue = new JoinQueue();
  readonly flushes: FlushQueue;
  /** How often the mesh's machine may have slept, as of the last `checkSleep`, which returns the same. */
  sleeps = 0;
  readonly #parts: JoinEndpointParts;
  readonly #steps: WallStepDetector;
  readonly #clocks = new RemoteClocks();
  /** By the row of their clocks. */
  readonly #connections: (JoinConnection | undefined)[] = [];
  readonly #freeRows: number[] = [];
  /** Connections on which no agent has joined yet, oldest first. */
  readonly #anonymous = new Set<JoinConnection>();
  readonly #refusals: Partial<Record<CloseReason, number>> = {};
  readonly #loggedMs = new Map<string, number>();
  #serial = 0;
  #busyUntilMs = 0;
  /** The next tick's place in its round, and the length of that round. */
  #slice = 0;
  #roundSeconds = 1;
  #cancelTick: (() => void) | undefined;
  #isStopped = false;
  #isCutOff = false;

  constructor(parts: JoinEndpointParts) {
    this.#parts = parts;
    this.hub = parts.hub;
    this.clock = parts.clock;
    this.#steps = new WallStepDetector(parts.clock);
    this.roster = new DeviceRoster(parts.hub, parts.keys);
    this.flushes = new FlushQueue(parts, () => HOLD_MS + this.roster.size / HELD_AGENTS_PER_MS);
    parts.hub.onStop(() => this.#stop());
  }

  get isCrowded(): boolean {
    return this.#size > CROWD;
  }

  /** Exchanges that a new connection makes before its agents join. */
  get burstPings(): number {
    return this.isCrowded ? CROWDED_BURST_PINGS : BURST_PINGS;
  }

  /** The shortest time between two pings of a connection, ms. */
  get leastPingMs(): number {
    return Math.min(MAX_PING_INTERVAL_MS, (this.#size * 1000) / PINGS_PER_SECOND);
  }

  /** Counts messages and reports. After thousands at once, the endpoint is busy for a while. */
  noteTraffic(frames: number, nowMs: number): void {
    const untilMs = Math.max(this.#busyUntilMs, nowMs) + frames * FRAME_MS;
    this.#busyUntilMs = Math.min(untilMs, nowMs + MAX_BUSY_MS);
  }

  isBusy(nowMs: number): boolean {
    return this.#busyUntilMs - nowMs > MIN_BUSY_MS;
  }

  /** Whether reading the READY answers to this message would keep the rest of a large fleet from getting it by T. */
  skipsReady({ action, atMs, untilMs = 0 }: Delivery, nowMs: number): boolean {
    // The result of a call needs only the acts, while that of a cascade is its READY answers.
    if (action === undefined || atMs === undefined || untilMs - atMs < MIN_REPORT_MS) return false;
    return this.flushes.isBursting && atMs - nowMs < 2 * this.#size * this.flushes.frameMs;
  }

  /** A step forward cannot be told from a sleep. */
  checkSleep(): number {
    if (this.#steps.takeStepMs() >= MIN_SLEEP_MS) this.sleeps++;
    return this.sleeps;
  }

  open(transport: DeviceTransport): JoinConnection {
    const { maxConnections, clock } = this.#parts;
    if (this.#size >= maxConnections) {
      const [oldest] = this.#anonymous;
      if (oldest !== undefined && clock.nowMs() - oldest.openedMs >= EVICTION_MS)
        oldest.close("busy", "the mesh is full, and no agent has joined on this connection");
    }
    this.checkSleep();
    const row = this.#freeRows.pop() ?? this.#connections.length;
    const ownClock = new ConnectionClock(this.#clocks, row);
    const connection = new JoinConnection(this, transport, ownClock, ++this.#serial);
    this.#connections[row] = connection;
    this.#anonymous.add(connection);
    if (this.#isStopped) connection.close("shutting-down", "the mesh has stopped");
    else if (this.#isCutOff) connection.close("busy", CUT_OFF);
    else if (this.#size > maxConnections)
      connection.close("busy", `this node has ${maxConnections} connections, which is its limit`);
    else if (this.#cancelTick === undefined) this.#schedule();
    return connection;
  }

  setCutOff(isCutOff: boolean): void {
    this.#isCutOff = isCutOff;
    if (isCutOff) for (const connection of this.#connections) connection?.close("busy", CUT_OFF);
  }

  status(): DeviceEndpointStatus {
    const { maxConnections } = this.#parts;
    const refusals = { ...this.#refusals };
    const { frameMs } = this.flushes;
    return { connections: this.#size, maxConnections, agents: this.roster.size, refusals, frameMs };
  }

  *online(): Iterable<OnlineDevice> {
    const sinceMs = this.clock.nowMs() - MISSED_HEARTBEATS * this.hub.heartbeatMs;
    for (const agent of this.roster.joined()) {
      if (agent.heardMs < sinceMs) continue;
      const latencyMs = agent.line?.clock.latencyMs as number;
      yield { address: agent.address, latencyMs, clock: agent.clock() };
    }
  }

  onJoined(connection: JoinConnection): void {
    this.#anonymous.delete(connection);
  }

  onClosed(connection: JoinConnection): void {
    this.#anonymous.delete(connection);
    this.#connections[connection.clock.row] = undefined;
    this.#freeRows.push(connection.clock.row);
  }

  onRefusal(reason: CloseReason, message: string): void {
    const total = (this.#refusals[reason] ?? 0) + 1;
    this.#refusals[reason] = total;
    if (reason !== "shutting-down" && this.#mayLog(reason))
      this.#parts.log.warn({ reason, detail: message, total }, "a device was refused");
  }

  /** A failure of the mesh, whose details the device is not told. */
  onError(error: unknown): void {
    if (!this.#isStopped && this.#mayLog("error"))
      this.#parts.log.error({ error: thrownMessage(error, 500) }, "a device could not be served");
  }

  get #size(): number {
    return this.#connections.length - this.#freeRows.length;
  }

  #mayLog(topic: string): boolean {
    const nowMs = this.clock.nowMs();
    if (nowMs - (this.#loggedMs.get(topic) ?? -LOG_INTERVAL_MS) < LOG_INTERVAL_MS) return false;
    this.#loggedMs.set(topic, nowMs);
    return true;
  }

  #schedule(): void {
    this.#cancelTick = this.#parts.later(1000 / SLICES, () => this.#tick());
  }

  #tick(): void {
    this.checkSleep();
    const nowMs = this.clock.nowMs();
    const connections = this.#connections;
    if (this.#slice === 0)
      this.#roundSeconds = Math.min(
        Math.ceil(this.#size / VISITS_PER_SECOND) || 1,
        MAX_ROUND_SECONDS,
      );
    const slices = SLICES * this.#roundSeconds;
    for (let row = this.#slice; row < connections.length; row += slices)
      connections[row]?.tick(nowMs, this.#roundSeconds);
    this.#slice = (this.#slice + 1) % slices;
    if (this.#slice % SLICES === 0) {
      this.roster.expire(nowMs);
      if (this.#parts.isShared) void this.roster.sync();
    }
    if (this.#size > 0 || !this.roster.isEmpty) this.#schedule();
    else this.#cancelTick = undefined;
  }

  #stop(): void {
    this.#isStopped = true;
    this.#cancelTick?.();
    for (const connection of this.#connections)
      connection?.close("shutting-down", "the mesh is stopping");
  }
}
