import type { AgentCell } from "../../../actors/cell/cell.ts";
import type { DeviceOperations } from "../../../actors/messaging/device-operations.ts";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import type { Delivery, DeviceError } from "../../../base/api/named/devices.ts";
import { keyOfName } from "../../../base/api/named/name.ts";
import { setCapabilities } from "../../../base/coordination/registry/capability.ts";
import { seedProfile } from "../../../base/coordination/registry/profile.ts";
import type { Activation } from "../activation.ts";
import type { Unloader } from "../loading/unloader.ts";
import { thawed } from "../thread.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { buffersIn, restoreBuffers } from "./buffers.ts";
import { ConnectionTable } from "./connection-table.ts";
import { DeviceRows } from "./device-rows.ts";
import { DeviceTurns } from "./device-turns.ts";
import { type HeartbeatReader, heartbeatReader } from "./heartbeat-ring.ts";
import { OpenMessages } from "./open-messages.ts";
import { OperationDeliveries } from "./operation-deliveries.ts";
import {
  memberOf,
  OUTGOING_ITEMS,
  type Outgoing,
  REPORT_ITEMS,
  type RemoteKindSettings,
  type Reports,
  ReportType,
  type Updates,
} from "./protocol.ts";

/** The dependencies of {@link deviceHost}. */
export interface DeviceHostParts
  extends Pick<WorkerParts, "thread" | "catalog" | "table" | "directory" | "callMain"> {
  readonly unloader: Pick<Unloader, "makeRoom" | "dismiss">;
  /** The named rows' shared memory. */
  readonly shared: SharedArrayBuffer;
}

/** A worker's interface to joined agents, which are the named agents that represent devices. */
export interface DeviceHost {
  readonly operations: DeviceOperations;
  /** Call it when an incarnation of any named agent begins, to reset the row's device data. */
  begin(activation: Activation): void;
  /** The `receive` and `act` of a joined agent. */
  receive(activation: Activation, message: unknown, cell: AgentCell): unknown;
  /** Whether the agent must keep its row: it is a service, or its device is online or has to confirm a cancellation. */
  needsRow(activation: Activation): boolean;
}

