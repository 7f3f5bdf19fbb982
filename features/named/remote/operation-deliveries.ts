import type { DeviceOperations } from "../../../actors/messaging/device-operations.ts";
import type {
  ListUnreachedRequest,
  LoadDevicesRequest,
  WithdrawFromDevicesRequest,
} from "../../../actors/thread/control-requests.ts";
import type { Delivery } from "../../../base/api/named/devices.ts";
import { namedRowsOf } from "../../../base/coordination/topology/topology.ts";
import { OperationFlag } from "../../../mailbox/operation-frame.ts";
import { SectorOperationEnvelope } from "../../../operations/sector/operation-envelope.ts";
import type { SectorOperation } from "../../../operations/sector/sector-operation.ts";
import type { Activation } from "../activation.ts";
import type { Directory } from "../directory.ts";
import { type Listing, pageOf } from "../groups/listing.ts";
import type { NamedThread } from "../thread.ts";
import {
  deliveryIdOf,
  isCallOf,
  isForEarlierAgent,
  operationDelivery,
  timesOf,
} from "./deliveries.ts";
import type { OpenMessages } from "./open-messages.ts";

/** A cancellation is kept this long after its message has expired, in case the device's clock is slow, ms. */
const CANCEL_MARGIN_MS = 1000;

/**
 * Share of a sector's rows that must stay free when offline devices are loaded, because an operation keeps them loaded
 * until T.
 */
const FREE_SHARE = 1 / 16;

/** The data that all devices share in one sector's part of an operation. */
interface Shared {
  readonly id: string;
  /**
   * Two forms of the delivery: index 0 for agents that get the payload as a raw message, index 1 for those that get it
   * as a call.
   */
  readonly deliveries: Delivery[];
}

/**
 * Sends the messages of operations to devices. A timed message is sent as soon as its agent is planned, so that the
 * device acts even if its connection fails before T. Afterwards the device is told if T moves, or if the operation is
 * cancelled.
 */
export class OperationDeliveries implements DeviceOperations {
  readonly #thread: NamedThread;
  readonly #directory: Directory;
  readonly #messages: OpenMessages;
  readonly #shared = new WeakMap<SectorOperation, Shared>();
  readonly #startedMs: number;
  /** Caches the latest operation's delivery id, because the parts of one operation arrive together. */
  #last = { operationId: "", id: "" };

  constructor(thread: NamedThread, directory: Directory, messages: OpenMessages) {
    this.#thread = thread;
    this.#directory = directory;
    this.#messages = messages;
    this.#startedMs = thread.ports.clock.nowMs();
  }

  has(row: number): boolean {
    return this.#deviceAt(row) !== undefined;
  }

  /** The delivery of a part for a turn whose message is `payload`. */
  deliveryOf(part: SectorOperation, payload: unknown, isCalled: boolean): Delivery {
    const { id, deliveries } = this.#sharedOf(part) as Shared;
    const form = Number(isCalled);
    deliveries[form] ??= operationDelivery(payload, isCalled, id, part);
    return deliveries[form];
  }

