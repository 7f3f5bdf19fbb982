/**
 * The signals of one run, and `ctx.receive`. Each signal is an entry of the run's history. The outcome of a `receive` is
 * the position of that entry, so a signal counts as received exactly when that outcome is stored.
 *
 * - A signal that has reached its agent when a `receive` times out wins against the timeout.
 * - A received signal is final: a retry of the run or of its step gets it again, in the same place. A timeout starts
 *   again in a retry, unless a step or call has followed it. Changed code that skips a received signal fails with
 *   `MESH_STEP_ORDER`.
 * - A `receive` that has only lost races hands its signal on to the next `receive`, unless the action uses it again first.
 * - The replay of a signal's dead letter reaches only its own run, and only while that is open or waits for a retry. `runs
 *   replay` the run first. The dead letter of a signal that found no run is bound to none, so its replay can reach a
 *   later run.
 * - A signal's key is kept for at least 24 hours after its run has ended. Destroying or resetting the agent deletes the
 *   key. An operator's `restart` or `destroy` also deletes a run's waiting signals.
 */

import type { CellTimers } from "../../../actors/cell/cell-timers.ts";
import { MAX_DELAY_MS } from "../../../actors/cell/cell-timers.ts";
import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import { knownOptions } from "../../../base/api/actor/known-options.ts";
import type { ReceiveOptions } from "../../../base/api/named/signals.ts";
import type { PromiseUsers } from "../../../base/platform/promise-use.ts";
import { Deferred } from "../../../base/platform/promises.ts";
import { afterMicrotasks } from "../../../base/platform/scheduler.ts";
import type { KindEntry } from "../catalog.ts";
import type { Operation, Wait } from "./operation.ts";
import type { Run } from "./run.ts";
import { type Entry, isReceipt } from "./stored/records.ts";
import { signalsText } from "./wait-labels.ts";

/** A run that waits longer for a signal is replayed after this time, ms, so that no stored due time is infinite. */
const MAX_IDLE_MS = 30 * 86_400_000;

/** The signals among a run's entries that the run has not received, and that are no dead letters, oldest first. */
export function unreceivedIn(entries: readonly Entry[]): Entry[] {
  const received = new Set(entries.filter(isReceipt).map(({ value }) => value));
  return entries.filter(
    ({ type, position, payload }) => type === "signal" && payload && !received.has(position),
  );
}

/** The signals of one attempt of a run. */
export class RunSignals {
  /** The signals that have not been received, oldest first. */
  readonly waiting: Entry[];
  /** Set while signals in the agent's mailbox are being delivered. Resolves when those have been. */
  arriving: Promise<void> | undefined = undefined;
  readonly #run: Run;
  readonly #byPosition = new Map<number, Entry>();
  /** By the signal's name and its key. */
  readonly #byKey = new Map<string, Entry>();
  /** The open `receive`s in the order of their start, each with its names and a function that ends its timer. */
  readonly #receivers = new Map<Wait, { names: readonly string[]; cancelTimer?: () => void }>();
  /** The waiting signals that a `receive` has handed on. A retry replays that `receive`, which needs their values. */
  readonly #handedOn = new Set<Entry>();
  /** A signal that is committed, but that a takeover by another node could still lose. */
  #unconfirmed: Entry | undefined;

