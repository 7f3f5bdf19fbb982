import type { AgentCell } from "../../../actors/cell/cell.ts";
import { TurnEnd } from "../../../actors/cell/turn-end.ts";
import type { TimerTarget } from "../../../actors/thread/timer-wheel.ts";
import { UnknownActorError } from "../../../base/api/actor/errors.ts";
import { refuse } from "../../../base/api/actor/refusal.ts";
import type { Delivery, DeviceError } from "../../../base/api/named/devices.ts";
import { keyOfName } from "../../../base/api/named/name.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind } from "../../../mailbox/frame.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../../mailbox/layout.ts";
import type { SectorOperation } from "../../../operations/sector/sector-operation.ts";
import type { Activation } from "../activation.ts";
import { UNLOADED } from "../calls/protocol.ts";
import { splitRequestKey } from "../calls/request-keys.ts";
import type { Unloader } from "../loading/unloader.ts";
import type { NamedThread } from "../thread.ts";
import { isCallOf, isForEarlierAgent, slotDelivery } from "./deliveries.ts";
import { DeviceOutcomes } from "./device-outcomes.ts";
import type { DeviceRows } from "./device-rows.ts";
import { isAnswered, isTask, type Wait } from "./device-wait.ts";
import { type Lookahead, lookahead } from "./lookahead.ts";
import { OpenMessage, type OpenMessages } from "./open-messages.ts";
import type { OperationDeliveries } from "./operation-deliveries.ts";
import { isTopicLevel, memberOf } from "./protocol.ts";

/** Extra time after the deadline for a device to report an act that it began at the last moment, ms. */
const REPORT_MS = 1000;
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
  readonly #outcomes: DeviceOutcomes;
  /** Rows with a turn that waits for an online device. A row whose turn has ended is removed at the next poll. */
  #busy: number[] = [];
  readonly #isListed: Uint8Array;
  /** By row: the agents whose devices have been sent messages that are still waiting in the mailbox. */
  readonly #ahead = new Map<number, Activation>();
  #isWatching = false;
  #gateChanges = 0;

  constructor(parts: DeviceTurnsParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
    this.#outcomes = new DeviceOutcomes(parts);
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
    if (this.#outcomes.isAborted({ part, isCalled }))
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
        if (mayBeAborted && this.#outcomes.isAborted(wait)) this.check(row);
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
    if (this.#outcomes.isStopping) this.#countDeferred();
    if (this.#busy.length > 0 || isAnyBetweenTurns || this.#outcomes.isStopping) this.#watchSoon();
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
    if (this.#outcomes.isStopping) return;
    this.#outcomes.isStopping = true;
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
      this.#outcomes.isAborted(wait) ||
      this.#outcomes.isLeftBehind(wait) ||
      this.#outcomes.isUnsentTask(wait)
    );
  }

  /** The turn's outcome. Throws if it has run out of time. */
  #finish(wait: Wait): unknown {
    this.#release(wait);
    return this.#outcomes.of(wait);
  }

  #release({ activation, message, timer }: Wait): void {
    this.#waits[activation.row] = undefined;
    if (timer !== 0) this.#thread.wheel.cancel(timer);
    if (this.#ahead.size > 0) this.#watchSoon();
    message.hasTurn = false;
    if (message.part === undefined) this.#parts.messages.remove(activation.row, message);
  }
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
