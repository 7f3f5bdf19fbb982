import { ReportedConflict } from "../../../actors/cell/commit.ts";
import { remoteTurnOf } from "../../../actors/cell/remote-turn.ts";
import { UncertainRefusal } from "../../../actors/turns/uncertain-refusal.ts";
import { deadlineError } from "../../../base/api/actor/errors.ts";
import { RefusalError, refuse } from "../../../base/api/actor/refusal.ts";
import { type ConflictDetail, ready } from "../../../base/api/actor/result.ts";
import { ConflictError } from "../../../base/api/named/conflict-error.ts";
import type { DeviceError } from "../../../base/api/named/devices.ts";
import { notBegun } from "../../../base/api/operation/not-begun.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind } from "../../../mailbox/frame.ts";
import { OperationFlag, ROW_RELEASE_ERROR } from "../../../mailbox/operation-frame.ts";
import { countDeviceCall } from "../action-counters.ts";
import { reportConflict } from "../call-conflicts.ts";
import { errorReply, resultReply } from "../calls/calls.ts";
import { Verb } from "../calls/protocol.ts";
import type { NamedThread } from "../thread.ts";
import { actionTimeMs } from "./action-time.ts";
import type { DeviceRows } from "./device-rows.ts";
import { isAnswered, isTask, type Wait } from "./device-wait.ts";
import type { OpenMessage, OpenMessages } from "./open-messages.ts";

/** A change of latency that is too small to matter, ms. */
const NOISE_MS = 10;

/** The collaborators of {@link DeviceOutcomes}. */
export interface DeviceOutcomesParts {
  readonly rows: DeviceRows;
  readonly messages: OpenMessages;
  readonly thread: NamedThread;
}

/** Turns a device's report, or the lack of one, into the outcome of its agent's turn, and learns from it. */
export class DeviceOutcomes {
  readonly #parts: DeviceOutcomesParts;
  readonly #thread: NamedThread;
  /** Set when the mesh begins to stop. */
  isStopping = false;

  constructor(parts: DeviceOutcomesParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
  }

  /** Whether the message is a task that its offline device was never sent, so that another agent can take it. */
  isUnsentTask(wait: Wait): boolean {
    if (!isTask(wait) || wait.isInherited) return false;
    return wait.message.sends === 0 && !this.#parts.rows.isOnline(wait.activation.row);
  }

  /** Whether the message is a call of an operation without a T that has ended. */
  isAborted({ part, isCalled }: Pick<Wait, "part" | "isCalled">): boolean {
    return isCalled && part?.holds === false && !this.#thread.sectorCoordinator.isOpen(part);
  }

