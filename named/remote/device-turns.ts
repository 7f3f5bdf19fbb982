import type { AgentCell } from "../../actors/cell/cell.ts";
import { ReportedConflict } from "../../actors/cell/commit.ts";
import { TurnEnd } from "../../actors/cell/turn-end.ts";
import type { TimerId, TimerTarget } from "../../actors/thread/timer-wheel.ts";
import { UncertainRefusal } from "../../actors/turns/uncertain-refusal.ts";
import { deadlineError, UnknownActorError } from "../../api/actor/errors.ts";
import { RefusalError, refuse } from "../../api/actor/refusal.ts";
import { type ConflictDetail, ready } from "../../api/actor/result.ts";
import { ConflictError } from "../../api/named/conflict-error.ts";
import type { Delivery, DeviceError } from "../../api/named/devices.ts";
import { keyOfName } from "../../api/named/name.ts";
import { notBegun } from "../../api/operation/not-begun.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { OperationFlag, ROW_RELEASE_ERROR } from "../../mailbox/operation-frame.ts";
import type { SectorOperation } from "../../operations/sector/sector-operation.ts";
import { countDeviceCall } from "../action-counters.ts";
import type { Activation } from "../activation.ts";
import { reportConflict } from "../call-conflicts.ts";
import { errorReply, resultReply } from "../calls/calls.ts";
import { UNLOADED, Verb } from "../calls/protocol.ts";
import { splitRequestKey } from "../calls/request-keys.ts";
import type { Unloader } from "../loading/unloader.ts";
import type { NamedThread } from "../thread.ts";
import { actionTimeMs } from "./action-time.ts";
import { isCallOf, isForEarlierAgent, slotDelivery } from "./deliveries.ts";
import type { DeviceRows } from "./device-rows.ts";
import { type Lookahead, lookahead } from "./lookahead.ts";
import { OpenMessage, type OpenMessages } from "./open-messages.ts";
import type { OperationDeliveries } from "./operation-deliveries.ts";
import { isTopicLevel, memberOf } from "./protocol.ts";

/** Extra time after the deadline for a device to report an act that it began at the last moment, ms. */
const REPORT_MS = 1000;
/** A change of latency that is too small to matter, ms. */
const NOISE_MS = 10;
/**
 * How often the mailboxes of busy devices are polled, ms. A hook on delivery would add a test to every message of the
 * mesh.
 */
const WATCH_MS = 10;
/** The polling interval is 1 ms longer per this number of busy devices, which limits the time spent polling. */
const WATCHED_PER_MS = 100;

/** The dependencies of {@link DeviceTurns}. */
export interface DeviceTurnsParts {
  readonly thread: NamedThread;
  readonly rows: DeviceRows;
  readonly messages: OpenMessages;
  readonly operations: OperationDeliveries;
  readonly unloader: Pick<Unloader, "dismiss">;
}

/** One turn, while it waits for its device. */
interface Wait {
  readonly activation: Activation;
  readonly cell: AgentCell;
  readonly slot: number;
  /** The word of the message's frame that has its kind and flags. */
  readonly type: number;
  readonly message: OpenMessage;
  readonly part: SectorOperation | undefined;
  /** Whether the message is a call, whose sender expects a call's reply, rather than a raw message. */
  readonly isCalled: boolean;
  /** Whether this is the second turn of a timed operation, in which the device acts. */
  readonly isActing: boolean;
  /** Whether another worker, node or process may have sent the message. */
  readonly isInherited: boolean;
  end: TurnEnd | undefined;
  timer: TimerId;
  /** The mailbox's depth when it was last looked at. */
  depth: number;
}

/**
 * Runs the turns of joined agents, which represent devices. A turn sends its message to the device and stays open until
 * the device reports, so the message stays in custody and the mailbox keeps the order. An operation that waits for T
 * ("holds") has two turns for one delivery: the first ends with READY, and the second, at T, with the report of the
 * act. The device may get the delivery before either turn.
 *
 * An offline device and an error in its handler are not failures of the agent, so nothing here throws to the
 * supervisor.
 */
export class DeviceTurns implements TimerTarget {
  readonly #parts: DeviceTurnsParts;
  readonly #thread: NamedThread;
  /** The waiting turn of each row. */
  readonly #waits: (Wait | undefined)[];
  readonly #lookahead: Lookahead;
  /** Rows with a turn that waits for an online device. A row whose turn has ended is removed at the next poll. */
  #busy: number[] = [];
  readonly #isListed: Uint8Array;
  /** By row: the agents whose devices have been sent messages that are still waiting in the mailbox. */
  readonly #ahead = new Map<number, Activation>();
  #isWatching = false;
  #gateChanges = 0;
  #isStopping = false;

