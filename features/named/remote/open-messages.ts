import type { Delivery, DeviceError } from "../../../base/api/named/devices.ts";
import { evictOldest } from "../../../base/coordination/primitives/bounded-map.ts";
import type { IndexRange } from "../../../base/coordination/topology/placement.ts";
import type { SectorOperation } from "../../../operations/sector/sector-operation.ts";
import type { Activation } from "../activation.ts";
import type { Directory } from "../directory.ts";
import type { NamedThread } from "../thread.ts";
import type { DeviceRows } from "./device-rows.ts";
import { MAX_SERVICE_LEAD_MS, type Outgoing } from "./protocol.ts";

/** Maximum cancellations that are remembered for one device, to resend them after a reconnect. */
const MAX_CANCELS = 256;
/** A device with this many unfinished messages gets no more ahead of their turns. A client remembers 256 ids. */
const MAX_ANNOUNCED = 128;
/**
 * A message fails after its device has restarted this many times without finishing it, because the message may cause
 * the crashes.
 */
const MAX_RUNS = 3;
/** How long the cancellation of an untimed message waits for its device to return, ms. */
const CANCEL_MS = 120_000;
/** After this many durable requests to services, the next batch waits for the journal. A service's record has twice as many. */
const REQUESTS_PER_JOURNAL_WAIT = 32;

/** A message that a device has not finished, with what it has reported so far. */
export class OpenMessage {
  delivery: Delivery;
  /**
   * The next in the linked list of the device's open messages: those of its coming turns, and one for each timed
   * operation.
   */
  next: OpenMessage | undefined = undefined;
  /**
   * This sector's part of the message's operation, if the operation waits for T. The message is then kept until the
   * part closes.
   */
  part: SectorOperation | undefined = undefined;
  /** How long before T the device should prepare, ms; undefined once the message's turn has begun. */
  leadMs: number | undefined = undefined;
  /** The network latency that was subtracted from `leadMs`, ms. */
  latencyMs = 0;
  /** The connection on which this delivery was last sent, and how often the message was sent. */
  connection = 0;
  sends = 0;
  /** The latest deadline for acting that the device was ever sent for this message, ms. */
  toldUntilMs = 0;
  /**
   * The instance of the device's program that last got the message, and how many earlier instances may have begun it.
   */
  instance = 0;
  earlierRuns = 0;
  /** The message's rank (arrival order) in the mailbox; set only while the device has it ahead of its turn. */
  rank: number | undefined = undefined;
  /** Whether a turn is waiting for the device's report on this message. */
  hasTurn = false;
  isReady = false;
  hasActed = false;
  /** The value that the device reported when it acted, or else the value that it reported with READY. */
  value: unknown = undefined;
  processingMs: number = Number.NaN;
  actedMs: number = Number.NaN;
  /** When it was last sent, and when the report of its act arrived, ms. */
  sentMs: number = Number.NaN;
  reportedMs: number = Number.NaN;
  error: DeviceError | undefined = undefined;

  constructor(delivery: Delivery) {
    this.delivery = delivery;
  }

  /** The device has nothing more to report. */
  get isEnded(): boolean {
    return this.hasActed || this.error !== undefined;
  }

  noteReady(value: unknown, processingMs: number): void {
    if (this.isReady || this.isEnded) return;
    this.isReady = true;
    this.value = value;
    this.processingMs = processingMs;
  }

  noteActed(value: unknown, atMs: number, nowMs: number): void {
    if (this.isEnded) return;
    this.isReady = true;
    this.hasActed = true;
    this.value = value ?? this.value ?? value;
    this.actedMs = atMs;
    this.reportedMs = nowMs;
  }

  /** Fails a message that must not be sent again. */
  noteUncertain(cause: string): void {
    const message = `${cause} before ${this.delivery.action ?? "the message"} was reported; it may have run, and is not sent again`;
    this.noteFailed({ code: "MESH_CALL_UNCERTAIN", message });
  }

  noteFailed(error: DeviceError): void {
    if (!this.isEnded) this.error = error;
  }
}

