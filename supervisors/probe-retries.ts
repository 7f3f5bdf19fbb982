import type { AgentCell } from "../actors/cell/cell.ts";
import { CRASHED_AFTER_MS } from "../actors/messaging/silent-agents.ts";
import { longestStallMs } from "../actors/thread/stalls.ts";
import type { TimerTarget } from "../actors/thread/timer-wheel.ts";
import { MODES } from "../base/coordination/safeguards/operating-mode.ts";
import { failureClass } from "./failure-classes.ts";
import { retryWaitMs } from "./failure-detector.ts";
import type { HeartbeatsParts } from "./heartbeats.ts";

interface Silence {
  /** The incarnation that was probed. A later one starts afresh. */
  readonly cell: AgentCell;
  sinceMs: number;
  /** Heartbeats that found it silent, and probes that failed. */
  missed: number;
  /** When the oldest probe that may still be answered went out. Undefined between a failure and its retry. */
  sentMs: number | undefined;
  /** Its newest probe waits to be sent, and that time is not counted. */
  isQueued: boolean;
  /** Until then, a probe that has left its queue may answer before the agent counts as crashed. */
  graceUntilMs: number;
}

/**
 * Heartbeat periods after which an unanswered probe is a miss. Probes also go out between heartbeats, so being open at
 * one is not enough. It is under 1 because two heartbeats can be slightly less than a period apart.
 */
const PERIODS_TO_ANSWER = 0.9;
/** Characters of a failed probe's error that are kept. */
const MAX_REASON = 200;
const ESCALATE_AT = failureClass("TRANSIENT_NETWORK").escalateAt;

/**
 * Tracks failed and unanswered probes of remote agents. Each failure, and each heartbeat that finds a probe overdue,
 * counts as a miss and schedules a retry with exponential back-off. After 30 s without an answer the agent counts as
 * crashed.
 */
export class ProbeRetries implements TimerTarget {
  readonly #parts: HeartbeatsParts;
  readonly #probe: (agent: number) => void;
  readonly #silent = new Map<number, Silence>();

  constructor(parts: HeartbeatsParts, probe: (agent: number) => void) {
    this.#parts = parts;
    this.#probe = probe;
  }

  /** The number of agents whose last probe has not been answered. */
  get size(): number {
    return this.#silent.size;
  }

  /** Whether the agent is one of them. */
  has(agent: number): boolean {
    return this.#silenceOf(agent) !== undefined;
  }

  #silenceOf(agent: number): Silence | undefined {
    const silence = this.#silent.get(agent);
    if (silence === undefined || silence.cell.alive) return silence;
    this.clear(agent);
    return undefined;
  }

  /** A probe has begun. If it is `queued`, the time until that promise settles is not counted. */
  sent(cell: AgentCell, sentMs: number, queued?: Promise<unknown>): void {
    const fresh = { cell, sinceMs: sentMs, missed: 0, sentMs, isQueued: false, graceUntilMs: 0 };
    const silence = this.#silenceOf(cell.self) ?? fresh;
    this.#silent.set(cell.self, silence);
    silence.sentMs ??= sentMs;
    if (queued === undefined) return;
    silence.isQueued = true;
    const resume = (): void => this.#resume(silence, sentMs);
    queued.then(resume, resume);
  }

  #resume(silence: Silence, queuedAtMs: number): void {
    const nowMs = this.#parts.thread.ports.clock.nowMs();
    const queuedMs = nowMs - queuedAtMs;
    silence.isQueued = false;
    silence.sinceMs += queuedMs;
    silence.sentMs = silence.sentMs === undefined ? nowMs : silence.sentMs + queuedMs;
    silence.graceUntilMs = nowMs + Math.min(queuedMs, this.#allowedMs);
  }

  /** Clears the agent's record: a probe was answered, or the agent has ended. */
  clear(agent: number): void {
    this.#silent.delete(agent);
  }

  /** At a heartbeat: true if a probe is still unanswered, in which case no new one is sent now. */
  isMissed(agent: number): boolean {
    const silence = this.#silenceOf(agent);
    if (silence === undefined) return false;
    if (silence.isQueued) return true;
    const silentMs = this.#waitedMs(silence.sinceMs);
    if (silentMs >= CRASHED_AFTER_MS && this.#parts.thread.nowMs >= silence.graceUntilMs) {
      this.clear(agent);
      const error = new Error(`no heartbeat for ${Math.round(silentMs / 1000)} s`);
      this.#parts.supervisionTree.fail(silence.cell, error);
    } else if (this.#isOverdue(silence)) this.#miss(agent, silence);
    return true;
  }

  get #allowedMs(): number {
    return this.#parts.thread.plan.heartbeatMs * PERIODS_TO_ANSWER;
  }

  #isOverdue({ sentMs }: Silence): boolean {
    return sentMs !== undefined && this.#waitedMs(sentMs) >= this.#allowedMs;
  }

  /** The time since `fromMs` without stalls: an answer may have arrived that a stalled thread has not read yet. */
  #waitedMs(fromMs: number): number {
    const { nowMs, view } = this.#parts.thread;
    const threads = [view.threadDoubles[0], view.controlDoubles];
    return nowMs - fromMs - longestStallMs(threads, fromMs, nowMs);
  }

  /** A probe failed, which counts as a missed heartbeat immediately. */
  failed(agent: number, error: unknown): void {
    const silence = this.#silent.get(agent);
    // Ignore the failure of a superseded probe.
    if (silence?.sentMs === undefined) return;
    silence.sentMs = undefined;
    silence.graceUntilMs = 0;
    this.#miss(agent, silence, String((error as Error)?.message ?? error));
  }

  #miss(agent: number, silence: Silence, why?: string): void {
    const { nowMs, wheel, ports, view } = this.#parts.thread;
    silence.missed++;
    const reason = why === undefined ? "" : `: ${why.slice(0, MAX_REASON)}`;
    const text = `${silence.missed} ${silence.missed === 1 ? "heartbeat" : "heartbeats"} missed${reason}`;
    const escalated = silence.missed === ESCALATE_AT;
    if (silence.missed === 1 || escalated) {
      const decision = escalated ? "escalate" : "retry";
      const failure = "TRANSIENT_NETWORK";
      this.#parts.supervisionTree.reportIncident({ agent, text, decision, failure, escalated });
    }
    view.lastErrors.set(agent, why ?? "a probe was not answered", nowMs);
    const { patience } = MODES[view.routes.mode].limits;
    const waitMs = retryWaitMs(silence.missed, ports.random.next()) * patience;
    wheel.schedule(nowMs + waitMs, this, agent);
    this.#parts.thread.nudge();
  }

  onTimer(agent: number): void {
    if (this.#silenceOf(agent)?.isQueued === false) this.#probe(agent);
  }
}
