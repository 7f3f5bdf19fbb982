import type { AttemptHooks, JournalHooks } from "../../actors/hooks.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { AttemptNote, AttemptPlan } from "../../actors/thread/journal-attempts.ts";
import { journalControl } from "../../actors/thread/journal-memory.ts";
import type { JournalPlan } from "../../actors/thread/memory.ts";
import type { TimerTarget } from "../../actors/thread/timer-wheel.ts";
import { FrameFlag } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { runOf } from "../../mailbox/journal-entry.ts";
import { SLOT_DEATHS, SLOT_FRAME } from "../../mailbox/layout.ts";
import { keyOfAttempt, NO_NOTE, writeNotes } from "./attempt-notes.ts";
import { TrialLock } from "./trial-lock.ts";

/** By a message's late deaths: it waits while this many noted turns of its worker have ended and are not on disk. */
const MAX_UNWRITTEN = [1024, 32, 1] as const;
/** From this many late deaths on, a message's turn is a trial. */
const TRIAL_DEATHS = MAX_UNWRITTEN.length - 1;
/** Failed trials that make a message poison, at least. One may be due to an earlier turn, whose tell was handled late. */
const MIN_TRIALS = 2;
/** Other recovered messages wait at most this long for a trial's turn, and then for its write, ms. */
const MAX_TRIAL_TURN_MS = 1_000;
const MAX_TRIAL_WRITE_MS = 10_000;
/** Between two checks whether delayed agents may continue, ms. */
const CHECK_MS = 1;
const NO_AGENT = -1;

/** The note of an open turn, and its place in the file. */
interface OpenAttempt {
  readonly place: number;
  /** Without this attempt. */
  readonly note: AttemptNote;
}

/**
 * A worker's side of the file in `attempt-notes.ts`.
 *
 * A death undoes all turns that are not on disk, and any of them may have sent the tell that caused it. So each such *late*
 * death narrows the search: fewer of those turns share a write, and in the end each is a *trial*, during which no other recovered
 * message begins a turn on any worker. Only trials make a message poison that way.
 */
export class AttemptFile implements AttemptHooks {
  readonly #thread: ThreadContext;
  readonly #journal: Pick<JournalHooks, "onDisk">;
  readonly #descriptor: number;
  readonly #run: number;
  readonly #lock: TrialLock;
  /** By message: its note from earlier runs, until its turn begins. */
  readonly #earlier = new Map<string, OpenAttempt>();
  /** By row. */
  readonly #open = new Map<number, OpenAttempt>();
  /** The workers take the places after the earlier notes in turn. */
  readonly #firstPlace: number;
  #nextPlace: number;
  readonly #freePlaces: number[] = [];
  /** Noted turns that have ended and are not on disk. */
  #unwritten = 0;
  /** The agent that has the lock, and whose trial has yet to begin. */
  #claimant = NO_AGENT;
  readonly #delayed = new Set<number>();
  readonly #onCheck: TimerTarget = { onTimer: () => this.#resume() };

  /** `plan` must have an attempt file. */
  constructor(thread: ThreadContext, journal: Pick<JournalHooks, "onDisk">, plan: JournalPlan) {
    const { descriptor, notes } = plan.attemptFile as AttemptPlan;
    this.#thread = thread;
    this.#journal = journal;
    this.#descriptor = descriptor;
    this.#run = plan.run;
    this.#lock = new TrialLock(journalControl(plan));
    for (const [place, note] of notes.entries())
      this.#earlier.set(keyOfAttempt(note.origin, note.sequence), { place, note });
    this.#firstPlace = notes.length;
    this.#nextPlace = notes.length + thread.view.thread;
  }