  announce(part: SectorOperation, row: number, sendAtMs: number): void {
    const activation = part.holds ? this.#deviceAt(row) : undefined;
    const shared = activation && this.#sharedOf(part);
    if (activation === undefined || shared === undefined) return;
    const { sectorCoordinator, view } = this.#thread;
    const payload = sectorCoordinator.parts.payloadOf(part);
    const isCalled = isCallOf(payload, activation);
    // The operation selected an earlier agent in this row, so send nothing. The agent's turn refuses it.
    if (isCalled && isForEarlierAgent(activation, payload, part)) return;
    const delivery = this.deliveryOf(part, payload, isCalled);
    // The agent's turn decides what becomes of a message that must not run twice.
    if (this.isInherited(part) && this.#messages.mustNotResend(row, delivery)) return;
    const leadMs = part.arrivalMs - sendAtMs;
    this.#messages.forgetCancel(activation.name, shared.id);
    this.#messages.announce(row, delivery, part, leadMs, view.registry.latencyMs[row]);
  }

  mayKnow(part: SectorOperation, row: number): boolean {
    const id = this.#shared.get(part)?.id ?? "";
    return (this.#messages.find(row, id)?.sends ?? 0) > 0 || (part.holds && this.isInherited(part));
  }

  mayHaveCalled(part: SectorOperation, row: number): boolean {
    const remote = this.#deviceAt(row)?.kind?.remote;
    if (remote !== undefined && part.has(OperationFlag.RECOVERED)) return this.isInherited(part);
    return remote?.members !== undefined && part.has(OperationFlag.CARRIED);
  }

  /** Whether another worker, node or process may have sent the operation. */
  isInherited(part: SectorOperation): boolean {
    const isRetry = part.root !== part.operation || part.has(OperationFlag.CARRIED);
    return isRetry || part.createdMs < this.#startedMs;
  }

  onSkipped(part: SectorOperation, row: number): void {
    const activation = part.holds ? this.#deviceAt(row) : undefined;
    if (activation !== undefined) this.#end(part, [activation], true);
  }

  onMoved(part: SectorOperation): void {
    const shared = this.#shared.get(part);
    if (shared === undefined) return;
    const moved = new Map<Delivery, Delivery>();
    shared.deliveries.forEach((delivery, form, all) => {
      all[form] = { ...delivery, ...timesOf(part) };
      moved.set(delivery, all[form]);
    });
    for (const { row } of this.#devicesOf(part)) {
      const message = this.#messages.find(row, shared.id);
      const delivery = message && moved.get(message.delivery);
      if (message && delivery) this.#messages.update(row, message, delivery);
    }
  }

  onClosed(part: SectorOperation): void {
    if (!part.holds) return;
    const devices = this.#devicesOf(part);
    if (devices.length > 0) this.#end(part, devices, !this.#thread.sectorCoordinator.isOpen(part));
  }

  /** Drops the devices' open messages of an operation, and cancels those on which a device must not act. */
  #end(part: SectorOperation, devices: readonly Activation[], isWithdrawn: boolean): void {
    const { wheel, context } = this.#thread;
    const id = this.#sharedOf(part)?.id;
    if (id === undefined) return;
    const untilMs = timesOf(part).untilMs as number;
    const cancelled: string[] = [];
    let keptUntilMs = Math.max(untilMs, context.nowMs);
    for (const { row, name } of devices) {
      const message = this.#messages.find(row, id);
      const toldUntilMs = message?.toldUntilMs ?? 0;
      // If T has moved to an earlier time, the device may have missed that.
      const isOutdated = toldUntilMs > untilMs && !part.hasLeft;
      if ((isWithdrawn || isOutdated) && this.mayKnow(part, row) && message?.isEnded !== true) {
        this.#messages.cancel(row, name, id, part.arrivalMs);
        cancelled.push(name);
        keptUntilMs = Math.max(keptUntilMs, toldUntilMs);
      }
      if (message?.part !== part) continue;
      // If a turn still waits for the message, that turn removes it later.
      message.part = undefined;
      if (!message.hasTurn) this.#messages.remove(row, message);
    }
    if (cancelled.length === 0) return;
    const onTimer = (): void => {
      for (const name of cancelled) this.#messages.forgetCancel(name, id);
    };
    wheel.schedule(keptUntilMs + CANCEL_MARGIN_MS, { onTimer }, 0);
  }

  load({ sector, names }: LoadDevicesRequest): object {
    const { from, to } = namedRowsOf(this.#thread.view.topology, sector);
    const free = [...this.#directory.sectors].find((rows) => rows.sector === sector)?.free ?? [];
    for (const name of names)
      if (free.length > Math.floor((to - from) * FREE_SHARE)) this.#directory.ensure(name);
    return {};
  }

  listUnreached({ operationId, sector, from }: ListUnreachedRequest): Listing {
    const { view, plan, context } = this.#thread;
    const rows = namedRowsOf(view.topology, sector);
    const id = deliveryIdOf(operationId);
    const agents: [number, string][] = [];
    for (let row = rows.from; row < rows.to; row++) {
      const name = this.#deviceAt(row)?.name;
      if (name !== undefined && this.#messages.mayStillAct(row, name, id)) agents.push([row, name]);
    }
    return pageOf({ agents, listedMs: context.nowMs }, from, plan.maxPayloadBytes);
  }

  withdraw({ sector, messageId, operationId, leftMs }: WithdrawFromDevicesRequest): object {
    const { view, wheel, context } = this.#thread;
    const key = `${sector} ${messageId}`;
    const rows = namedRowsOf(view.topology, sector);
    if (!this.#messages.withdrawFromAll(key, deliveryIdOf(operationId), rows)) return {};
    wheel.schedule(
      context.nowMs + leftMs,
      { onTimer: () => this.#messages.forgetWithdrawal(key) },
      0,
    );
    return {};
  }

  /** The shared data of a part. Undefined if its payload is corrupted or gone, which the agents' turns report. */
  #sharedOf(part: SectorOperation): Shared | undefined {
    let shared = this.#shared.get(part);
    if (shared !== undefined) return shared;
    try {
      const envelope = this.#thread.sectorCoordinator.turns.envelopeOf(part.slot, part.firstAgent);
      const id = SectorOperationEnvelope.idForDevices(envelope);
      if (id !== this.#last.operationId) this.#last = { operationId: id, id: deliveryIdOf(id) };
      shared = { id: this.#last.id, deliveries: [] };
    } catch {
      return undefined;
    }
    this.#shared.set(part, shared);
    return shared;
  }

  #deviceAt(row: number): Activation | undefined {
    const activation = this.#directory.at(row);
    return activation?.kind?.outline.remote === true ? activation : undefined;
  }

  #devicesOf(part: SectorOperation): Activation[] {
    const devices: Activation[] = [];
    for (let bit = 0; bit < part.agents; bit++) {
      const activation = part.addresses(bit) ? this.#deviceAt(part.firstAgent + bit) : undefined;
      if (activation !== undefined) devices.push(activation);
    }
    return devices;
  }
}