  /**
   * Whether a stop gives up this message because its device is offline. A durable message stays in the journal instead.
   */
  isLeftBehind({ activation, part, type }: Wait): boolean {
    if (!this.isStopping || this.#parts.rows.isOnline(activation.row)) return false;
    return part === undefined && (frameFlags(type) & FrameFlag.DURABLE) === 0;
  }

  /** What a turn that is over returns. Throws if it has run out of time. */
  of(wait: Wait): unknown {
    const { activation, cell, message, part, isActing } = wait;
    // True if the device is READY and waits for T. If its act has already failed, the second turn reports that.
    const holds = part?.holds === true && !isActing && message.isReady;
    // Erase the send time if this delay would mislead the predictor. That is so if the agent was READY before its turn,
    // as a gateway's agents can be because they prepare together (a large operation does not time turns, so it cannot
    // tell). It is also so with `skipReady`, where the turn has waited for the act.
    const isUntimed =
      (wait.end === undefined && part?.has(OperationFlag.LARGE) !== true) ||
      (holds && message.hasActed && Number.isNaN(message.processingMs));
    if (!isActing && (isUntimed || !this.#isTypical(message, activation.row)))
      part?.row(activation.row - part.firstAgent, ROW_RELEASE_ERROR, Number.NaN);
    // The turn's length includes the network and the wait for T, and must not be learned as the processing time.
    cell.measured(Number.NaN, Number.NaN);
    remoteTurnOf(cell).prepareMs = message.processingMs;
    if (!holds) this.#observeOutcome(wait);
    if (!holds) this.#countOutcome(wait);
    if (!isAnswered(wait)) return this.#giveUp(wait);
    activation.usedMs = this.#thread.context.nowMs;
    if (holds) {
      part.devices++;
      return undefined;
    }
    const { error } = message;
    if (error?.conflict !== undefined)
      return this.#conflict(
        wait,
        withStatus(new ConflictError(error.conflict, activation.name), error.status),
      );
    if (error?.notBegun === true && isTask(wait)) {
      this.#thread.view.lastErrors.set(activation.row, error.message, this.#thread.context.nowMs);
      return notBegun(error.message, error.retryAfterMs);
    }
    if (error !== undefined) return this.#failure(wait, error);
    if (isActing) cell.remote.actedAt(message.actedMs);
    return this.#success(wait, message.value);
  }

  /** Counts the end of a message for its agent and its action, which shows whether either keeps failing. */
  #countOutcome(wait: Wait): void {
    const { row, name, kind } = wait.activation;
    const { error, delivery } = wait.message;
    const { view, context } = this.#thread;
    const failure =
      error !== undefined && isOwnFailure(error, kind?.remote?.members !== undefined)
        ? { agent: name, error: error.message, atMs: context.nowMs }
        : undefined;
    if (isAnswered(wait)) view.lastErrors.countAnswer(row, failure !== undefined);
    if (!delivery.act || delivery.action === undefined || kind === undefined) return;
    const isFailed = !isAnswered(wait) || error !== undefined;
    countDeviceCall(kind.counters, delivery.action, isFailed, failure);
  }

  /** Updates the listed time and the reliability of the agent, at the end of a message. */
  #observeOutcome(wait: Wait): void {
    const { activation, cell, message, part } = wait;
    const { row, kind } = activation;
    const { rows } = this.#parts;
    const { latencyMs, processingMs, currentSinceMs } = this.#thread.view.registry;
    const { error, delivery, sends, sentMs } = message;
    if (kind?.remote?.members !== undefined && error !== undefined)
      remoteTurnOf(cell).hasFailed = isServiceFailure(error);
    // The reports of a large operation mostly wait for each other.
    if (part?.has(OperationFlag.LARGE) === true) return;
    if (isAnswered(wait)) {
      const wholeMs = actionTimeMs(message, latencyMs[row], processingMs[row]);
      rows.observeAction(row, wholeMs, message.processingMs);
    } else if (sends === 1 && rows.isOnline(row)) {
      // Otherwise an agent whose calls all time out would be listed as fast.
      const beganMs = Math.max(sentMs, currentSinceMs[row], delivery.atMs ?? 0);
      const ownMs = this.#thread.context.nowMs - beganMs - 2 * latencyMs[row];
      if (ownMs > processingMs[row]) rows.observeAction(row, ownMs, message.processingMs);
    }
  }

