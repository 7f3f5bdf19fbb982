/** The order in which an action gets what it awaits. It is recorded in the first attempt, and replayed in later ones. */
import type { RunEntryType } from "../../api/named/runs.ts";
import { Deferred } from "../../platform/promises.ts";
import { afterMicrotasks } from "../../platform/scheduler.ts";
import type { Departures } from "./departures.ts";
import { type Entry, isEffect } from "./records.ts";
import type { Run } from "./run.ts";

/**
 * A replay waits for the action to ask for the next entry. It may be awaiting something outside `ctx`, so it gets this
 * long, and twice as long as it took the first time up to the second limit, ms.
 */
const GRACE_MS = 2000;
const MAX_EXTRA_GRACE_MS = 60_000;
/** Outcomes that are handed over before the thread's other work gets its turn. */
const BURST = 256;

/** Something that an action awaits through `ctx`. */
export interface Operation {
  readonly type: RunEntryType;
  readonly name: string;
  /** A digest of what is asked, if operations of this name differ in that. */
  request?(): string;
  /** An interruption waits until it has ended. */
  readonly isUncancellable?: boolean;
  /** In a run: adds to its entry what has to be on disk before it starts. */
  prepare?(entry: Entry): void;
  /** Called if an earlier attempt has an entry for it. */
  onPaired?(entry: Entry): void;
  /** Called instead of `start` if an earlier attempt has sent its call, and the run is being interrupted. */
  adopt?(wait: Wait): void;
  /** Its outcome for a child's reply. Default: the reply. */
  fromReply?(reply: unknown): unknown;
  /** Carries it out. It is not called if the history has the outcome. */
  start(wait: Wait): unknown;
  /** Called instead of `start` if the action ends first. */
  startLate?(wait: Wait): unknown;
}

/** One operation of one attempt, until the action has its outcome. */
export class Wait extends Deferred<unknown> {
  readonly operation: Operation;
  readonly history: RunHistory;
  /** Undefined until it is matched or begins, and for a read that new code makes in the middle of a replay. */
  entry: Entry | undefined = undefined;
  /** Hands over its outcome; undefined until it has one. */
  deliver: (() => void) | undefined = undefined;
  /** Its outcome is on its way to the disk. */
  isWriting = false;
  /** Set while it only waits for this time, which a replay would wait for too, ms since the epoch. */
  idleUntilMs: number | undefined = undefined;
  #onAbort: ((error: unknown) => void) | undefined = undefined;

  constructor(operation: Operation, history: RunHistory) {
    super();
    this.operation = operation;
    this.history = history;
  }

  /** Sets the one function that is called if it is interrupted. */
  onAbort(listener: (error: unknown) => void): void {
    this.#onAbort = listener;
  }

  /** What the action gets for a child's reply. */
  outcomeFor(reply: unknown): unknown {
    return this.operation.fromReply ? this.operation.fromReply(reply) : reply;
  }

  abort(error: unknown): void {
    this.#onAbort?.(error);
  }
}

/** What the outermost history of a run does besides replaying. */
export interface Supervision {
  /** The code has not asked for `missing`, which it has acted on before. `instead` is what it asks for. */
  depart(missing: Entry, instead: Operation | undefined): void;
  /** The code asks for a step that it may not reuse: see {@link Departures.isAmbiguous}. */
  departAmbiguous(step: Operation): void;
  readonly departures: Departures;
  /** Called when an interruption has been entered. Returns the name of its entry. */
  onInterrupted(isFinal: boolean): string;
  /** Begins to end what must end before an interruption, and returns whether it has. Calls `continue` when it has. */
  mayInterrupt(): boolean;
  /** Called before the action gets an outcome, and when it has done all that it can and waits. */
  onOutcome(): void;
  onWaiting(): void;
  /** Whether the action waits for its signal, and so learns of an interruption without an operation. */
  isListening(): boolean;
  abortSignal(error: unknown): void;
}

