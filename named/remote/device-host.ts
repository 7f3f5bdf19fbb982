import type { AgentCell } from "../../actors/cell.ts";
import { thrownMessage } from "../../api/actor/error-details.ts";
import type { Delivery, DeviceError } from "../../api/named/devices.ts";
import { seedProfile } from "../../coordination/registry/profile.ts";
import type { Activation } from "../activation.ts";
import type { Unloader } from "../loading/unloader.ts";
import { thawed } from "../thread.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { buffersIn, restoreBuffers } from "./buffers.ts";
import { ConnectionTable } from "./connection-table.ts";
import { DeviceRows } from "./device-rows.ts";
import { DeviceTurns } from "./device-turns.ts";
import { HeartbeatReader } from "./heartbeat-ring.ts";
import { OpenMessages } from "./open-messages.ts";
import { OperationDeliveries } from "./operation-deliveries.ts";
import {
  OUTGOING_ITEMS,
  type Outgoing,
  REPORT_ITEMS,
  type Reports,
  ReportType,
  type Updates,
} from "./protocol.ts";

/** The dependencies of {@link DeviceHost}. */
export interface DeviceHostParts extends WorkerParts {
  readonly unloader: Pick<Unloader, "makeRoom">;
  /** The named rows' shared memory. */
  readonly shared: SharedArrayBuffer;
}

/** A worker's side of joined agents: polls the hub on main, and applies its updates to rows and turns. */
export class DeviceHost {
  readonly #parts: DeviceHostParts;
  readonly #rows: DeviceRows;
  readonly #messages: OpenMessages;
  readonly #turns: DeviceTurns;
  #ring: HeartbeatReader | undefined;

  constructor(parts: DeviceHostParts) {
    const { thread, directory, table, shared } = parts;
    const connections = new ConnectionTable(shared, thread.view.topology, thread.plan.threads);
    const rows = new DeviceRows(thread, table, connections);
    const messages = new OpenMessages(thread, directory, rows, (batch) => this.#send(batch));
    this.#parts = parts;
    this.#rows = rows;
    this.#messages = messages;
    const operations = new OperationDeliveries(thread, directory, messages);
    this.#turns = new DeviceTurns({ thread, rows, messages, operations });
    thread.sectorCoordinator.devices = operations;
    void this.#poll();
  }

  /** An incarnation of any named agent begins. */
  begin(activation: Activation): void {
    const { row, kind } = activation;
    this.#turns.abandon(row);
    this.#rows.forget(row);
    if (kind?.outline.remote !== true) return;
    const { registry } = this.#parts.thread.view;
    const classIndex = kind.remote?.classIndex ?? registry.class[row];
    if (classIndex !== registry.class[row]) seedProfile(registry, row, classIndex);
    // It has nothing in the store.
    activation.isLoaded = true;
    this.#rows.refresh(row);
  }

  /** The `receive` and `act` of a joined agent. */
  receive(activation: Activation, message: unknown, cell: AgentCell): unknown {
    return this.#turns.run(activation, message, cell);
  }

  /** An agent keeps its row while its device is online, or has a cancellation to confirm. */
  isOnline({ row, name }: Activation): boolean {
    return this.#rows.isOnline(row) || this.#messages.hasCancels(name);
  }

  async #send(messages: Outgoing): Promise<void> {
    try {
      await this.#parts.callMain({
        type: "send to devices",
        messages,
        buffers: buffersIn(messages),
      });
    } catch (error) {
      // One message that cannot be copied to main must not hold up the others.
      if (messages.length === OUTGOING_ITEMS) this.#unsendable(messages, error);
      else
        for (let at = 0; at < messages.length; at += OUTGOING_ITEMS)
          await this.#send(messages.slice(at, at + OUTGOING_ITEMS));
    }
  }

  #unsendable([row, , delivery]: Outgoing, error: unknown): void {
    const message = `the message cannot be sent to its device: ${thrownMessage(error, 500)}`;
    const open = this.#messages.find(row as number, (delivery as Delivery).id);
    open?.noteFailed({ code: "MESH_UNSUPPORTED_VALUE", message });
    this.#turns.check(row as number);
  }

  async #poll(): Promise<void> {
    const { thread, callMain } = this.#parts;
    for (let isFirst = true; ; isFirst = false) {
      const updates = await callMain({ type: "poll devices", thread: thread.view.thread, isFirst });
      await thawed(thread);
      thread.context.refreshClock();
      this.#apply(updates as Updates, isFirst);
      thread.context.nudge();
    }
  }

  #apply(updates: Updates, isFirst: boolean): void {
    const { thread, directory, unloader } = this.#parts;
    for (const name of updates.capabilities) thread.capabilities.add(name);
    if (updates.ring !== undefined) this.#ring = new HeartbeatReader(updates.ring);
    for (const name of updates.joining) {
      const full = directory.ensure(name);
      if (full === undefined) continue;
      unloader.makeRoom(full);
      directory.ensure(name);
    }
    // The last changes may have gone to the previous worker.
    const changed = isFirst ? Array.from(directory.activations, ({ row }) => row) : updates.changed;
    const returned = changed.filter((row) => this.#refresh(row));
    restoreBuffers(updates.buffers);
    this.#takeReports(updates.reports);
    if (this.#ring !== undefined) this.#rows.absorb(this.#ring);
    for (const row of returned) thread.sectorCoordinator.onPresent(row);
    if (updates.isStopping) this.#turns.beginStop();
  }

  #takeReports(reports: Reports): void {
    for (let at = 0, id = ""; at < reports.length; at += REPORT_ITEMS) {
      if (reports[at + 3] !== 0) id = reports[at + 3] as string;
      const [type, row, ms] = [reports[at], reports[at + 1] as number, reports[at + 5] as number];
      if (this.#parts.table.hashAt(row) !== reports[at + 2]) continue;
      if (type === ReportType.CANCELLED) {
        const name = this.#parts.directory.at(row)?.name ?? "";
        this.#messages.confirmCancel(name, id, this.#parts.thread.context.nowMs);
        continue;
      }
      const message = this.#messages.find(row, id);
      if (message === undefined) continue;
      if (type === ReportType.READY) message.noteReady(reports[at + 4], ms);
      else if (type === ReportType.ACTED) message.noteActed(reports[at + 4], ms);
      else message.noteFailed(reports[at + 4] as DeviceError);
      this.#turns.check(row);
    }
  }

  /** True if the row's device is online on a new connection. */
  #refresh(row: number): boolean {
    const { directory, thread } = this.#parts;
    const activation = directory.at(row);
    if (activation?.kind?.outline.remote !== true) {
      this.#rows.forget(row);
      return false;
    }
    if (!this.#rows.refresh(row)) return false;
    activation.usedMs = thread.context.nowMs;
    activation.isLeaving = false;
    this.#messages.resend(row, activation.name);
    this.#turns.check(row);
    return this.#rows.isOnline(row);
  }
}
