import type { AgentCell } from "../../actors/cell.ts";
import { TurnEnd } from "../../actors/turn-end.ts";
import { deadlineError } from "../../api/actor/errors.ts";
import { refuse } from "../../api/actor/refusal.ts";
import { ready } from "../../api/actor/result.ts";
import type { Delivery, DeviceError } from "../../api/named/devices.ts";
import { FRAME_TYPE, FrameFlag, FrameKind, frameFlags, frameKind } from "../../mailbox/frame.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { SectorOperation } from "../../operations/sector/sector-operation.ts";
import { addressIn } from "../../thread/addresses.ts";
import type { TimerId, TimerTarget } from "../../thread/timer-wheel.ts";
import type { Activation } from "../activation.ts";
import { type Call, errorReply, resultReply } from "../calls.ts";
import type { Directory } from "../directory.ts";
import { UNLOADED, Verb } from "../protocol.ts";
import type { NamedThread } from "../thread.ts";
import { contentOf, deliveryIdOf } from "./deliveries.ts";
import type { DeviceRows } from "./device-rows.ts";
import type { OpenMessage, OpenMessages } from "./open-messages.ts";

/** A device may begin to act until this long after T, however short the window is, ms. */
const LEEWAY_MS = 100;
/** Time for the report of an act that began at the last moment, ms. */
const REPORT_MS = 1000;

/** The dependencies of {@link DeviceTurns}. */
export interface DeviceTurnsParts {
  readonly thread: NamedThread;
  readonly directory: Directory;
  readonly rows: DeviceRows;
  readonly messages: OpenMessages;
}

/** One turn, while it waits for its device. */
interface Wait {
  readonly activation: Activation;
  readonly cell: AgentCell;
  readonly slot: number;
  readonly message: OpenMessage;
  readonly part: SectorOperation | undefined;
  /** Its caller expects the reply of a call. */
  readonly isCall: boolean;
  /** It is the `act` turn of an operation. */
  readonly isActing: boolean;
  readonly end: TurnEnd;
  timer: TimerId;
}

/**
 * Runs the turns of joined agents. A turn sends its message to the device and stays open until the device reports, so
 * the message stays in custody and the mailbox keeps the order. An operation that holds has two turns for one delivery:
 * the first ends with READY, and the second, at T, with the report of the act.
 *
 * An absent device and an error of its handler are no failures of the agent, so nothing here throws to the supervisor.
 */
export class DeviceTurns implements TimerTarget {
  readonly #parts: DeviceTurnsParts;
  readonly #thread: NamedThread;
  /** By row. */
  readonly #waits = new Map<number, Wait>();
  /** The mesh drains, so messages no longer wait for devices that are offline. */
  isStopping = false;

  constructor(parts: DeviceTurnsParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
  }

