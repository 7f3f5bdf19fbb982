// A ledger outside the mesh for the whole life of operations. A driver tells it the calls, acts, effects, faults and results,
// and it checks what the manual promises. It knows nothing of the mesh, so it serves one node or several.
// All times are dates, in ms.

/** Rounding of dates, ms. */
const TOLERANCE_MS = 1;
/** An act may begin this long after T, however short the window is, ms. */
const LEEWAY_MS = 100;
/** No agent of a driver gets its message earlier than this before T, ms. */
const LEAD_MS = 10_000;
/** The time that a call needs to reach the disk, an effect its receiver, and a mesh to recover from a fault, ms. */
const TRANSIT_MS = 2000;
/** The longest time from the end of a priority-first phase to the T of the next, ms. */
const PHASE_MS = 10_000;
/** An agent that is available for this long has caught up, ms. */
const CATCH_UP_MS = 10_000;

const ANY_FAULT = [
  "worker",
  "crash",
  "stop",
  "freeze",
  "quarantine",
  "breaker",
  "route",
  "mode",
  "clock",
] as const;

/** An operation as it was asked for. Its payload carries the `key`, which no other operation has. */
export interface Plan {
  readonly key: number;
  /** T. The driver fills it in once the mesh has chosen it. */
  arrivalMs: number | undefined;
  windowMs: number;
  readonly aheadMs: number;
  /** The number of classes of a priority-first cascade; otherwise 1. */
  readonly phases: number;
  /** The selected agents. The driver updates them if the tree changes while the operation waits. */
  agents: readonly string[];
  /** Those that answer CONFLICT. */
  readonly declining?: readonly string[];
  /** Whether T leaves every agent enough time, so that each must act unless a fault is near. */
  readonly isAmple: boolean;
  /** Whether a skipped agent acts later. */
  readonly catchesUp?: boolean;
  /** The schedule of which it is an occurrence. A restore does not end that. */
  readonly schedule?: string;
  /** Whether its acts await between their effects and their end. */
  readonly isAsync: boolean;
  /** What each act sends. */
  readonly effects: readonly Effect[];
}

export type Effect = "tell" | "durable tell" | "event";

/**
 * `worker`: workers die or stall. `crash`: a process is killed, and is down. `stop`: it stops gracefully, and is down.
 * `freeze`, `quarantine` and `breaker` make agents unavailable. `route`: agents are avoided. `mode`: no operation begins.
 * `clock`: the wall clock has skipped these dates, or the mesh has yet to notice that.
 */
export type Fault = (typeof ANY_FAULT)[number];

/** The counts of a `GatherResult`. */
export type Counts = Readonly<
  Record<
    "selected" | "addressed" | "ready" | "conflict" | "transit" | "skipped" | "coverage",
    number
  >
>;

/** The rule that was broken, and how. */
export interface Violation {
  readonly rule: string;
  readonly detail: string;
}

/** One call of an agent's `act`. Its index in the ledger is what the agent stores. */
interface Act {
  readonly entry: Entry;
  readonly agent: string;
  readonly atMs: number;
  /** The T of its phase. */
  readonly arrivalMs: number;
  /** The latest start of a process before it; 0 for the first. */
  readonly startMs: number;
}

interface Entry {
  readonly plan: Plan;
  calledMs: number;
  readonly acts: Act[];
  readonly results: Counts[];
  /** Whether a result says that another node may have finished the operation. */
  hasLostLease?: boolean;
  /** Something may have ended it early, such as a cancellation that was not confirmed. */
  mayBeEnded?: true;
  cancelled?: { readonly acted: number | undefined };
  /** A backup was restored after its call. */
  isDropped?: true;
}

interface Arrival {
  readonly entry: Entry;
  readonly agent: string;
  readonly effect: Effect;
  readonly redelivered: boolean;
}

interface Period {
  readonly fault: Fault;
  readonly agents: readonly string[] | undefined;
  readonly fromMs: number;
  toMs: number;
}