/** Drops the outcomes of one history that are not final, so that the next attempt runs those operations again. */
export function rollBack(entries: readonly Entry[]): void {
  const actedOn = entries.reduce((most, { seen = 0 }) => Math.max(most, seen), 0);
  for (const entry of entries)
    if ((entry.order ?? 0) > actedOn && !entry.isFinal) entry.order = undefined;
}

/**
 * The operations of one attempt of an action, or of a step. Outcomes are handed over one at a time, each when the code
 * has done all that it can with the one before, so the same order leads to the same path. While recorded outcomes
 * remain, no effect starts.
 */
export class RunHistory {
  /** The entries of all attempts so far. */
  readonly entries: Entry[];
  /** The id that those of its operations derive from, and the position of its step; −1 for the action. */
  readonly id: () => string;
  readonly parent: number;
  readonly depth: number;
  readonly #run: Run;
  readonly #supervision: Supervision | undefined;
  /** The outcomes to replay, last first. */
  readonly #recorded: Entry[];
  /** By {@link keyOf}: the entries of earlier attempts that the code has not asked for yet. */
  readonly #unasked = new Map<string, Entry[]>();
  readonly #asked = new Map<Entry, Wait>();
  /** Operations that wait for the end of the replay, or for their entry. */
  #held: Wait[] = [];
  readonly #open = new Set<Wait>();
  readonly #settled: Wait[] = [];
  #lastOrder = 0;
  #delivered = 0;
  #interruption: { readonly error: unknown; readonly isFinal: boolean } | undefined;
  #onReplayed: (() => void) | undefined;
  /** While there is one, no operation starts. */
  readonly #pauses = new Set<Deferred<void>>();
  #cancelGrace: (() => void) | undefined;
  #isDraining = false;
  #isClosed = false;
  #isSuspended = false;
  #burst = 0;