  delays(agent: number, slot: number): boolean {
    if (!this.#isRecovered(slot) || this.#mayBegin(agent, slot)) return false;
    if (this.#delayed.size === 0) this.#checkLater();
    this.#delayed.add(agent);
    return true;
  }

  begin(agent: number, slot: number): void {
    if (!this.#isRecovered(slot)) return;
    // A restart of the agent may have cut off its last turn.
    this.end(agent);
    const { words, doubles } = this.#thread.view.custody;
    const origin = Frame.operation(doubles, slot + SLOT_FRAME);
    const sequence = Frame.sequence(doubles, slot + SLOT_FRAME);
    const earlier = this.#earlierOf(slot);
    if (earlier !== undefined) this.#earlier.delete(keyOfAttempt(origin, sequence));
    if (agent === this.#claimant) this.#claimant = NO_AGENT;
    const lateDeaths = earlier?.note.lateDeaths ?? 0;
    if (lateDeaths >= TRIAL_DEATHS) this.#lock.hold(this.#thread.nowMs + MAX_TRIAL_TURN_MS);
    const note = { origin, sequence, deaths: words[slot + SLOT_DEATHS], lateDeaths };
    const place = earlier?.place ?? this.#takePlace();
    this.#open.set(agent, { place, note });
    writeNotes(this.#descriptor, place, [{ ...note, deaths: note.deaths + 1 }]);
  }

  end(agent: number): void {
    if (this.#open.size > 0) this.outlastTurn(agent)();
  }

  outlastTurn(agent: number): () => void {
    const open = this.#open.get(agent);
    this.#open.delete(agent);
    return () => open && this.#end(open);
  }

  #end({ place, note }: OpenAttempt): void {
    const { plan, nowMs } = this.#thread;
    const isTrial = note.lateDeaths >= TRIAL_DEATHS;
    if (isTrial) this.#lock.hold(nowMs + MAX_TRIAL_WRITE_MS);
    const lateDeaths = note.lateDeaths + 1;
    const isPoison = lateDeaths >= Math.max(plan.maxDeliveries, TRIAL_DEATHS + MIN_TRIALS);
    const deaths = isPoison ? Math.max(plan.maxDeliveries, note.deaths + 1) : note.deaths;
    writeNotes(this.#descriptor, place, [{ ...note, deaths, lateDeaths }]);
    this.#unwritten++;
    this.#journal.onDisk(() => {
      writeNotes(this.#descriptor, place, [NO_NOTE]);
      if (place >= this.#firstPlace) this.#freePlaces.push(place);
      this.#unwritten--;
      if (isTrial) this.#lock.release();
    });
  }

  #isRecovered(slot: number): boolean {
    const { words, doubles } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    return (
      Frame.has(words, at, FrameFlag.DURABLE) && runOf(Frame.operation(doubles, at)) !== this.#run
    );
  }

  #earlierOf(slot: number): OpenAttempt | undefined {
    if (this.#earlier.size === 0) return undefined;
    const { doubles } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    return this.#earlier.get(
      keyOfAttempt(Frame.operation(doubles, at), Frame.sequence(doubles, at)),
    );
  }

  #mayBegin(agent: number, slot: number): boolean {
    const { nowMs } = this.#thread;
    const stage = Math.min(this.#earlierOf(slot)?.note.lateDeaths ?? 0, TRIAL_DEATHS);
    if (agent !== this.#claimant) {
      if (this.#lock.isTaken(nowMs)) return false;
      if (stage === TRIAL_DEATHS) {
        // Before the wait for the disk, which other messages would otherwise prolong.
        if (!this.#lock.hold(nowMs + MAX_TRIAL_TURN_MS)) return false;
        this.#claimant = agent;
      }
    }
    return this.#unwritten < MAX_UNWRITTEN[stage];
  }

  #takePlace(): number {
    const free = this.#freePlaces.pop();
    if (free !== undefined) return free;
    const place = this.#nextPlace;
    this.#nextPlace += this.#thread.plan.threads;
    return place;
  }

  /** Requeues the agents that have waited longest, and no more than can begin a turn. */
  #resume(): void {
    const { runQueue, nowMs } = this.#thread;
    if (this.#delayed.delete(this.#claimant)) runQueue.push(this.#claimant);
    let left = this.#lock.isTaken(nowMs) ? 0 : MAX_UNWRITTEN[0] - this.#unwritten;
    for (const agent of this.#delayed) {
      if (left-- <= 0) break;
      this.#delayed.delete(agent);
      runQueue.push(agent);
    }
    if (this.#delayed.size > 0) this.#checkLater();
  }

  #checkLater(): void {
    const { wheel, nowMs } = this.#thread;
    wheel.schedule(nowMs + CHECK_MS, this.#onCheck, 0);
  }
}