export class OperationLedger {
  readonly violations: Violation[] = [];
  readonly #nowMs: () => number;
  readonly #entries = new Map<number, Entry>();
  readonly #acts: Act[] = [];
  readonly #arrivals: Arrival[] = [];
  readonly #periods: Period[] = [];
  /** By agent: the acts in its state at the latest audit, in their order. */
  readonly #states = new Map<string, readonly Act[]>();
  #startMs = 0;
  /** The latest date from which the clock was set back. */
  #setBackFromMs = 0;
  /** The keys of the operations that the latest backup has, or may have, as ended. */
  #inBackup: Record<"cancelled" | "mayBeEnded", readonly number[]> = {
    cancelled: [],
    mayBeEnded: [],
  };

  readonly #leadMs: number;

  /** `leadMs`: a fault that has ended longer before the acts excuses nothing. */
  constructor(nowMs: () => number, leadMs = LEAD_MS) {
    this.#leadMs = leadMs;
    this.#nowMs = nowMs;
  }

  /** The first call of an operation. Calls that join it need no entry. */
  called(plan: Plan): void {
    const entry = { plan, calledMs: this.#nowMs(), acts: [], results: [] };
    this.#entries.set(plan.key, entry);
  }

  /** A crash had lost the first call, so this one takes its place. */
  calledAgain(key: number): void {
    this.#entries.get(key).calledMs = this.#nowMs();
  }

  /**
   * An `act` begins. `arrivalMs` is the T in its envelope. Returns the number that the act appends to its agent's state as
   * its last step.
   */
  act(key: number, agent: string, redelivered: boolean, arrivalMs: number | undefined): number {
    const entry = this.#entries.get(key);
    if (entry === undefined) {
      this.violations.push({ rule: "unknown", detail: `operation ${key} is in no plan` });
      return -1;
    }
    const { plan, acts } = entry;
    const atMs = this.#nowMs();
    // The T of a later phase, or one that the driver has not heard of yet, is known only from the envelope.
    const ownMs = plan.phases > 1 || plan.arrivalMs === undefined ? arrivalMs : plan.arrivalMs;
    const firstMs = Math.max(plan.arrivalMs ?? 0, ownMs ?? 0);
    const accuse = (rule: string, text: string) => this.#accuse(rule, entry, `${agent} ${text}`);
    if (this.#latestMs < firstMs - plan.aheadMs - TOLERANCE_MS)
      accuse("early", `acted ${firstMs - atMs} ms before T`);
    const lastMs = Math.min(this.#endMs(entry), (ownMs ?? Infinity) + windowOf(plan));
    // The window of an operation that runs is a duration.
    if (atMs > lastMs + TOLERANCE_MS && !this.#had(["clock"], agent, lastMs, lastMs))
      accuse("late", `acted ${atMs - lastMs} ms after the window`);
    if (entry.cancelled) accuse("cancelled", "acted after the cancellation was confirmed");
    if (entry.isDropped) accuse("restored", "acted after a backup was restored");
    if (entry.results.length > 0 && !plan.catchesUp) accuse("counts", "acted after the result");
    if (!plan.agents.includes(agent)) accuse("selection", "acted without being selected");
    if (plan.declining?.includes(agent)) accuse("selection", "acted after its CONFLICT");
    if (!redelivered && acts.some((act) => act.agent === agent))
      accuse("unmarked", "acted again without redelivered");
    const sendMs = (plan.arrivalMs ?? atMs) - plan.aheadMs - LEAD_MS;
    const isAvoided = ({ fault, agents, fromMs, toMs }: Period) =>
      fault === "route" && agents.includes(agent) && fromMs < sendMs && toMs > this.#latestMs;
    if (this.#periods.some(isAvoided)) accuse("avoided", "acted although it was avoided");
    const act = { entry, agent, atMs, arrivalMs: firstMs, startMs: this.#startMs };
    acts.push(act);
    return this.#acts.push(act) - 1;
  }

  /**
   * An effect of `agent`'s act reaches its receiver. Returns the number that the receiver of a tell appends to its state: a
   * turn that a fault undoes is no arrival.
   */
  arrived(key: number, agent: string, effect: Effect, redelivered: boolean): number {
    const entry = this.#entries.get(key);
    const acts = entry.acts.filter((act) => act.agent === agent);
    const earlyMs = Math.min(...acts.map((act) => act.arrivalMs)) - this.#latestMs;
    if (earlyMs > TOLERANCE_MS)
      this.#accuse("early effect", entry, `the ${effect} of ${agent} came ${earlyMs} ms before T`);
    return this.#arrivals.push({ entry, agent, effect, redelivered }) - 1;
  }

  /** A cancellation was requested, or the call was refused. */
  mayHaveEnded(key: number): void {
    this.#entries.get(key).mayBeEnded = true;
  }

  /** A cancellation was confirmed: by `cancel` with its `acted`, or by the rejection of a caller. */
  cancelled(key: number, acted?: number): void {
    const entry = this.#entries.get(key);
    entry.mayBeEnded = true;
    entry.cancelled = { acted: acted ?? entry.cancelled?.acted };
  }

  /** A caller has got a result. */
  ended(key: number, result: Counts & { quorum?: { cause?: string } }): void {
    const entry = this.#entries.get(key);
    const { selected, addressed, ready, conflict, transit, skipped, coverage } = result;
    const counts = { selected, addressed, ready, conflict, transit, skipped, coverage };
    const text = JSON.stringify(counts);
    const addsUp = addressed + skipped === selected && ready + conflict + transit === addressed;
    if (!addsUp || selected !== entry.plan.agents.length)
      this.#accuse("counts", entry, `${text} does not add up to ${entry.plan.agents.length}`);
    if (entry.results.some((other) => JSON.stringify(other) !== text))
      this.#accuse("counts", entry, `${text} differs from another caller's result`);
    entry.results.push(counts);
    entry.hasLostLease ||= result.quorum?.cause === "lease";
  }

  /** A fault begins, for these agents or for all. Call what it returns when the fault is over. */
  fault(fault: Fault, agents?: readonly string[]): () => void {
    const period = { fault, agents, fromMs: this.#nowMs(), toMs: Infinity };
    this.#periods.push(period);
    return () => {
      period.toMs = Math.min(period.toMs, this.#nowMs());
    };
  }

  /** Call it before the wall clock is set back. The dates until now have then been reached once. */
  settingBack(): void {
    this.#setBackFromMs = this.#latestMs;
  }

  get #latestMs(): number {
    return Math.max(this.#nowMs(), this.#setBackFromMs);
  }

  /** The mesh starts again at `atMs`. The operations whose T has passed by then are overdue. */
  starting(atMs: number = this.#nowMs()): void {
    this.#startMs = atMs;
  }

  /** A backup begins. It keeps the cancellations so far, and maybe those until it ends. Call what this returns then. */
  backingUp(): () => void {
    const entries = [...this.#entries.values()];
    const keyOf = ({ plan }: Entry): number => plan.key;
    const cancelled = entries.filter((entry) => entry.cancelled);
    return () => {
      const mayBeEnded = entries.filter((entry) => entry.mayBeEnded);
      this.#inBackup = { cancelled: cancelled.map(keyOf), mayBeEnded: mayBeEnded.map(keyOf) };
    };
  }

  /** The mesh starts from a backup, which has earlier states, and of operations only their cancellations. Audit the states before that. */
  restoring(): void {
    for (const entry of this.#entries.values()) {
      const { schedule, arrivalMs } = entry.plan;
      if (schedule === undefined || arrivalMs <= this.#nowMs()) entry.isDropped = true;
      else this.called(entry.plan);
    }
    for (const key of this.#inBackup.cancelled) this.cancelled(key);
    for (const key of this.#inBackup.mayBeEnded) this.mayHaveEnded(key);
  }

  /**
   * Checks everything that depends on the states. `states` has by agent the numbers that its acts have appended; a removed
   * agent keeps its last state. `tells` are the numbers in all receivers' states.
   */
  audit(states: ReadonlyMap<string, readonly number[]>, tells: readonly number[]): void {
    const events = this.#arrivals.filter(({ effect }) => effect === "event");
    const arrivals = [...events, ...tells.map((number) => this.#arrivals[number])];
    for (const [agent, numbers] of states) {
      const acts = numbers.flatMap((number) => this.#acts[number] ?? []);
      this.#states.set(agent, acts);
      this.#checkState(agent, acts);
    }
    for (const entry of this.#entries.values()) {
      if (entry.isDropped) continue;
      const kept = [...this.#states.values()].flat().filter((act) => act.entry === entry);
      this.#checkCounts(entry, kept);
      const own = arrivals.filter((arrival) => arrival.entry === entry);
      for (const act of kept) this.#checkEffects(act, own);
      if (this.#nowMs() > this.#endMs(entry) + TRANSIT_MS) this.#checkCoverage(entry, kept);
    }
  }

  #checkState(agent: string, acts: readonly Act[]): void {
    const isOverdue = ({ entry, startMs }: Act) => entry.plan.arrivalMs + TOLERANCE_MS <= startMs;
    for (const [i, act] of acts.entries())
      for (const before of acts.slice(0, i)) {
        const { entry } = act;
        if (act.agent !== agent) this.#accuse("once", entry, `${agent} has ${act.agent}'s state`);
        if (before.entry === entry) this.#accuse("once", entry, `${agent} changed its state twice`);
        const isSwapped = before.entry.plan.arrivalMs > entry.plan.arrivalMs + TOLERANCE_MS;
        const isLate =
          entry.plan.catchesUp &&
          entry.plan.phases === 1 &&
          act.atMs > entry.plan.arrivalMs + CATCH_UP_MS;
        const wasKnown = entry.calledMs < before.atMs;
        if (isSwapped && wasKnown && (isLate || (isOverdue(before) && isOverdue(act))))
          this.#accuse("order", entry, `${agent} acted after operation ${before.entry.plan.key}`);
      }
  }

  /** `kept` are the operation's acts that the states have. */
  #checkCounts(entry: Entry, kept: readonly Act[]): void {
    const begun = new Set(entry.acts.map(({ agent }) => agent)).size;
    const facts = `${begun} agents began to act and ${kept.length} finished`;
    const acted = entry.cancelled?.acted;
    if (acted !== undefined && (acted < kept.length || acted > begun))
      this.#accuse("acted", entry, `cancel said that ${acted} had acted, but ${facts}`);
    const [result] = entry.results;
    if (result === undefined) return;
    const { ready, transit, coverage, selected } = result;
    // The agents of a worker that does not report count as transit, and may have acted.
    const unknown = entry.hasLostLease || this.#isNear(["worker", "freeze"], entry) ? transit : 0;
    const isTrue =
      Math.round(coverage * selected) <= kept.length &&
      (kept.length <= ready + unknown || entry.plan.catchesUp) &&
      ready <= begun &&
      result.conflict <= (entry.plan.declining?.length ?? 0);
    if (!isTrue) this.#accuse("counts", entry, `${JSON.stringify(result)}, but ${facts}`);
  }

  #checkEffects({ entry, agent, atMs, arrivalMs }: Act, arrivals: readonly Arrival[]): void {
    const dueMs = Math.max(atMs, arrivalMs) + TRANSIT_MS;
    const isDelayed = this.#had(["freeze", "crash", "stop"], undefined, atMs, dueMs);
    const isDue = this.#nowMs() > dueMs && (!isDelayed || this.#isCalm());
    const acts = entry.acts.filter((act) => act.agent === agent);
    // A tell to an agent behind a breaker is a dead letter.
    const mayBeRefused = this.#had(
      ["breaker"],
      undefined,
      acts[0].atMs,
      isDelayed ? Infinity : dueMs,
    );
    for (const effect of entry.plan.effects) {
      const own = arrivals.filter((each) => each.agent === agent && each.effect === effect);
      const text = `the ${effect} of ${agent} arrived ${own.length} times`;
      if (own.length === 0 && isDue && !mayBeRefused) this.#accuse("lost effect", entry, text);
      // An act that awaits has sent its tells before it is interrupted. The repeat of an event says that it may be one.
      const repeats = effect === "tell" && entry.plan.isAsync ? acts.length - 1 : 0;
      if (own.filter((each) => !each.redelivered).length > 1 + repeats)
        this.#accuse("repeated effect", entry, text);
    }
  }

  /** Faults long before T change nothing. */
  #checkCoverage(entry: Entry, kept: readonly Act[]): void {
    const { plan, calledMs, mayBeEnded } = entry;
    if (!plan.isAmple || mayBeEnded) return;
    if (this.#had(["crash"], undefined, calledMs, calledMs + TRANSIT_MS)) return;
    for (const agent of plan.agents.filter((each) => !plan.declining?.includes(each)))
      if (!kept.some((act) => act.agent === agent) && this.#hadTime(entry, agent))
        this.#accuse("missed", entry, `${agent} never acted`);
  }

  #hadTime(entry: Entry, agent: string): boolean {
    if (!this.#isNear(ANY_FAULT, entry, agent)) return true;
    const { plan, calledMs } = entry;
    if (!plan.catchesUp) return false;
    // A later operation that does not wait for the agent to catch up must not be undone.
    const later = this.#acts.find(
      (act) => act.agent === agent && !act.entry.plan.catchesUp && act.arrivalMs >= plan.arrivalMs,
    );
    const endMs = Math.min(this.#endMs(entry), later?.atMs ?? Infinity);
    const firstMs = Math.max(plan.arrivalMs, calledMs);
    return [firstMs, ...this.#periods.map(({ toMs }) => toMs + TOLERANCE_MS)].some(
      (fromMs) =>
        fromMs >= firstMs &&
        fromMs + CATCH_UP_MS <= endMs &&
        !this.#had(ANY_FAULT, agent, fromMs, fromMs + CATCH_UP_MS),
    );
  }

  /** The latest time at which an act may begin. A later phase waits for a thaw, and for a better mode. */
  #endMs({ plan }: Entry): number {
    const { arrivalMs = Infinity, phases } = plan;
    let endMs = arrivalMs + phases * windowOf(plan) + (phases - 1) * PHASE_MS;
    for (const { fault, fromMs, toMs } of phases > 1 ? this.#periods : [])
      if (["freeze", "mode"].includes(fault) && fromMs <= endMs && toMs >= arrivalMs)
        endMs += toMs - fromMs;
    return endMs;
  }

  /** Whether one of the faults was present between an operation's first send and its end. */
  #isNear(faults: readonly Fault[], entry: Entry, agent?: string): boolean {
    const { arrivalMs = entry.calledMs, aheadMs } = entry.plan;
    return this.#had(faults, agent, arrivalMs - aheadMs - this.#leadMs, this.#endMs(entry));
  }

  /** Whether all that a freeze or a restart has delayed has had time to arrive. */
  #isCalm(): boolean {
    const nowMs = this.#nowMs();
    return !this.#had(["freeze", "crash", "stop"], undefined, nowMs - TRANSIT_MS, nowMs);
  }

  #had(faults: readonly Fault[], agent: string | undefined, fromMs: number, toMs: number): boolean {
    return this.#periods.some(
      (period) =>
        faults.includes(period.fault) &&
        (agent === undefined || (period.agents?.includes(agent) ?? true)) &&
        period.fromMs <= toMs &&
        period.toMs >= fromMs,
    );
  }

  #accuse(rule: string, { plan }: Entry, text: string): void {
    const detail = `operation ${plan.key}: ${text}`;
    if (!this.violations.some((each) => each.detail === detail))
      this.violations.push({ rule, detail });
  }
}

function windowOf({ windowMs }: Plan): number {
  return Math.max(windowMs, LEEWAY_MS);
}
