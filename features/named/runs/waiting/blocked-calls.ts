/** Calls that wait in the mailbox behind a run which sleeps or waits for a signal. */
import { deadlineOf } from "../../../../actors/cell/current-message.ts";
import { takesCalls } from "../../../../actors/sending/call-targets.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import { actionOf, argumentsOf, type ErrorReply, isWake } from "../../../../base/api/named/call.ts";
import { FrameFlag, FrameKind } from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../../../mailbox/layout.ts";
import { isOverflowed } from "../../../../mailbox/overflow-store.ts";
import { admits } from "../../access/rule.ts";
import type { Activation } from "../../activation.ts";
import { fieldsOf, headerOf, withoutHeader } from "../../calls/call-header.ts";
import { errorReply, peekVerb } from "../../calls/calls.ts";
import { Verb } from "../../calls/protocol.ts";
import { argumentsDigest } from "../../idempotency/keyed-calls.ts";
import { thawed } from "../../thread.ts";
import type { WorkerParts } from "../../worker-parts.ts";
import type { Run } from "../run.ts";
import { keyOf, originOfCall } from "../stored/kept-runs.ts";
import { signalsText } from "../wait-labels.ts";
import { openRunOf } from "./interrupts.ts";
import { answerWaiting, entriesOf, readCall, type WaitingCall } from "./waiting-calls.ts";
import { idleUntilMsOf } from "./wake-times.ts";

/**
 * A call is answered this share of its timeout early, and at most `MAX_EARLY_MS`, so that the answer reaches the caller
 * before the caller's own timer fires.
 */
const EARLY_SHARE = 0.1;
const MAX_EARLY_MS = 250;
/** Minimum time between two scans of a mailbox for calls that are about to time out, ms. */
const MIN_SCAN_MS = 5;
/** Repeats of a run's call are looked for among this many calls at the front of its mailbox, and then among the next. */
const MAX_REPEATS = 64;

/** Says what an idle run waits for, as the end of a sentence about its agent. Undefined unless the run is idle. */
export function whyBlocked(run: Run): string | undefined {
  const { awaitedSignals, transaction } = run;
  const idleUntilMs = idleUntilMsOf(run);
  if (idleUntilMs === undefined) return undefined;
  const wait =
    awaitedSignals.length > 0
      ? `waits for ${signalsText(awaitedSignals)}`
      : `sleeps until ${new Date(idleUntilMs).toISOString()}`;
  return `its run of ${transaction.action} ${wait}; only a signal, a read or an interrupting action reaches an agent during a run`;
}

/**
 * Gives a call that is about to time out behind an idle run an error that says so. Only the agent's worker knows the
 * reason, and the caller may be on another node or in a browser.
 *
 * Also answers the probe by which a server learns that its client's one-way calls have left the mailbox. Those calls
 * would otherwise count toward the client's limit for as long as the run is in memory.
 */
export class BlockedCalls {
  readonly #parts: Pick<WorkerParts, "thread" | "codec">;
  /** For each run, its next scan: the time in ms of the mesh clock, and a function that cancels it. */
  readonly #scans = new WeakMap<Run, { atMs: number; cancel: () => void }>();

  constructor(parts: Pick<WorkerParts, "thread" | "codec">) {
    this.#parts = parts;
  }