  /** The `receive` and `act` of a joined agent. */
  run(activation: Activation, message: unknown, cell: AgentCell): unknown {
    const { sectorCoordinator } = this.#thread;
    const { messages, rows } = this.#parts;
    const { name, row } = activation;
    const { slot } = cell;
    activation.isLeaving = false;
    const part = sectorCoordinator.partIn(slot);
    if (part !== undefined && isForEarlierAgent(activation, message, part))
      return refuse(UNLOADED, "the agent was unloaded after it was selected");
    if (part?.hedges.has(row - part.firstAgent) === true)
      return refuse("MESH_INVALID_OPTION", "no other agent can stand in for a joined one");
    const { isCall, ...content } = contentOf(message, name);
    const isActing = part !== undefined && sectorCoordinator.isActing(slot, row);
    if (isActing) cell.remote.actedAt(undefined);
    const id = deliveryIdOf(cell.envelope.originId);
    const open =
      (isActing ? messages.find(name, id) : undefined) ??
      messages.add(name, this.#deliveryOf(id, content, cell, part), rows.isOnline(row));
    const end = new TurnEnd();
    const wait = { activation, cell, slot, message: open, part, isCall, isActing, end, timer: 0 };
    this.#waits.set(row, wait);
    if (this.#isOver(wait)) return this.#finish(wait);
    this.#watch(wait);
    return end;
  }

  #deliveryOf(
    id: string,
    content: Pick<Delivery, "action" | "args" | "payload">,
    { envelope, deadlineMs }: AgentCell,
    part: SectorOperation | undefined,
  ): Delivery {
    const holds = part?.holds === true;
    const isReadOnly = part?.has(OperationFlag.LOOKS) === true;
    const atMs = holds && part.arrivalMs > 0 ? part.arrivalMs : undefined;
    const { sender } = envelope;
    return {
      id,
      ...content,
      from: sender === undefined ? undefined : addressIn(this.#thread.view, sender),
      // Like an action with `prepare` and `act`, a call runs both.
      act: holds || (content.action !== undefined && !isReadOnly),
      atMs,
      untilMs: Number.isFinite(deadlineMs)
        ? Math.max(deadlineMs, (atMs ?? 0) + LEEWAY_MS)
        : undefined,
    };
  }

  #watch(wait: Wait): void {
    const { cell, message, activation } = wait;
    const check = (): void => {
      if (this.#waits.get(activation.row) !== wait) return;
      if (!this.#isRunning(wait)) this.#release(wait);
      else if (this.#isOver(wait)) wait.end.settleWith(() => this.#finish(wait));
      else this.#explain(wait);
    };
    message.onReport = check;
    wait.timer = this.#thread.wheel.schedule(this.#dueMs(wait), this, activation.row);
    // Only an ask can be aborted by its caller, whose own turn may be running then.
    if (this.#frameKind(wait) === FrameKind.ASK)
      cell.signal.addEventListener("abort", () => queueMicrotask(check), { once: true });
    this.#explain(wait);
  }

  #explain({ cell, activation, isActing }: Wait): void {
    if (!this.#parts.rows.isOnline(activation.row)) cell.waitsFor("its device, which is offline");
    else cell.waitsFor(isActing ? "its device to report that it acted" : "its device to answer");
  }

  onTimer(row: number): void {
    const wait = this.#waits.get(row) as Wait;
    wait.timer = 0;
    wait.message.onReport?.();
    if (this.#waits.get(row) === wait)
      wait.timer = this.#thread.wheel.schedule(this.#dueMs(wait), this, row);
  }

  /** The agent's incarnation has ended, and with it any turn. */
  abandon(row: number): void {
    const wait = this.#waits.get(row);
    if (wait !== undefined) this.#release(wait);
  }

  #isRunning({ cell, slot }: Wait): boolean {
    return cell.alive && cell.slot === slot;
  }

  /** When the turn gives up. Without a deadline, that is once the device has done nothing for the kind's `idleMs`. */
  #dueMs({ activation, cell, message, isActing }: Wait): number {
    const { untilMs } = message.delivery;
    if (untilMs !== undefined) return isActing ? untilMs + REPORT_MS : cell.deadlineMs;
    return Math.max(activation.usedMs, cell.envelope.createdMs) + (activation.kind?.idleMs ?? 0);
  }

  #isOver(wait: Wait): boolean {
    return (
      this.#isAnswered(wait) ||
      wait.cell.extras?.controller?.signal.aborted === true ||
      this.#dueMs(wait) <= this.#thread.context.nowMs ||
      this.#isLeftBehind(wait)
    );
  }

  #isAnswered({ message, part, isActing }: Wait): boolean {
    if (message.end !== undefined) return true;
    const endsAtReady = !message.delivery.act || (part?.holds === true && !isActing);
    return endsAtReady && message.ready !== undefined;
  }

  /** A durable message is not: it stays in the journal for the next start. */
  #isLeftBehind(wait: Wait): boolean {
    if (!this.isStopping || this.#parts.rows.isOnline(wait.activation.row)) return false;
    return wait.part === undefined && (frameFlags(this.#frameType(wait)) & FrameFlag.DURABLE) === 0;
  }

  /** The turn's outcome. Throws if it has run out of time. */
  #finish(wait: Wait): unknown {
    const { activation, cell, message, part, isActing } = wait;
    const { ready: answer, end } = message;
    const isHolding = part?.holds === true && !isActing;
    const isAnswered = this.#isAnswered(wait);
    // An act that has failed already is the outcome of the second turn.
    const isReady = isHolding && (answer !== undefined || end?.type === "acted");
    this.#release(wait, isReady);
    // The turn's length is mostly the network's, and must not be learned as the processing time.
    cell.measured(Number.NaN, isActing ? Number.NaN : (answer?.processingMs ?? Number.NaN));
    if (!isAnswered) return this.#giveUp(wait);
    activation.usedMs = this.#thread.context.nowMs;
    if (isReady) return undefined;
    if (end?.type === "failed") return this.#failure(wait, end.error);
    if (isActing && end !== undefined) cell.remote.actedAt(end.atMs);
    return this.#success(wait, end?.value ?? answer?.value);
  }

  #giveUp(wait: Wait): unknown {
    const { activation, cell } = wait;
    const signal = cell.extras?.controller?.signal;
    if (signal?.aborted === true) throw signal.reason;
    if (cell.deadlineMs <= this.#thread.context.nowMs) throw deadlineError();
    const why = this.#isLeftBehind(wait)
      ? "is offline, and the mesh stops"
      : `has not answered for ${activation.kind?.idleMs} ms (idleMs)`;
    return this.#failure(wait, {
      code: "MESH_DEVICE_OFFLINE",
      message: `${activation.name} ${why}`,
    });
  }

  #success(wait: Wait, value: unknown): unknown {
    const kind = this.#frameKind(wait);
    if (value === undefined || kind === FrameKind.TELL) return undefined;
    const reply = wait.isCall && kind === FrameKind.ASK ? resultReply(value) : value;
    const { codec, plan } = this.#thread;
    let message: string;
    try {
      const bytes = codec.encode(reply, "answer");
      if (bytes <= plan.maxPayloadBytes) return ready(reply);
      message = `it has ${bytes} bytes, and maxPayloadBytes is ${plan.maxPayloadBytes}`;
    } catch (error) {
      message = String(error);
    }
    message = `the answer of ${wait.activation.name} cannot be passed on: ${message}`;
    return this.#failure(wait, { code: "MESH_PAYLOAD_TOO_LARGE", message });
  }

