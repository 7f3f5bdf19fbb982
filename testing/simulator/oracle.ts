import { Event, type EventTrace } from "./event-trace.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** The invariants of every run, whatever faults occur. */
export const INVARIANTS = {
  conservation: "accepted = handled + expired + dead-lettered + in flight",
  monotone: "counters never decrease, including conflict counts",
  lost: "nothing acknowledged is lost",
  stored: "no stored state is lost",
  once: "nothing acts twice",
  order: "messages of one sender, target and priority are handled in their order",
  terminated: "terminated comes once for a watch, after the messages of the actor that has ended",
  emitted: "the events of a committed turn arrive once and in order, and no others do",
  later: "a later answer reaches its own asker, and closes no cycle",
  deadline: "no work begins after its deadline",
  accounted: "every agent of an operation is accounted for exactly once",
  healing: "the tree is whole, or healing",
  sleeper: "no thread sleeps while there is work for it",
  recorded: "each reported conflict is in the log, once",
  circuits: "breakers go through open, half-open and closed in order, and report each change",
  modes: "the mode follows the share of active agents, and each change is reported",
  threats: "no threat is found where there is none",
  safeguards: "without an injected fault, no safeguard acts",
  settles: "every request to the mesh ends in time",
  sound: "the runtime itself throws nothing that it does not catch",
} as const;

export type Invariant = keyof typeof INVARIANTS;

/** A violated invariant, and where in the run it happened. */
export interface Violation {
  readonly invariant: Invariant;
  readonly sentence: string;
  readonly detail: string;
  readonly seed: number;
  /** Virtual ms since the beginning. */
  readonly atMs: number;
  /** Duty cycles since the beginning. */
  readonly step: number;
}

/** Allowance for a turn that starts after its deadline, ms: the clock is read once or twice between check and turn. */
const TOLERANCE_MS = 0.05;
/** Operations whose answers are remembered per agent; of older ones only the id is kept. */
const REMEMBERED = 1024;
/** Above this size, individual agents' answers are not checked. */
export const SMALL_AGENTS = 5000;

/**
 * The test oracle: observes agents from outside, with no knowledge of custody, counters or lanes. It keeps the first
 * violation, at which the simulation stops.
 */
export class Oracle {
  violation: Violation | undefined;
  /** Duty cycles so far. */
  step = 0;
  readonly #seed: number;
  readonly #time: VirtualTime;
  readonly #trace: EventTrace;
  readonly #agents: number;
  /** By operation id and agent: the handler's answers as bits, 1 for READY and 2 for CONFLICT. */
  readonly #ready = new Map<string, Uint8Array>();
  /** Ids of forgotten operations, so that a late answer does not create a partial record. */
  readonly #forgotten = new Set<string>();

  constructor(seed: number, time: VirtualTime, trace: EventTrace, agents: number) {
    this.#seed = seed;
    this.#time = time;
    this.#trace = trace;
    this.#agents = agents;
  }

  /** Records a violated invariant. */
  accuse(invariant: Invariant, detail: string): void {
    this.violation ??= {
      invariant,
      sentence: INVARIANTS[invariant],
      detail,
      seed: this.#seed,
      atMs: this.#time.elapsedMs,
      step: this.step,
    };
  }

  /** Records the start of a turn, and checks its deadline. */
  turn(agent: number, sequence: number, deadlineMs: number): void {
    const nowMs = this.#time.currentMs;
    this.#trace.note(this.#time.elapsedMs, Event.turn, agent, sequence);
    if (deadlineMs + TOLERANCE_MS >= nowMs) return;
    const late = (nowMs - deadlineMs).toFixed(3);
    this.accuse(
      "deadline",
      `agent ${agent} began message ${sequence} ${late} ms after its deadline`,
    );
  }

  /** Records a handler's answer to an operation: READY (1) or CONFLICT (−1). */
  answered(agent: number, operation: string, state: number): void {
    this.#trace.note(this.#time.elapsedMs, Event.answer, agent, state);
    if (this.#agents > SMALL_AGENTS || this.#forgotten.has(operation)) return;
    let ready = this.#ready.get(operation);
    if (ready === undefined) {
      ready = new Uint8Array(this.#agents);
      this.#ready.set(operation, ready);
      if (this.#ready.size > REMEMBERED) {
        const [oldest] = this.#ready.keys();
        this.#ready.delete(oldest);
        this.#forgotten.add(oldest);
      }
    }
    ready[agent] |= state === 1 ? 1 : 2;
  }

  acted(agent: number): void {
    this.#trace.note(this.#time.elapsedMs, Event.act, agent, 0);
  }

  /** Whether the agent's handler gave this answer to the operation; undefined when that is no longer known. */
  hasAnswered(agent: number, operation: string, state: number): boolean | undefined {
    const ready = this.#ready.get(operation);
    return ready === undefined ? undefined : (ready[agent] & (state === 1 ? 1 : 2)) !== 0;
  }
}
