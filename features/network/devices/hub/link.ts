import { hashOf } from "../../../../actors/thread/names.ts";
import type {
  DeviceError,
  DeviceLink,
  DeviceSession,
  RemoteKind,
} from "../../../../base/api/named/devices.ts";
import type { Connection } from "../../../named/remote/connection-table.ts";
import { ReportType } from "../../../named/remote/protocol.ts";
import type { LocalDevices } from "./hub.ts";
import { SessionOutbox } from "./session-outbox.ts";
import type { WorkerChannel } from "./worker-channel.ts";

/** Who a link is for. */
export interface LinkFacts {
  readonly name: string;
  readonly kind: RemoteKind;
  readonly capabilities: readonly string[];
  readonly session: DeviceSession;
  /** The worker that has the agent's sector. */
  readonly channel: WorkerChannel;
  /** See {@link LocalDevices.attach}. */
  readonly joinedMs: number;
}

/** One attached session, on the node that has its agent's sector. */
export class Link implements DeviceLink, Connection {
  readonly name: string;
  readonly hash: number;
  readonly kind: RemoteKind;
  readonly capabilities: readonly string[];
  readonly session: DeviceSession;
  readonly channel: WorkerChannel;
  readonly joinedMs: number;
  readonly outbox: SessionOutbox;
  readonly schedules: boolean;
  readonly queues: boolean;
  readonly instance: number;
  readonly #owner: LocalDevices;
  /** Its agent's row; −1 while the device is offline. */
  row = -1;
  connection = 0;
  /** Presence checks since the device was last heard. Counting them spares a heartbeat the clock. */
  silentChecks = 0;
  /** It is being given a row. */
  isBinding = false;
  isDetached = false;
  /** The connection that has had its first heartbeat. */
  #measuredConnection = 0;

  constructor(owner: LocalDevices, facts: LinkFacts) {
    this.#owner = owner;
    this.name = facts.name;
    this.hash = hashOf(facts.name) | 0;
    this.kind = facts.kind;
    this.capabilities = facts.capabilities;
    this.session = facts.session;
    this.schedules = facts.session.schedules === true;
    this.queues = facts.session.queues === true;
    this.instance = hashOf(facts.session.instance ?? "") | 0 || 1;
    this.channel = facts.channel;
    this.joinedMs = facts.joinedMs;
    this.outbox = new SessionOutbox(facts.session, this);
  }

  heartbeat(latencyMs: number, processingMs: number, queueDepth: number): void {
    this.silentChecks = 0;
    if (this.row < 0) {
      this.#owner.revive(this);
      return;
    }
    this.channel.heartbeat(this.row, latencyMs, processingMs, queueDepth);
    // An operation may follow a join at once, and needs the latency.
    if (this.#measuredConnection === this.connection) return;
    this.#measuredConnection = this.connection;
    this.channel.wake();
  }

  ready(id: string, value: unknown, processingMs: number = Number.NaN): void {
    this.#report(ReportType.READY, id, value, processingMs);
  }

  acted(id: string, atMs: number, value: unknown): void {
    this.#owner.plannedActs.forget(this, id);
    this.#report(ReportType.ACTED, id, value, atMs);
  }

  failed(id: string, error: DeviceError): void {
    this.#owner.plannedActs.forget(this, id);
    this.#report(ReportType.FAILED, id, error, 0);
  }

  cancelled(id: string): void {
    this.#owner.plannedActs.confirmed(this, id);
    this.#report(ReportType.CANCELLED, id, undefined, 0);
  }

  resend(): void {
    if (this.row >= 0) this.#owner.goOnline(this, this.row);
  }

  /** A report that cannot be passed on is not lost: the worker sends its message again, and the device repeats it. */
  #report(type: number, id: string, value: unknown, ms: number): void {
    this.silentChecks = 0;
    if (this.row < 0 || !this.channel.report(type, this.row, this.hash, id, value, ms))
      this.#owner.revive(this);
  }

  call(...call: Parameters<DeviceLink["call"]>): Promise<unknown> {
    return this.#owner.call(this.isDetached ? undefined : this.name, ...call);
  }

  detach(): void {
    this.#owner.detach(this);
  }
}