  constructor(
    run: Run,
    scope: Pick<RunHistory, "entries" | "id" | "parent" | "depth">,
    supervision?: Supervision,
  ) {
    this.#run = run;
    this.#supervision = supervision;
    ({ entries: this.entries, id: this.id, parent: this.parent, depth: this.depth } = scope);
    for (const entry of this.entries) {
      const key = keyOf(entry);
      if (this.#unasked.get(key)?.push(entry) === undefined) this.#unasked.set(key, [entry]);
      this.#lastOrder = Math.max(this.#lastOrder, entry.order ?? 0, entry.seen ?? 0);
    }
    this.#recorded = this.entries
      .filter(({ order }) => order !== undefined)
      .sort((a, b) => (b.order as number) - (a.order as number));
    if (this.isReplaying) this.#drain();
  }

  get isReplaying(): boolean {
    return this.#recorded.length > 0;
  }

  /** Whether an operation is in progress. */
  get isWaiting(): boolean {
    return this.#open.size + this.#settled.length + this.#held.length > 0;
  }

  /** If all that it waits for is idle: the earliest of their times, ms since the epoch. */
  get idleUntilMs(): number | undefined {
    const isBusy = this.isReplaying || this.#isDraining || this.#pauses.size > 0;
    if (isBusy || this.#settled.length + this.#held.length > 0) return undefined;
    let earliestMs: number | undefined;
    for (const { idleUntilMs } of this.#open) {
      if (idleUntilMs === undefined) return undefined;
      earliestMs = Math.min(idleUntilMs, earliestMs ?? idleUntilMs);
    }
    return earliestMs;
  }

  /**
   * Whether a stop or a restart has ended the agent, with errors that are not meant for the action. A run continues in
   * a later attempt, and an action that has returned no longer waits for anything.
   */
  get #isCutOff(): boolean {
    const { transaction, isRun } = this.#run;
    return !transaction.cell.alive && this.depth === 0 && (isRun || this.#isClosed);
  }

  /** Resolves or rejects with the operation's outcome. */
  perform(operation: Operation): Promise<unknown> {
    const wait = new Wait(operation, this);
    if (this.#supervision?.departures.isAmbiguous(operation)) {
      this.#depart().departAmbiguous(operation);
      return wait.promise;
    }
    if (this.#held.length === 0 || this.isReplaying) this.#place(wait);
    else this.#held.push(wait);
    if (this.#held.length + this.#asked.size > 0) this.#drain();
    return wait.promise;
  }

  #place(wait: Wait): void {
    const isPaired = wait.entry !== undefined || this.#pair(wait);
    const { entry } = wait;
    if (entry?.order !== undefined) {
      this.#asked.set(entry, wait);
      if (entry.isRepeated) this.#run.start(wait);
    } else if (!isPaired || this.#mustHold(wait)) this.#held.push(wait);
    else this.#start(wait);
  }

  #mustHold({ entry, operation }: Wait): boolean {
    if (this.isReplaying || this.#interruption !== undefined || this.#pauses.size > 0) return true;
    return entry === undefined && this.#supervision?.departures.replaces(operation) === true;
  }

  /** Gives a wait the entry of its earlier attempt, if any. False if there is one with another request. */
  #pair(wait: Wait): boolean {
    const key = keyOf(wait.operation);
    const entries = this.#unasked.get(key);
    if (entries === undefined || entries.length === 0) return true;
    const request = wait.operation.request?.();
    const same = entries.findIndex((entry) => (entry.request ?? request) === request);
    const isLoose = entries[0].order === undefined && !isEffect(entries[0].type);
    if (same < 0 && !isLoose && !this.#run.varying.has(key)) return false;
    const [entry] = entries.splice(Math.max(0, same), 1);
    wait.entry = entry;
    this.#supervision?.departures.begun.delete(entry);
    wait.operation.onPaired?.(entry);
    return true;
  }

  #entryOf(wait: Wait): Entry {
    if (wait.entry === undefined) {
      wait.entry = this.#run.add(this.parent, wait.operation.type, wait.operation.name);
      this.entries.push(wait.entry);
    }
    return wait.entry;
  }

  #start(wait: Wait): void {
    this.#entryOf(wait);
    this.#open.add(wait);
    this.#run.start(wait);
  }

  /** Makes all that the action has seen final. */
  actOn(entry: Entry): void {
    entry.seen = this.#delivered;
  }

  /** Takes the outcome of an operation that was started. Unless `record` has set `isWriting`, its turn may come at once. */
  settle(wait: Wait, isError: boolean, value: unknown): void {
    if (wait.deliver !== undefined || this.#isSuspended || this.#isCutOff) return;
    const { entry } = wait;
    wait.deliver = () => (isError ? wait.reject(value) : wait.resolve(value));
    if (entry === undefined || this.#isClosed) wait.deliver();
    else if (this.#open.delete(wait)) {
      entry.order = ++this.#lastOrder;
      this.#settled.push(wait);
      this.#run.record(wait, isError, value);
    }
    this.continue();
  }

  /** Rejects what the action waits for, or else the next operation. With `isFinal` no retry undoes that. */
  interrupt(error: unknown, isFinal: boolean): void {
    this.#interruption ??= { error, isFinal };
    this.continue();
  }

  /**
   * Starts no operation until `resume` is called. `caughtUp` resolves when the action has had all outcomes so far, so
   * that its state is the latest, or when the attempt has ended.
   */
  pause(): { readonly caughtUp: Promise<void>; resume(): void } {
    const pause = new Deferred<void>();
    this.#pauses.add(pause);
    if (this.#isClosed) pause.resolve();
    this.#drain();
    const resume = (): void => void (this.#pauses.delete(pause) && this.continue());
    return { caughtUp: pause.promise, resume };
  }

  /** Resolves when the action, which has returned, has had every effect of its history. Otherwise it departs. */
  replayed(): Promise<void> | undefined {
    const hasEffects = this.#recorded.some(({ type }) => isEffect(type));
    if (!hasEffects && !this.#supervision?.departures.isStepMissing) return undefined;
    return new Promise((resolve) => {
      this.#onReplayed = resolve;
      this.continue();
    });
  }

  /** Ends the attempt. With `error`, its operations are aborted; otherwise their outcomes pass unrecorded. */
  close(error?: unknown): void {
    // Calls that the action has not awaited still leave.
    if (this.#pauses.size > 0 && !this.#isClosed) {
      for (const pause of this.#pauses) pause.resolve();
      this.#pauses.clear();
      this.#placeHeld();
    }
    this.#isClosed = true;
    this.#cancelGrace?.();
    for (const wait of this.#settled.splice(0)) wait.deliver?.();
    if (error === undefined) return;
    for (const wait of [...this.#open, ...this.#held, ...this.#asked.values()]) {
      wait.promise.catch(() => {});
      this.settle(wait, true, error);
      wait.abort(error);
    }
  }

  /** Ends an idle attempt as a crash would: the action gets no further outcome. */
  suspend(): void {
    this.#isSuspended = true;
    this.close();
  }

  /** Does the next thing, unless the code may still be working on the last outcome. */
  continue(): void {
    if (this.#isDraining || this.#isClosed) return;
    if (this.isReplaying) this.#replay();
    else if (this.#settled.length === 0) this.#release();
    else if (!this.#settled[0].isWriting) {
      const wait = this.#settled.shift() as Wait;
      this.#handOver(wait.entry as Entry, wait.deliver as () => void);
    }
  }

  #handOver(entry: Entry, deliver: () => void): void {
    this.#delivered = entry.order as number;
    this.#cancelGrace?.();
    this.#cancelGrace = undefined;
    this.#drain();
    this.#supervision?.onOutcome();
    this.#run.noteResumed();
    deliver();
    if (entry.type === "cancel") this.#abortSignal(entry);
  }

  #abortSignal(entry: Entry): void {
    try {
      this.#run.outcomeOf(entry);
    } catch (error) {
      this.#supervision?.abortSignal(error);
    }
  }

  #drain(): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    const next = (): void => {
      this.#isDraining = false;
      this.continue();
      if (this.#isDraining) this.#run.nudge();
    };
    const hasBacklog = this.isReplaying || this.#settled.length > 0;
    if (hasBacklog && ++this.#burst % BURST === 0) this.#run.later(0, () => afterMicrotasks(next));
    else afterMicrotasks(next);
  }

  #replay(): void {
    const entry = this.#recorded.at(-1) as Entry;
    this.#placeHeld();
    const wait = this.#asked.get(entry);
    if (wait === undefined && entry.type !== "cancel") {
      if (this.#held.length + this.#asked.size > 0 || this.#onReplayed) this.#awaitGrace(entry);
      return;
    }
    if (entry.isRepeated && wait?.deliver === undefined) return;
    this.#recorded.pop();
    this.#asked.delete(entry);
    const replay = (): void => {
      try {
        wait?.resolve(this.#run.outcomeOf(entry));
      } catch (error) {
        wait?.reject(error);
      }
    };
    this.#handOver(entry, wait?.deliver ?? replay);
  }

  #placeHeld(): void {
    const held = this.#held;
    this.#held = [];
    for (const wait of held) this.#place(wait);
  }

  #release(): void {
    for (const pause of this.#pauses) pause.resolve();
    if (this.#pauses.size > 0) return;
    const departures = this.#supervision?.departures;
    if (this.#onReplayed !== undefined && departures?.isStepMissing) {
      this.#awaitGrace(departures.firstBegun);
      return;
    }
    this.#onReplayed?.();
    if (this.#interruption !== undefined)
      this.#applyInterruption(this.#interruption.error, this.#interruption.isFinal);
    else if (this.#held.length > 0) this.#startHeld();
    this.#supervision?.onWaiting();
  }

  #startHeld(): void {
    this.#placeHeld();
    const [unpaired] = this.#held;
    if (unpaired === undefined) return;
    const similar = this.#unasked.get(keyOf(unpaired.operation))?.[0];
    this.#awaitGrace(similar ?? (this.#supervision?.departures.firstBegun as Entry));
  }

  /** Starts the held steps that cannot be cancelled, and takes charge of the children of earlier attempts. */
  #startProtected(): void {
    this.#held = this.#held.filter((wait) => {
      const { isUncancellable, adopt } = wait.operation;
      if (!isUncancellable && adopt === undefined) return true;
      if (wait.entry === undefined) this.#pair(wait);
      if (isUncancellable) this.#start(wait);
      else if (wait.entry?.attempts) {
        this.#open.add(wait);
        adopt?.(wait);
      }
      return !this.#open.has(wait);
    });
  }

  #applyInterruption(error: unknown, isFinal: boolean): void {
    const supervision = this.#supervision as Supervision;
    if (!this.isWaiting && !supervision.isListening()) {
      // Code that polls its signal has to see a deadline. A cancellation waits, or it would hit the compensation.
      if (!isFinal) supervision.abortSignal(error);
      return;
    }
    this.#startProtected();
    if ([...this.#open].some(({ operation }) => operation.isUncancellable)) return;
    if (!supervision.mayInterrupt()) return;
    const waits = [...this.#open, ...this.#held.splice(0)];
    const name = supervision.onInterrupted(isFinal);
    this.#interruption = undefined;
    const mark = new Wait({ type: "cancel", name, start() {} }, this);
    // No outcome is handed over until all are recorded.
    this.#drain();
    for (const wait of [mark, ...waits]) {
      if (wait.entry === undefined && wait !== mark) this.#pair(wait);
      const entry = this.#entryOf(wait);
      wait.promise.catch(() => {});
      this.#open.add(wait);
      this.settle(wait, true, error);
      if (isFinal) entry.seen = entry.order;
    }
    for (const wait of waits) wait.abort(error);
  }

  #awaitGrace(missing: Entry): void {
    const delayMs = GRACE_MS + Math.min(MAX_EXTRA_GRACE_MS, 2 * missing.elapsedMs);
    this.#cancelGrace ??= this.#run.later(delayMs, () => {
      this.#cancelGrace = undefined;
      this.#doWithout(missing);
      this.#drain();
    });
  }

  /** The code has not asked for an entry in time. */
  #doWithout(missing: Entry): void {
    const key = keyOf(missing);
    const unasked = this.#unasked.get(key) as Entry[];
    if (!unasked.includes(missing)) return;
    const isUnpaired = (wait: Wait): boolean => !wait.entry && keyOf(wait.operation) === key;
    const isNewRead = (wait: Wait): boolean => !wait.entry && !isEffect(wait.operation.type);
    // Its request has something like the time in it.
    if (this.#held.some(isUnpaired)) this.#run.varying.add(key);
    else if (missing.order === undefined && !this.#supervision?.departures.begun.has(missing))
      return;
    else if (this.#held.some(isNewRead)) {
      // New code may read more. An entry for that would be out of order.
      for (const wait of this.#held.filter(isNewRead)) this.#run.start(wait);
      this.#held = this.#held.filter((wait) => !isNewRead(wait));
    } else if (isEffect(missing.type) && this.#supervision !== undefined) {
      const [instead] = [...this.#held, ...this.#asked.values()];
      this.#depart().depart(missing, instead?.operation);
    } else {
      unasked.splice(unasked.indexOf(missing), 1);
      this.#recorded.pop();
    }
  }

  #depart(): Supervision {
    this.#held = [];
    this.close();
    return this.#supervision as Supervision;
  }
}

function keyOf({ type, name }: Pick<Entry, "type" | "name">): string {
  return `${type} ${name}`;
}