  constructor(run: Run) {
    const entries = run.stored?.entries ?? [];
    this.#run = run;
    this.waiting = unreceivedIn(entries);
    for (const entry of entries) if (entry.type === "signal") this.#index(entry);
    run.onEnd(() => {
      for (const wait of this.#receivers.keys()) this.#forget(wait);
    });
  }

  /** Every signal of the run, received or not. */
  get all(): Entry[] {
    return [...this.#byPosition.values()];
  }

  /** The names of the signals that the run waits for now. */
  get awaited(): string[] {
    return [...new Set([...this.#receivers.values()].flatMap(({ names }) => names))];
  }

  /** The waiting signals that no `receive` has ever got. */
  get untouched(): Entry[] {
    return this.waiting.filter((signal) => !this.#handedOn.has(signal));
  }

  /** Lists the `result` of `ctx.receive` in the run's `unawaited` until the action uses it. */
  expectAwait(result: Promise<unknown>, names: unknown, users: PromiseUsers): void {
    this.#run.unawaited ??= new Map();
    const { unawaited } = this.#run;
    unawaited.set(result, () => droppedReceive(names));
    users.onUse = () => unawaited.delete(result);
    users.follow(result);
  }

  find(name: string, key: string): Entry | undefined {
    return this.#byKey.get(JSON.stringify([name, key]));
  }

  /** Adds a signal that has been committed. The run can receive it after {@link confirm}. */
  add(entry: Entry): void {
    this.#index(entry);
    this.waiting.push(entry);
    this.#unconfirmed = entry;
  }

  confirm(): void {
    this.#unconfirmed = undefined;
    this.#match();
  }

  #index(entry: Entry): void {
    this.#byPosition.set(entry.position, entry);
    this.#byKey.set(JSON.stringify([entry.name, entry.id]), entry);
  }

  /** The name and value of the signal that a `receive` with these `users` has got as its outcome. */
  take(position: number, users: PromiseUsers): { name: string; value: unknown } {
    const signal = this.#byPosition.get(position) as Entry;
    const { name, payload } = signal;
    this.#claim(signal);
    afterMicrotasks(() => users.haveAllLost && this.#handOn(signal, users));
    const value = this.#run.codec.decode(new Uint8Array(payload as Uint8Array));
    // Undefined would look like a timeout.
    return { name, value: value === undefined ? true : value };
  }

  #claim(signal: Entry): void {
    const index = this.#handedOn.delete(signal) ? this.waiting.indexOf(signal) : -1;
    if (index >= 0) this.waiting.splice(index, 1);
  }

  #handOn(signal: Entry, users: PromiseUsers): void {
    if (this.#run.transaction.isOver) return;
    const before = this.waiting.findLastIndex(({ position }) => position < signal.position);
    this.waiting.splice(before + 1, 0, signal);
    this.#handedOn.add(signal);
    users.onUse = () => this.#claim(signal);
    this.#match();
    this.#run.nudge();
  }

  /** The operation of `ctx.receive`. Its outcome is a signal's position, or undefined at the timeout. */
  receiving(names: readonly string[], timeoutMs: number): Operation {
    const start = (wait: Wait): Promise<unknown> => {
      const run = this.#run;
      const entry = wait.entry as Entry;
      const wasCutOff = entry.attempts > 0 && entry.endedMs === undefined;
      if (!wasCutOff) {
        entry.startedMs = run.wallMs();
        entry.dueMs = Number.isFinite(timeoutMs) ? entry.startedMs + timeoutMs : undefined;
      }
      entry.awaits = names;
      run.transaction.cell.waitsFor(signalsText(names));
      this.#receivers.set(wait, { names });
      wait.onAbort(() => this.#forget(wait));
      const timeout = new Deferred<undefined>();
      // Wait until the action's code has run, because an outcome must not reach it in the middle of that.
      queueMicrotask(() => {
        this.#match();
        if (this.#receivers.has(wait)) this.#waitUntilDue(wait, timeout);
      });
      return timeout.promise;
    };
    return { type: "receive", name: names.toSorted().join(", "), start };
  }

  #waitUntilDue(wait: Wait, timeout: Deferred<undefined>): void {
    const run = this.#run;
    const { dueMs = Number.POSITIVE_INFINITY } = wait.entry as Entry;
    const leftMs = Math.max(0, dueMs - run.wallMs());
    const delayMs = Math.min(leftMs, MAX_IDLE_MS);
    const receiver = this.#receivers.get(wait);
    if (receiver === undefined || !run.transaction.cell.alive) return;
    // A sleep, unlike another timer, shows a test mesh that virtual time can end this wait.
    const timers = run.transaction.cell.timers as CellTimers;
    receiver.cancelTimer = timers.cancellableSleep(delayMs, () =>
      delayMs < leftMs ? this.#waitUntilDue(wait, timeout) : void this.#timeOut(wait, timeout),
    );
    wait.idleUntilMs = run.wallMs() + delayMs;
    run.onIdle(wait, delayMs);
  }

  /** A signal that has reached the agent wins against the timeout, even if it is not in the history yet. */
  async #timeOut(wait: Wait, timeout: Deferred<undefined>): Promise<void> {
    wait.idleUntilMs = undefined;
    // The second delivery has the signals that arrived during the first.
    await this.arriving;
    await this.arriving;
    if (!this.#receivers.has(wait)) return;
    this.#forget(wait);
    timeout.resolve(undefined);
  }

  /** Gives each open `receive` the oldest signal with one of its names. */
  #match(): void {
    for (const [wait, { names }] of this.#receivers) {
      if (!wait.history.isRecording(wait)) {
        this.#forget(wait);
        continue;
      }
      const index = this.waiting.findIndex(({ name }) => names.includes(name));
      if (index < 0 || this.waiting[index] === this.#unconfirmed) continue;
      const [{ position }] = this.waiting.splice(index, 1);
      this.#forget(wait);
      // A retry replays this outcome, so it must replay those that led to it too.
      wait.history.actOn(wait.entry as Entry);
      wait.history.settle(wait, false, position);
    }
  }

  #forget(wait: Wait): void {
    const { transaction } = this.#run;
    this.#receivers.get(wait)?.cancelTimer?.();
    this.#receivers.delete(wait);
    wait.idleUntilMs = undefined;
    // The default deadline counts from the end of the wait.
    transaction.waits.extendTo(transaction.cell.clock.nowMs());
  }
}

function droppedReceive(names: unknown): string {
  const signals = [names].flat().map((name) => JSON.stringify(String(name)));
  return `ended without awaiting its receive of the signal ${signals.join(" or ")}, so it has not waited; await it`;
}

/** Checks the arguments of `ctx.receive`, and returns its names and its timeout in ms. Throws InvalidOptionError. */
export function checkReceive(
  { name: kind, signals }: KindEntry,
  given: unknown,
  options: ReceiveOptions,
): { names: string[]; timeoutMs: number } {
  const names = Array.isArray(given) ? [...new Set(given)] : [given];
  const expected = `one or more of the \`signals\` of ${kind} (${[...(signals?.keys() ?? [])].join(", ")})`;
  if (names.length === 0) throw new InvalidOptionError("receive: name", given, expected);
  for (const name of names)
    if (!signals?.has(name)) throw new InvalidOptionError("receive: name", name, expected);
  knownOptions("receive: options", options, ["timeoutMs"]);
  const { timeoutMs = Number.POSITIVE_INFINITY } = options;
  if (typeof timeoutMs !== "number" || Number.isNaN(timeoutMs))
    throw new InvalidOptionError("receive: timeoutMs", timeoutMs, "a number of ms");
  if (Number.isFinite(timeoutMs) && timeoutMs > MAX_DELAY_MS)
    throw new InvalidOptionError(
      "receive: timeoutMs",
      timeoutMs,
      "a delay in ms; for a date, subtract ctx.now()",
    );
  return { names, timeoutMs: Math.max(0, timeoutMs) };
}

/** The error for a `receive` in code that has no history. */
export function cannotReceive({ transaction: { action, activation } }: Run): MeshError {
  const text = `${action} of ${activation.name} cannot receive a signal, because a generator or a prepare is never a run; use a plain action`;
  return new MeshError("MESH_UNSUPPORTED", text);
}