  /** Called for a message that is about to enter the agent's mailbox. */
  onArrival(slot: number, activation: Activation): void {
    const run = activation.awaiting === undefined ? undefined : openRunOf(activation);
    if (!run?.hasLongWait) return;
    const { depth } = this.#parts.thread.mailboxes;
    if (this.#isAsk(slot)) this.#scanAt(run, this.#isProbe(slot) ? 0 : this.#answerMsOf(slot));
    else if (this.#mayBeWake(slot) || depth[activation.row] < MAX_REPEATS) this.#scanAt(run, 0);
  }

  /** Called when a run begins a long wait, or signals have left its agent's mailbox. */
  watch(run: Run): void {
    if (this.#parts.thread.mailboxes.depth[run.transaction.activation.row] > 0)
      this.#scanAt(run, 0);
  }

  /** See `NamedRouter.hasOnlyRepeats`. */
  hasOnlyRepeats(activation: Activation): boolean {
    const { thread } = this.#parts;
    const run = openRunOf(activation);
    if (run === undefined || idleUntilMsOf(run) === undefined) return false;
    return entriesOf(thread, activation.row).every((entry) => {
      const call = readCall(thread, entry);
      return call !== undefined && this.#isRepeat(run, call);
    });
  }

  #scanAt(run: Run, atMs: number): void {
    const { thread } = this.#parts;
    const planned = this.#scans.get(run);
    if (atMs >= (planned?.atMs ?? Number.POSITIVE_INFINITY) || run.transaction.isOver) return;
    if (planned === undefined) run.onEnd(() => this.#scans.get(run)?.cancel());
    planned?.cancel();
    const delayMs = Math.max(0, atMs - thread.ports.clock.nowMs());
    this.#scans.set(run, { atMs, cancel: thread.later(delayMs, () => this.#scan(run)) });
  }

  #scan(run: Run): void {
    const { thread } = this.#parts;
    const { activation } = run.transaction;
    this.#scans.set(run, { atMs: Number.POSITIVE_INFINITY, cancel() {} });
    if (openRunOf(activation) !== run) return;
    this.#dropWakes(activation);
    this.#dropRepeats(run);
    const nowMs = thread.ports.clock.nowMs();
    let nextMs = Number.POSITIVE_INFINITY;
    let isFirst = true;
    for (const slot of entriesOf(thread, activation.row)) {
      const isAsk = !isOverflowed(slot) && this.#isAsk(slot);
      isFirst &&= isAsk && this.#isProbe(slot);
      if (!isAsk) continue;
      const answerMs = isFirst ? nowMs : this.#answerMsOf(slot);
      const call = answerMs <= nowMs ? readCall(thread, slot) : undefined;
      if (answerMs > nowMs) nextMs = Math.min(nextMs, answerMs);
      const reply = call && (isFirst ? !activation.isAbsent : this.#timeoutOf(run, slot, call));
      if (reply !== undefined) answerWaiting(thread, activation.row, call as WaitingCall, reply);
    }
    this.#scanAt(run, Math.max(nextMs, nowMs + MIN_SCAN_MS));
  }

  /**
   * After a crash, a run is resumed by its own message, and may also be sent wakes by both the store's index and its
   * agent's timer. They would look like stalled calls.
   */
  #dropWakes(activation: Activation): void {
    const { thread } = this.#parts;
    let isFirst = true;
    for (const entry of entriesOf(thread, activation.row)) {
      // Decoding a whole backlog at each scan would be too slow.
      if (!isFirst && (isOverflowed(entry) || !this.#mayBeWake(entry))) continue;
      const call = readCall(thread, entry);
      if (call?.frameKind !== FrameKind.TELL || !isWake(call.message)) isFirst = false;
      // The run's end or suspension sets the agent's timer again.
      else if (answerWaiting(thread, activation.row, call, undefined)) activation.wokenMs = 0;
    }
  }

  /**
   * A one-way repeat of the run's own call has joined the run, as a webhook that is delivered twice has. It would look
   * like a stalled call, and keep the run in memory.
   */
  #dropRepeats(run: Run): void {
    const { thread } = this.#parts;
    const { activation, header } = run.transaction;
    // Without a key, the only call with the run's origin is its own message, whose turn must end the run.
    if (keyOf(header) === undefined) return;
    const repeats = entriesOf(thread, activation.row)
      .slice(0, MAX_REPEATS)
      .flatMap((entry) => readCall(thread, entry) ?? [])
      .filter((call) => call.frameKind === FrameKind.TELL && this.#isRepeat(run, call));
    if (repeats.length === 0) return;
    // Until the run is stored, a crash may need the repeat.
    void run.storage.flush().then(
      async () => {
        await thawed(thread);
        if (openRunOf(activation) !== run) return;
        const dropped = repeats.filter((call) =>
          answerWaiting(thread, activation.row, call, undefined),
        );
        if (dropped.length > 0) this.watch(run);
        run.continueSoon();
      },
      // The repeats stay, and the run's own writes report the store's error.
      () => {},
    );
  }

  /** Other arguments are a mistake, which the call's own turn reports. */
  #isRepeat({ storage: { log } }: Run, { message, origin }: WaitingCall): boolean {
    if (origin !== log?.record.origin) return false;
    if (fieldsOf(headerOf(message)).storedArguments !== undefined) return false;
    const { request } = log.record;
    const args = argumentsOf(withoutHeader(message));
    return request === undefined || request === argumentsDigest(this.#parts.codec, args);
  }

  /** Whether the message is one-way and from a sector's coordinator, as a wake is. */
  #mayBeWake(slot: number): boolean {
    const { custody, topology } = this.#parts.thread.view;
    const source = Frame.source(custody.words, slot + SLOT_FRAME);
    return custody.kindOf(slot) === FrameKind.TELL && takesCalls(topology, source);
  }

  /** The reply for a call that cannot begin in time. Undefined for a call that is left to its caller's timer. */
  #timeoutOf(run: Run, slot: number, { message, origin }: WaitingCall): ErrorReply | undefined {
    const { view, ports, plan } = this.#parts.thread;
    const { transaction } = run;
    const idleUntilMs = idleUntilMsOf(run) ?? 0;
    const { activation, kind } = transaction;
    const call = withoutHeader(message);
    const action = actionOf(call) as string;
    const leftMs = deadlineOf(view, slot) - ports.clock.nowMs();
    if (leftMs <= 0 || idleUntilMs - run.wallMs() <= leftMs) return undefined;
    // An interrupting call and a repeat of the run's own call wait for the run on purpose.
    if (!kind.actions.has(action) || kind.interrupts?.has(action)) return undefined;
    if (origin === originOfCall(transaction, transaction.action)) return undefined;
    // A user whom `allow` refuses must learn nothing about the run.
    if (!admits(this.#parts, activation, headerOf(message), call)) return undefined;
    const timeoutMs = Math.round(this.#timeoutMsOf(slot));
    const text = `${activation.name} did not begin ${action} within ${timeoutMs} ms (timeoutMs), because ${whyBlocked(run)}`;
    const reply = errorReply(new MeshError("MESH_TIMEOUT", text), plan.maxPayloadBytes);
    return { ...reply, timeoutMs };
  }

  /** Whether a caller waits for the message. A delegated task is left out, because its queue handles its timeout. */
  #isAsk(slot: number): boolean {
    const { custody } = this.#parts.thread.view;
    const isTask = (Frame.flags(custody.words, slot + SLOT_FRAME) & FrameFlag.TASK) !== 0;
    return custody.kindOf(slot) === FrameKind.ASK && !isTask;
  }

  #isProbe(slot: number): boolean {
    const { words, bytes } = this.#parts.thread.view.custody;
    return peekVerb(words, bytes, slot + SLOT_FRAME) === Verb.LOAD;
  }

  #timeoutMsOf(slot: number): number {
    const { view } = this.#parts.thread;
    return deadlineOf(view, slot) - Frame.createdMs(view.custody.doubles, slot + SLOT_FRAME);
  }

  /** When a call is answered if it still waits then, ms of the mesh clock. */
  #answerMsOf(slot: number): number {
    const earlyMs = Math.min(MAX_EARLY_MS, EARLY_SHARE * this.#timeoutMsOf(slot));
    return deadlineOf(this.#parts.thread.view, slot) - earlyMs;
  }
}