  constructor(parts: DeviceTurnsParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
    this.#lookahead = lookahead(parts.thread, parts.rows, parts.messages);
    this.#isListed = new Uint8Array(parts.thread.view.topology.agents);
    this.#waits = new Array(parts.thread.view.topology.agents).fill(undefined);
  }

  /** The `receive` and `act` of a joined agent. */
  run(activation: Activation, received: unknown, cell: AgentCell): unknown {
    const isService = activation.kind?.remote?.members !== undefined;
    const [requestKey, payload] = isService ? splitRequestKey(received) : [undefined, received];
    const { sectorCoordinator, view, plan } = this.#thread;
    const { operations } = this.#parts;
    const { row } = activation;
    const { slot } = cell;
    activation.isLeaving = false;
    const part = sectorCoordinator.parts.partIn(slot);
    const isCalled = isCallOf(payload, activation);
    if (part !== undefined && isCalled && isForEarlierAgent(activation, payload, part))
      return refuse(
        UNLOADED,
        "the device left memory after it was selected, and did not get the call",
      );
    const unknown = unknownMember(activation);
    if (unknown !== undefined) {
      this.retire(activation);
      return refuse(unknown.code, unknown.message);
    }
    if (isService && memberOf(activation.kind?.remote, keyOfName(activation.name))?.isWatchedOnly)
      return refuse(
        "MESH_UNSUPPORTED",
        `${activation.name} is only watched and takes no calls, because it is a container or has a tcp:// URL`,
      );
    if (part?.hedges.has(row - part.firstAgent) === true)
      return refuse(
        "MESH_INVALID_OPTION",
        "a device cannot be hedged: no other agent can act in its place",
      );
    if (this.#isAborted({ part, isCalled }))
      return refuse(
        "MESH_ABORTED",
        "the operation had ended or been cancelled, so the device was not sent this call",
      );
    const isActing = part !== undefined && sectorCoordinator.turns.isActing(slot, row);
    if (isActing) cell.remote.actedAt(undefined);
    let delivery =
      part === undefined
        ? slotDelivery(view, slot, payload, isCalled)
        : operations.deliveryOf(part, payload, isCalled);
    if (part === undefined) this.#parts.messages.noteSource(slot);
    const type = view.custody.typeOf(slot);
    if (isService && part === undefined) {
      // On several nodes, any message may move to another node.
      const isDurable = (frameFlags(type) & FrameFlag.DURABLE) !== 0 || plan.hasNodes === true;
      if (isDurable && requestKey === undefined) this.#parts.messages.noteDurableRequest();
      delivery = { ...delivery, isDurable, requestKey };
    }
    const isInherited = part ? operations.isInherited(part) : this.#isInherited(row, slot);
    const message = this.#open(activation, delivery, part, isInherited);
    message.hasTurn = true;
    const wait: Wait = {
      activation,
      cell,
      slot,
      type,
      message,
      part,
      isCalled,
      isActing,
      isInherited,
      end: undefined,
      timer: 0,
      depth: -1,
    };
    this.#waits[row] = wait;
    return this.#isOver(wait) ? this.#finish(wait) : this.#suspend(wait);
  }

  /**
   * Whether another worker, node or process may have sent the tell or ask in `slot`. A message loses its REDELIVERED
   * flag between nodes. But a task is assigned to a running agent, so one that is older than its agent has moved here.
   */
  #isInherited(row: number, slot: number): boolean {
    const { view, plan } = this.#thread;
    const type = view.custody.typeOf(slot);
    if ((frameFlags(type) & FrameFlag.REDELIVERED) !== 0) return true;
    if (plan.hasNodes !== true || !isTask({ type })) return false;
    return Frame.createdMs(view.custody.doubles, slot + SLOT_FRAME) < this.#parts.rows.beganMs(row);
  }