  #failure(wait: Wait, { message, name = "Error", code }: DeviceError): unknown {
    if (!wait.isCall || this.#frameKind(wait) !== FrameKind.ASK)
      return refuse(String(code || name || "Error").slice(0, 100), message);
    const error = Object.assign(new Error(message), { name }, code !== undefined && { code });
    error.stack = `${name}: ${message}\n    at ${wait.activation.name}`;
    return ready(errorReply(error, this.#thread.plan.maxPayloadBytes));
  }

  #release(wait: Wait, keepsMessage = false): void {
    const { activation, message, timer } = wait;
    if (this.#waits.get(activation.row) !== wait) return;
    this.#waits.delete(activation.row);
    if (timer !== 0) this.#thread.wheel.cancel(timer);
    message.onReport = undefined;
    if (!keepsMessage || wait.part?.closed === true)
      this.#parts.messages.remove(message.name, message.delivery.id);
  }

  /** An operation is over in one sector. If it was aborted, its devices must not act. */
  onClosed(part: SectorOperation): void {
    const { sectorCoordinator, wheel, context } = this.#thread;
    const { directory, messages } = this.#parts;
    if (!part.holds) return;
    const isAborted = !sectorCoordinator.isOpen(part);
    const cancelled: string[] = [];
    let id = "";
    for (let bit = 0; bit < part.agents; bit++) {
      const row = part.firstAgent + bit;
      const activation = part.addresses(bit) ? directory.at(row) : undefined;
      if (activation?.kind?.outline.remote !== true) continue;
      id ||= deliveryIdOf(sectorCoordinator.envelopeOf(part.slot, row).id);
      const message = messages.find(activation.name, id);
      // After a worker's death, only the progress says that a device holds.
      if (isAborted && (message !== undefined || part.progress.isHolding(bit)))
        cancelled.push(activation.name);
      if (message?.onReport === undefined) messages.remove(activation.name, id);
    }
    if (cancelled.length === 0) return;
    for (const name of cancelled) messages.cancel(name, id);
    const onTimer = (): void => {
      for (const name of cancelled) messages.forgetCancel(name, id);
    };
    wheel.schedule(Math.max(part.arrivalMs, context.nowMs) + REPORT_MS, { onTimer }, 0);
  }

  #frameType({ slot }: Wait): number {
    return this.#thread.view.custody.words[slot + SLOT_FRAME + FRAME_TYPE];
  }

  #frameKind(wait: Wait): number {
    return frameKind(this.#frameType(wait));
  }
}

/** Whether an operation was meant for the agent that had this row when its kind was listed. */
function isForEarlierAgent(
  { boundMs }: Activation,
  message: unknown,
  { sector }: SectorOperation,
): boolean {
  const call = message as Call;
  const isListed = Array.isArray(call) && call[1] === Verb.LISTED && Array.isArray(call[2]);
  return isListed && boundMs > (call[2] as number[])[sector];
}