/**
 * A worker's unfinished messages to devices. They are resent each time that their device comes online. None of this has
 * to survive the worker: its replacement runs the turns again, and a device repeats its reports for a message id that
 * it knows.
 */
export class OpenMessages {
  readonly #rows: DeviceRows;
  readonly #thread: NamedThread;
  readonly #directory: Directory;
  readonly #send: (messages: Outgoing) => Promise<void>;
  /** By row: the head of the linked list of open messages. An agent keeps its row while it has any. */
  readonly #open: (OpenMessage | undefined)[];
  /** The T of each cancelled message whose device has not confirmed yet, by agent name and then message id. */
  readonly #cancels = new Map<string, Map<string, number>>();
  /** See {@link withdrawFromAll}. Each has the names of the devices that have confirmed it. */
  readonly #withdrawals = new Map<
    string,
    { id: string; rows: IndexRange; confirmed: Set<string> }
  >();
  #outgoing: Outgoing = [];
  #isSending = false;
  #isUnsafe = false;
  #durableRequests = 0;

  /** `send` must not reject. */
  constructor(
    thread: NamedThread,
    directory: Directory,
    rows: DeviceRows,
    send: (messages: Outgoing) => Promise<void>,
  ) {
    this.#open = new Array(thread.view.topology.agents).fill(undefined);
    this.#rows = rows;
    this.#thread = thread;
    this.#directory = directory;
    this.#send = send;
  }

  find(row: number, id: string): OpenMessage | undefined {
    let message = this.#open[row];
    while (message !== undefined && message.delivery.id !== id) message = message.next;
    return message;
  }