/** A worker's side of joined agents: polls the hub on main, and applies its updates to rows and turns. */
export function deviceHost(parts: DeviceHostParts): DeviceHost {
  let readHeartbeats: HeartbeatReader | undefined;
  const { thread, catalog, directory, table, shared, unloader, callMain } = parts;
  const connections = new ConnectionTable(shared, thread.view.topology, thread.plan.threads);
  const rows = new DeviceRows(thread, table, connections);
  const messages = new OpenMessages(thread, directory, rows, send);
  const operations = new OperationDeliveries(thread, directory, messages);
  const turns = new DeviceTurns({ thread, rows, messages, operations, unloader });
  void poll();

  async function send(batch: Outgoing): Promise<void> {
    try {
      await callMain({ type: "send to devices", messages: batch, buffers: buffersIn(batch) });
    } catch (error) {
      // One message that cannot be copied to main must not hold up the others.
      if (batch.length === OUTGOING_ITEMS) unsendable(batch, error);
      else
        for (let at = 0; at < batch.length; at += OUTGOING_ITEMS)
          await send(batch.slice(at, at + OUTGOING_ITEMS));
    }
  }

  function unsendable([row, , delivery]: Outgoing, error: unknown): void {
    const message = `the message cannot be sent to its device: ${thrownMessage(error, 500)}`;
    const open = messages.find(row as number, (delivery as Delivery).id);
    open?.noteFailed({ code: "MESH_UNSUPPORTED_VALUE", message });
    turns.check(row as number);
  }

  async function poll(): Promise<void> {
    for (let isFirst = true; ; isFirst = false) {
      const updates = await callMain({ type: "poll devices", thread: thread.view.thread, isFirst });
      await thawed(thread);
      thread.context.refreshClock();
      apply(updates as Updates, isFirst);
      thread.context.nudge();
    }
  }

  function apply(updates: Updates, isFirst: boolean): void {
    for (const name of updates.capabilities) thread.capabilities.add(name);
    if (updates.ring !== undefined) readHeartbeats = heartbeatReader(updates.ring);
    for (const [kind, members] of updates.members ?? [])
      (catalog.find(kind)?.remote as RemoteKindSettings).members = members;
    for (const name of updates.joining) {
      const full = directory.ensure(name);
      if (full === undefined) continue;
      unloader.makeRoom(full);
      directory.ensure(name);
    }
    // On the first poll, refresh every row, because the latest changes may have gone to the previous worker.
    const changed = isFirst ? Array.from(directory.activations, ({ row }) => row) : updates.changed;
    const returned = changed.filter((row) => refresh(row));
    restoreBuffers(updates.buffers);
    takeReports(updates.reports);
    if (updates.members !== undefined) followMembers();
    readHeartbeats?.((batch, length) => rows.absorb(batch, length));
    for (const row of returned) thread.sectorCoordinator.sender.onPresent(row);
    if (updates.isStopping) turns.beginStop();
  }

  /** After a reload: updates the rows of members, and releases those of removed ones. */
  function followMembers(): void {
    for (const activation of directory.activations) {
      const { name, kind } = activation;
      if (kind?.remote?.members === undefined) continue;
      if (memberOf(kind.remote, keyOfName(name))) classify(activation);
      else turns.retire(activation);
    }
  }

  /** Gives a joined agent's row the class and capabilities that the options declare. */
  function classify({ row, name, kind }: Activation): void {
    const { registry } = thread.view;
    const member = memberOf(kind?.remote, keyOfName(name));
    registry.isUnclassified[row] = member && member.classIndex === undefined ? 1 : 0;
    const classIndex = (member ?? kind?.remote)?.classIndex ?? registry.class[row];
    if (classIndex !== registry.class[row]) seedProfile(registry, row, classIndex);
    if (member) setCapabilities(registry, row, thread.capabilities, member.capabilities);
  }

  function takeReports(reports: Reports): void {
    const { nowMs } = thread.context;
    for (let at = 0, id = ""; at < reports.length; at += REPORT_ITEMS) {
      if (reports[at + 3] !== 0) id = reports[at + 3] as string;
      const [type, row, ms] = [reports[at], reports[at + 1] as number, reports[at + 5] as number];
      if (table.hashAt(row) !== reports[at + 2]) continue;
      if (type === ReportType.CANCELLED) {
        const name = directory.at(row)?.name ?? "";
        messages.confirmCancel(name, id, nowMs);
        continue;
      }
      const message = messages.find(row, id);
      if (message === undefined) continue;
      if (type === ReportType.READY) message.noteReady(reports[at + 4], ms);
      else if (type === ReportType.ACTED) message.noteActed(reports[at + 4], ms, nowMs);
      else message.noteFailed(reports[at + 4] as DeviceError);
      turns.check(row);
    }
  }

  /** Updates a row from the connection table. Returns true if its device is online on a new connection. */
  function refresh(row: number): boolean {
    const activation = directory.at(row);
    if (activation?.kind?.outline.remote !== true) {
      rows.forget(row);
      return false;
    }
    if (!rows.refresh(row)) return false;
    activation.usedMs = thread.context.nowMs;
    activation.isLeaving = false;
    messages.resend(row, activation.name);
    turns.check(row);
    return rows.isOnline(row);
  }

  return {
    operations,
    begin(activation: Activation): void {
      const { row, kind } = activation;
      turns.abandon(row);
      rows.forget(row);
      thread.view.registry.isUnclassified[row] = 0;
      if (kind?.outline.remote !== true) return;
      classify(activation);
      // A device's agent has nothing in the store, so there is nothing to load.
      activation.isLoaded = true;
      rows.begin(row);
    },

    receive(activation: Activation, message: unknown, cell: AgentCell): unknown {
      return turns.run(activation, message, cell);
    },

    needsRow({ row, name, kind }: Activation): boolean {
      if (rows.isOnline(row) || messages.hasCancels(name)) return true;
      return kind?.remote?.members !== undefined && !!memberOf(kind.remote, keyOfName(name));
    },
  };
}