  /**
   * Whether a message's delay predicts later ones. It does not after a reconnect, or if its lead time allowed for
   * congestion that has ended.
   */
  #isTypical({ sends, latencyMs }: OpenMessage, row: number): boolean {
    const wasCongested = latencyMs > 2 * this.#thread.view.registry.latencyMs[row] + NOISE_MS;
    return sends <= 1 && !wasCongested && this.#parts.rows.isOnline(row);
  }

  #giveUp(wait: Wait): unknown {
    const { activation, cell, part, isCalled } = wait;
    // Withdraw only untimed calls and plain messages. A cascade is retried under the same id, and `OperationDeliveries`
    // cancels timed operations.
    if (part === undefined || (isCalled && !part.holds))
      this.#parts.messages.withdraw(activation, wait.message);
    // Unload at once an agent whose device was never online, so that a mistyped name is not listed as offline for all
    // of `idleMs`.
    if (!this.#parts.rows.wasOnline(activation.row)) activation.usedMs = Number.NEGATIVE_INFINITY;
    const signal = cell.extras?.controller?.signal;
    if (signal?.aborted === true) throw signal.reason;
    if (cell.deadlineMs <= this.#thread.context.nowMs) throw deadlineError();
    if (this.isAborted(wait))
      return refuse(
        "MESH_ABORTED",
        "the operation had ended or been cancelled, so the device was not sent this call",
      );
    if (this.isUnsentTask(wait)) return notBegun(`${activation.name} is offline`);
    // The stop itself disconnects a service, and "offline" would suggest that its request has not arrived.
    const wasSentToService =
      activation.kind?.remote?.members !== undefined && wait.message.sends > 0;
    if (wasSentToService && this.isLeftBehind(wait)) {
      const message = `the mesh has stopped before ${activation.name} answered, so the request may have run`;
      return this.#failure(wait, { code: "MESH_STOPPED", message });
    }
    const why = this.isLeftBehind(wait)
      ? "is offline, and the mesh is stopping"
      : `has not answered for ${activation.kind?.idleMs} ms (idleMs)`;
    const message = `${activation.name} ${why}`;
    // A run resends such a request after the next start.
    const isResent = this.isLeftBehind(wait) && wait.message.delivery.requestKey !== undefined;
    return this.#failure(wait, {
      code: isResent ? "MESH_STOPPED" : "MESH_DEVICE_OFFLINE",
      message,
    });
  }

  #conflict(wait: Wait, error: ConflictError): unknown {
    const { activation, cell, message, isCalled, type } = wait;
    const { name } = activation;
    const { action, args = [], payload } = message.delivery;
    const call = action === undefined ? [name, Verb.MESSAGE, payload] : [name, action, ...args];
    reportConflict(this.#thread, cell, name, call, error);
    if (frameKind(type) === FrameKind.TELL) return error;
    if (!isCalled || frameKind(type) !== FrameKind.ASK)
      return new ReportedConflict(error.data as ConflictDetail);
    return ready(errorReply(error, this.#thread.plan.maxPayloadBytes));
  }

  #success(wait: Wait, value: unknown): unknown {
    const kind = frameKind(wait.type);
    if (value === undefined || kind === FrameKind.TELL) return undefined;
    if (typeof value === "number" || typeof value === "boolean") return ready(value);
    const reply = wait.isCalled && kind === FrameKind.ASK ? resultReply(value) : value;
    const { codec, plan } = this.#thread;
    let problem: string;
    try {
      const bytes = codec.encode(reply, "answer");
      if (bytes <= plan.maxPayloadBytes) return ready(reply);
      problem = `it has ${bytes} bytes, and maxPayloadBytes is ${plan.maxPayloadBytes}`;
    } catch (error) {
      problem = String(error);
    }
    const message = `the answer of ${wait.activation.name} cannot be passed on: ${problem}`;
    return this.#failure(wait, { code: "MESH_PAYLOAD_TOO_LARGE", message });
  }

  #failure(wait: Wait, { message, name = "Error", code, status, stack }: DeviceError): unknown {
    this.#thread.view.lastErrors.set(wait.activation.row, message, this.#thread.context.nowMs);
    const isService = wait.activation.kind?.remote?.members !== undefined;
    if (isService && code === "MESH_CALL_UNCERTAIN" && frameKind(wait.type) === FrameKind.TELL)
      return new UncertainRefusal(code, message);
    const isAsked = wait.isCalled && frameKind(wait.type) === FrameKind.ASK;
    const refusalCode = String(code || name || "Error").slice(0, 100);
    if (!isAsked && (status === undefined || !wait.isCalled)) return refuse(refusalCode, message);
    const error = Object.assign(new Error(message), { name }, code !== undefined && { code });
    error.stack = `${name}: ${message}\n${stack ? `${stack}\n` : ""}    at ${wait.activation.name}`;
    const reply = errorReply(withStatus(error, status), this.#thread.plan.maxPayloadBytes);
    // The attached reply lets `all` report the status, as a direct call does.
    return isAsked ? ready(reply) : new RefusalError(refusalCode, message, undefined, reply);
  }
}

/** Whether an error is the fault of the service, and not of the request. */
function isServiceFailure({ status, code, notBegun }: DeviceError): boolean {
  return status === undefined ? notBegun === true || code === "MESH_CALL_UNCERTAIN" : status >= 500;
}

/** Whether an error shows that a service or device is broken, unlike a conflict or a request that the mesh has refused. */
function isOwnFailure(error: DeviceError, isService: boolean): boolean {
  if (isService) return isServiceFailure(error);
  return error.conflict === undefined && !String(error.code).startsWith("MESH_");
}

/** Adds the HTTP status of a service's response, if there was one. */
function withStatus<Thrown extends Error>(error: Thrown, status: number | undefined): Thrown {
  return status === undefined ? error : Object.assign(error, { status });
}