  /** Opens a turn's message and sends it, unless the device already has it, or it is invalid or must not run twice. */
  #open(
    { row, name, kind }: Activation,
    delivery: Delivery,
    part: SectorOperation | undefined,
    isInherited: boolean,
  ): OpenMessage {
    const { messages } = this.#parts;
    const known = messages.find(row, delivery.id);
    const keyLevels = kind?.remote?.keyLevels;
    const error = keyLevels && topicError(name, keyLevels, delivery);
    const mayRunTwice = known === undefined && isInherited && messages.mustNotResend(row, delivery);
    // A service's session on main knows whether the message was sent.
    const isService = kind?.remote?.members !== undefined;
    if (error !== undefined || (mayRunTwice && !isService)) {
      const refused = new OpenMessage(delivery);
      if (error === undefined) refused.noteUncertain("the mesh or its worker restarted");
      else refused.noteFailed(error);
      return refused;
    }
    const sent = mayRunTwice ? { ...delivery, isInherited } : delivery;
    if (part === undefined) return messages.add(row, known?.delivery ?? sent);
    return messages.add(row, sent, part.holds && !part.closed ? part : undefined);
  }

  #suspend(wait: Wait): TurnEnd {
    const { row } = wait.activation;
    wait.end = new TurnEnd();
    wait.timer = this.#thread.wheel.schedule(this.#dueMs(wait), this, row);
    // Only an ask can be aborted by its caller, whose own turn may be running then.
    if (frameKind(wait.type) === FrameKind.ASK)
      wait.cell.signal.addEventListener("abort", () => queueMicrotask(() => this.check(row)));
    this.#keepWaiting(wait);
    if (this.#thread.mailboxes.depth[row] > 0 && wait.message.next === undefined)
      this.#lookAhead(wait.activation);
    return wait.end;
  }

  #lookAhead(activation: Activation): void {
    const { row } = activation;
    const wait = this.#waits[row];
    if (wait !== undefined) wait.depth = this.#thread.mailboxes.depth[row];
    // A device does not queue messages behind a timed or urgent one.
    const { atMs, urgent } = wait?.message.delivery ?? {};
    const cell = atMs === undefined && urgent !== true ? wait?.cell : undefined;
    if (this.#lookahead(activation, cell)) this.#ahead.set(row, activation);
    else this.#ahead.delete(row);
  }

  #watchSoon(): void {
    if (this.#isWatching) return;
    this.#isWatching = true;
    const { wheel, context } = this.#thread;
    const inMs = WATCH_MS + Math.floor(this.#busy.length / WATCHED_PER_MS);
    wheel.schedule(context.nowMs + inMs, { onTimer: () => this.#watch() }, 0);
  }

  #watch(): void {
    const { cells, view } = this.#thread;
    const { changes } = view.gates;
    const mayBeAborted = changes !== this.#gateChanges;
    this.#gateChanges = changes;
    const rows = this.#busy;
    this.#isWatching = false;
    this.#busy = [];
    for (const row of rows) {
      const wait = this.#parts.rows.isOnline(row) ? this.#waits[row] : undefined;
      if (wait === undefined) this.#isListed[row] = 0;
      else {
        this.#busy.push(row);
        if (mayBeAborted && this.#isAborted(wait)) this.check(row);
        this.#watchMailbox(row, wait);
      }
    }
    let isAnyBetweenTurns = false;
    for (const [row, activation] of this.#ahead) {
      if (cells.cellOf(row)?.alive !== true) this.abandon(row);
      else if (this.#waits[row] === undefined) {
        this.#lookAhead(activation);
        isAnyBetweenTurns = true;
      }
    }
    if (this.#isStopping) this.#countDeferred();
    if (this.#busy.length > 0 || isAnyBetweenTurns || this.#isStopping) this.#watchSoon();
  }

  #watchMailbox(row: number, wait: Wait): void {
    const { mailboxes } = this.#thread;
    const depth = mailboxes.depth[row];
    if ((depth === 0 && !this.#ahead.has(row)) || this.#waits[row] !== wait) return;
    if (!wait.cell.alive || wait.cell.slot !== wait.slot) this.#release(wait);
    else if (mailboxes.isUrgent(row) && !wait.message.delivery.urgent) this.#interrupt(wait);
    else if (depth !== wait.depth) this.#lookAhead(wait.activation);
  }

  /**
   * Puts a turn's message back at the front of its queue, so that an urgent message gets a turn. The device keeps
   * working on it.
   */
  #interrupt({ activation, cell, slot, message, part, timer, end }: Wait): void {
    const { turnRunner, mailboxes, view, wheel } = this.#thread;
    const { row } = activation;
    this.#waits[row] = undefined;
    wheel.cancel(timer);
    message.hasTurn = false;
    if (message.part === undefined) {
      message.rank = view.overflow.rankOf(slot);
      this.#ahead.set(row, activation);
    }
    if (part !== undefined) {
      part.standing++;
      mailboxes.pushFront(row, part.priority, slot, 0);
    }
    turnRunner.cutOff(cell, false);
    end?.settleWith(() => undefined);
    // Reset the cell here, because `cutOff` is otherwise used only when the whole incarnation ends.
    cell.more.controller = undefined;
    cell.busy = false;
    view.registry.currentSinceMs[row] = 0;
    turnRunner.wake(row);
  }

  /**
   * Counts the messages that a stop leaves in the journal: durable ones that wait for an offline device, and those
   * queued behind them.
   */
  #countDeferred(): void {
    const { mailboxes, view } = this.#thread;
    let count = 0;
    for (const [row, wait] of this.#waits.entries()) {
      if (wait === undefined || wait.part !== undefined || this.#parts.rows.isOnline(row)) continue;
      count++;
      mailboxes.remove(row, (entry) => {
        if (frameKind(view.overflow.typeOf(entry)) !== FrameKind.OPERATION) count++;
        return false;
      });
    }
    this.#parts.rows.setDeferred(count);
  }

  /** Ends a row's waiting turn if it is over. Call it between turns, after a report or a change of presence. */
  check(row: number): void {
    const wait = this.#waits[row];
    if (wait === undefined) return;
    if (!wait.cell.alive || wait.cell.slot !== wait.slot) this.#release(wait);
    else if (this.#isOver(wait)) wait.end?.settleWith(() => this.#finish(wait));
    else this.#keepWaiting(wait);
  }

  #keepWaiting(wait: Wait): void {
    const { cell, isActing } = wait;
    const { row } = wait.activation;
    wait.depth = -1;
    const isService = wait.activation.kind?.remote?.members !== undefined;
    if (!this.#parts.rows.isOnline(row)) {
      cell.waitsFor(isService ? "its service, which is down" : "its device, which is offline");
      return;
    }
    if (isService) cell.waitsFor("its service to answer");
    else cell.waitsFor(isActing ? "its device to report that it acted" : "its device to answer");
    if (this.#isListed[row] === 0) this.#busy.push(row);
    this.#isListed[row] = 1;
    this.#watchSoon();
  }

  onTimer(row: number): void {
    const wait = this.#waits[row] as Wait;
    wait.timer = 0;
    this.check(row);
    if (this.#waits[row] === wait)
      wait.timer = this.#thread.wheel.schedule(this.#dueMs(wait), this, row);
  }

  /**
   * Drops a row's waiting turn and the messages sent ahead of their turns. Call it when the agent's incarnation has
   * ended.
   */
  abandon(row: number): void {
    const wait = this.#waits[row];
    if (wait !== undefined) this.#release(wait);
    if (!this.#ahead.delete(row)) return;
    const { messages } = this.#parts;
    for (const message of messages.aheadOf(row).values()) messages.remove(row, message);
  }

  /** Fails the waiting turn of a name that is no member, and unloads its agent, so that it is not listed as a service. */
  retire(activation: Activation): void {
    const { row, name } = activation;
    const message = this.#waits[row]?.message;
    if (message !== undefined && message.sends > 0) message.noteUncertain(`${name} was removed`);
    else
      message?.noteFailed({
        code: "MESH_UNKNOWN_ACTOR",
        message: `${name} was removed from the members`,
      });
    this.check(row);
    activation.usedMs = Number.NEGATIVE_INFINITY;
    this.#parts.unloader.dismiss(activation);
  }

  /** Call it when the mesh begins to stop. From then on, only durable messages wait for offline devices. */
  beginStop(): void {
    if (this.#isStopping) return;
    this.#isStopping = true;
    for (let row = 0; row < this.#waits.length; row++) this.check(row);
    this.#watchSoon();
  }

  /** When the turn gives up. Without a deadline, that is once the device has done nothing for the kind's `idleMs`. */
  #dueMs({ activation, cell, message, isActing }: Wait): number {
    const { untilMs } = message.delivery;
    if (untilMs !== undefined) return isActing ? untilMs + REPORT_MS : cell.deadlineMs;
    return Math.max(activation.usedMs, cell.envelope.createdMs) + (activation.kind?.idleMs ?? 0);
  }

  #isOver(wait: Wait): boolean {
    return (
      isAnswered(wait) ||
      wait.cell.extras?.controller?.signal.aborted === true ||
      this.#dueMs(wait) <= this.#thread.context.nowMs ||
      this.#isAborted(wait) ||
      this.#isLeftBehind(wait) ||
      this.#isUnsentTask(wait)
    );
  }

  /** Whether the message is a task that its offline device was never sent, so that another agent can take it. */
  #isUnsentTask(wait: Wait): boolean {
    if (!isTask(wait) || wait.isInherited) return false;
    return wait.message.sends === 0 && !this.#parts.rows.isOnline(wait.activation.row);
  }

  #isAborted({ part, isCalled }: Pick<Wait, "part" | "isCalled">): boolean {
    return isCalled && part?.holds === false && !this.#thread.sectorCoordinator.isOpen(part);
  }

  /**
   * Whether a stop gives up this message because its device is offline. A durable message stays in the journal instead.
   */
  #isLeftBehind({ activation, part, type }: Wait): boolean {
    if (!this.#isStopping || this.#parts.rows.isOnline(activation.row)) return false;
    return part === undefined && (frameFlags(type) & FrameFlag.DURABLE) === 0;
  }

  /** The turn's outcome. Throws if it has run out of time. */
  #finish(wait: Wait): unknown {
    const { activation, cell, message, part, isActing } = wait;
    // True if the device is READY and waits for T. If its act has already failed, the second turn reports that.
    const holds = part?.holds === true && !isActing && message.isReady;
    this.#release(wait);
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
    cell.more.prepareMs = message.processingMs;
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
      cell.more.hasRemoteFailed = isServiceFailure(error);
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
    if (this.#isAborted(wait))
      return refuse(
        "MESH_ABORTED",
        "the operation had ended or been cancelled, so the device was not sent this call",
      );
    if (this.#isUnsentTask(wait)) return notBegun(`${activation.name} is offline`);
    // The stop itself disconnects a service, and "offline" would suggest that its request has not arrived.
    const wasSentToService =
      activation.kind?.remote?.members !== undefined && wait.message.sends > 0;
    if (wasSentToService && this.#isLeftBehind(wait)) {
      const message = `the mesh has stopped before ${activation.name} answered, so the request may have run`;
      return this.#failure(wait, { code: "MESH_STOPPED", message });
    }
    const why = this.#isLeftBehind(wait)
      ? "is offline, and the mesh is stopping"
      : `has not answered for ${activation.kind?.idleMs} ms (idleMs)`;
    const message = `${activation.name} ${why}`;
    // A run resends such a request after the next start.
    const isResent = this.#isLeftBehind(wait) && wait.message.delivery.requestKey !== undefined;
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

  #release({ activation, message, timer }: Wait): void {
    this.#waits[activation.row] = undefined;
    if (timer !== 0) this.#thread.wheel.cancel(timer);
    if (this.#ahead.size > 0) this.#watchSoon();
    message.hasTurn = false;
    if (message.part === undefined) this.#parts.messages.remove(activation.row, message);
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

function unknownMember({ name, kind }: Activation): UnknownActorError | undefined {
  const remote = kind?.remote;
  if (remote?.members === undefined || memberOf(remote, keyOfName(name))) return undefined;
  return new UnknownActorError(
    name,
    `a member of remoteKinds.${remote.name}.http.members, or a container of its docker`,
  );
}

function topicError(
  name: string,
  keyLevels: string,
  { action }: Delivery,
): DeviceError | undefined {
  const key = keyOfName(name);
  const levels = keyLevels === "one" ? [key] : key.split("/");
  const wrong = [...levels, action].find((text) => text !== undefined && !isTopicLevel(text));
  if (wrong === undefined) return undefined;
  const message = `${wrong === action ? "action" : "key"}: expected one level of an MQTT topic, without /, + and #, got ${JSON.stringify(wrong)}`;
  return { code: "MESH_INVALID_OPTION", message };
}

function isTask({ type }: Pick<Wait, "type">): boolean {
  return frameKind(type) === FrameKind.ASK && (frameFlags(type) & FrameFlag.TASK) !== 0;
}

function isAnswered({ message, part, isActing }: Wait): boolean {
  const endsAtReady = !message.delivery.act || (part?.holds === true && !isActing);
  return message.isEnded || (endsAtReady && message.isReady);
}