  /** The messages that the device has ahead of their turns, by rank. */
  aheadOf(row: number): Map<number, OpenMessage> {
    const ahead = new Map<number, OpenMessage>();
    for (let each = this.#open[row]; each !== undefined; each = each.next)
      if (each.rank !== undefined) ahead.set(each.rank, each);
    return ahead;
  }

  isAtMostOnce(row: number, { action, payload }: Delivery): boolean {
    const { atMostOnce: actions, members } = this.#directory.at(row)?.kind?.remote ?? {};
    // An unchanged server ignores the Idempotency-Key.
    if (members !== undefined) return true;
    // A client also runs an action for a message that is its name, or begins with it.
    return actions?.includes(action ?? (Array.isArray(payload) ? payload[0] : payload)) === true;
  }

  /** For a message that another worker or process may have sent: whether it may have run, and must not run twice. */
  mustNotResend(row: number, delivery: Delivery): boolean {
    const isService = this.#directory.at(row)?.kind?.remote?.members !== undefined;
    const firstMs = (delivery.atMs ?? 0) - (isService ? MAX_SERVICE_LEAD_MS : 0);
    return firstMs <= this.#thread.context.nowMs && this.isAtMostOnce(row, delivery);
  }

  /** Opens an operation's message ahead of its turn, unless the device has too many. `leadMs` includes `latencyMs`. */
  announce(
    row: number,
    delivery: Delivery,
    part: SectorOperation,
    leadMs: number,
    latencyMs: number,
  ): void {
    let count = 0;
    for (let each = this.#open[row]; each !== undefined; each = each.next) count++;
    if (count >= MAX_ANNOUNCED) return;
    // The lead time includes the trip to the device, which is already over when the device prepares, so subtract it.
    this.add(row, delivery, part, Math.max(leadMs / 2, leadMs - latencyMs)).latencyMs = latencyMs;
  }

  /**
   * Opens a message, or updates the open one with the same id, and sends it unless the device already has it. Pass
   * `leadMs` only for a message that is sent ahead of its turn.
   */
  add(row: number, delivery: Delivery, part?: SectorOperation, leadMs?: number): OpenMessage {
    const message = this.find(row, delivery.id) ?? this.#append(row, new OpenMessage(delivery));
    const offline = this.#rows.connectionOf(row) === 0 ? this.#directory.at(row) : undefined;
    if (offline?.kind?.remote?.joinsWhenCalled) this.#queue(row, offline.name, 0);
    message.part = part;
    message.leadMs = leadMs;
    message.rank = undefined;
    this.update(row, message, delivery);
    return message;
  }

  /** Replaces a message's delivery, and sends the new one unless the device already has it. */
  update(row: number, message: OpenMessage, delivery: Delivery): void {
    if (delivery !== message.delivery) message.connection = 0;
    message.delivery = delivery;
    this.#deliver(row, message);
  }

  #deliver(row: number, message: OpenMessage): void {
    const { delivery, leadMs, part } = message;
    const connection = this.#rows.connectionOf(row);
    if (connection === 0 || connection === message.connection || message.isEnded) return;
    if (leadMs !== undefined && !this.#rows.schedules(row)) return;
    const { sectorCoordinator } = this.#thread;
    if (part !== undefined && !sectorCoordinator.isOpen(part)) return;
    if (!this.#mayRunOnInstance(row, message)) return;
    const isQueued = this.#isBehindAnother(row, message);
    message.connection = connection;
    message.sends++;
    message.sentMs = this.#thread.context.nowMs;
    message.toldUntilMs = Math.max(message.toldUntilMs, delivery.untilMs ?? 0);
    const lostMs = part === undefined ? 0 : sectorCoordinator.acts.lostMs(part);
    let sent =
      lostMs === 0 ? delivery : { ...delivery, untilMs: (delivery.untilMs as number) - lostMs };
    if (isQueued) sent = { ...sent, queued: true };
    this.#queue(row, sent, leadMs === undefined ? 0 : (delivery.atMs as number) - leadMs);
  }

  /** Counts the restarts of a message's device, and fails the message after too many. */
  #mayRunOnInstance(row: number, message: OpenMessage): boolean {
    const { delivery } = message;
    const instance = this.#rows.instanceOf(row);
    const hasRestarted = message.instance !== 0 && message.instance !== instance;
    // After a restart, send no message ahead of its turn, so that only the message that crashes the program is blamed.
    if (hasRestarted && message.rank !== undefined) return false;
    message.instance = instance;
    if (!hasRestarted || this.#thread.context.nowMs < (delivery.atMs ?? 0)) return true;
    if (++message.earlierRuns < (this.isAtMostOnce(row, delivery) ? 1 : MAX_RUNS)) return true;
    message.noteUncertain(`${this.#directory.at(row)?.name} restarted`);
    return false;
  }

  #isBehindAnother(row: number, message: OpenMessage): boolean {
    for (let each = this.#open[row]; each !== undefined; each = each.next) {
      if (each === message || each.connection !== this.#rows.connectionOf(row)) continue;
      if (!each.isEnded && isSerial(each)) return isSerial(message) && this.#rows.queues(row);
    }
    return false;
  }

  /** Drops an untimed message whose caller has given up, and aborts its handler. */
  withdraw({ row, name }: Activation, message: OpenMessage): void {
    const { wheel, context } = this.#thread;
    const { id } = message.delivery;
    this.remove(row, message);
    if (message.sends === 0 || message.isEnded) return;
    const untilMs = context.nowMs + Math.min(CANCEL_MS, this.#directory.at(row)?.kind?.idleMs ?? 0);
    this.cancel(row, name, id, untilMs);
    wheel.schedule(untilMs, { onTimer: () => this.forgetCancel(name, id) }, 0);
  }

  #append(row: number, message: OpenMessage): OpenMessage {
    let last = this.#open[row];
    while (last?.next !== undefined) last = last.next;
    if (last === undefined) this.#open[row] = message;
    else last.next = message;
    return message;
  }

  remove(row: number, message: OpenMessage): void {
    if (this.#open[row] === message) this.#open[row] = message.next;
    for (let each = this.#open[row]; each !== undefined; each = each.next)
      if (each.next === message) each.next = message.next;
  }

  /**
   * Tells a device not to act on a message whose T is `atMs`: now, and after each reconnect until it confirms that or
   * {@link forgetCancel} is called.
   */
  cancel(row: number, name: string, id: string, atMs: number): void {
    const cancels = this.#cancels.get(name) ?? new Map();
    this.#cancels.set(name, cancels.set(id, atMs));
    evictOldest(cancels, MAX_CANCELS);
    if (this.#rows.connectionOf(row) !== 0) this.#queue(row, id);
  }

  /**
   * Records that the device has confirmed a cancellation. A confirmation after T is ignored, because the device may
   * have acted first.
   */
  confirmCancel(name: string, id: string, nowMs: number): void {
    for (const withdrawal of this.#withdrawals.values())
      if (withdrawal.id === id) withdrawal.confirmed.add(name);
    if (nowMs < (this.#cancels.get(name)?.get(id) ?? 0)) this.forgetCancel(name, id);
  }

  forgetCancel(name: string, id: string): void {
    const cancels = this.#cancels.get(name);
    if (cancels?.delete(id) === true && cancels.size === 0) this.#cancels.delete(name);
  }

  /**
   * Cancels the message `id` at each device in `rows` that is connected, or connects before {@link forgetWithdrawal}. An open message
   * with that id replaces the withdrawn one, and follows the cancellation. False if `key` is known already.
   */
  withdrawFromAll(key: string, id: string, rows: IndexRange): boolean {
    if (this.#withdrawals.has(key)) return false;
    this.#withdrawals.set(key, { id, rows, confirmed: new Set() });
    for (let row = rows.from; row < rows.to; row++) {
      if (this.#rows.connectionOf(row) === 0) continue;
      this.#queue(row, id);
      const message = this.find(row, id);
      if (message === undefined) continue;
      message.connection = 0;
      this.#deliver(row, message);
    }
    return true;
  }

  forgetWithdrawal(key: string): void {
    this.#withdrawals.delete(key);
  }

  /** Whether the device may have a message, and has not confirmed its cancellation. */
  mayStillAct(row: number, name: string, id: string): boolean {
    return this.#cancels.get(name)?.has(id) === true || (this.find(row, id)?.sends ?? 0) > 0;
  }

  hasCancels(name: string): boolean {
    return this.#cancels.has(name);
  }

  /** Resends a device's cancellations and open messages. Call it when the device has come online. */
  resend(row: number, name: string): void {
    const cancels = this.#cancels.get(name);
    const withdrawn = [...this.#withdrawals.values()]
      .filter(({ rows, confirmed }) => rows.from <= row && row < rows.to && !confirmed.has(name))
      .map(({ id }) => id);
    if (this.#rows.connectionOf(row) !== 0)
      for (const id of [...(cancels?.keys() ?? []), ...withdrawn]) this.#queue(row, id);
    for (let message = this.#open[row]; message !== undefined; message = message.next)
      if (cancels?.has(message.delivery.id) !== true) this.#deliver(row, message);
  }

  /**
   * If a crash could still change the id of the message in `slot`, makes the next batch wait until the journal has made
   * that id safe.
   */
  noteSource(slot: number): void {
    this.#isUnsafe ||= this.#thread.journal?.origins.isUnsafe(slot) === true;
  }

  /**
   * Counts a request to a service that a crash would deliver again. The journal must have its end before the service's
   * record forgets that it was sent.
   */
  noteDurableRequest(): void {
    if (++this.#durableRequests % REQUESTS_PER_JOURNAL_WAIT === 0) this.#isUnsafe = true;
  }

  #queue(row: number, message: Delivery | string, prepareAtMs = 0): void {
    const connection = this.#rows.connectionOf(row);
    this.#outgoing.push(row, connection, message, prepareAtMs);
    if (this.#isSending) return;
    this.#isSending = true;
    queueMicrotask(() => void this.#flush());
  }

  /** Sends the queued messages to main, one request at a time, so that batches grow when main is busy. */
  async #flush(): Promise<void> {
    while (this.#outgoing.length > 0) {
      const messages = this.#outgoing;
      this.#outgoing = [];
      const origins = this.#isUnsafe ? this.#thread.journal?.origins : undefined;
      this.#isUnsafe = false;
      if (origins) await new Promise<void>((resolve) => origins.wait(undefined, resolve));
      await this.#send(messages);
    }
    this.#isSending = false;
  }
}

/** Whether a device runs the message in order with others. */
function isSerial({ delivery }: OpenMessage): boolean {
  return delivery.atMs === undefined && delivery.urgent !== true;
}
