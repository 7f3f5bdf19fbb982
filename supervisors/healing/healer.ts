import { type ControlSender, REQUEST_MS } from "../../actors/messaging/control-sender.ts";
import { type AgentRange, selectRange } from "../../actors/operations/orchestrator/selection.ts";
import { addressIn } from "../../actors/thread/addresses.ts";
import type { HealOptions, HealResult } from "../../api/services/heal-api.ts";
import { clusterAddress } from "../../coordination/topology/address.ts";
import { clusterOf } from "../../coordination/topology/topology.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_STATE, ThreadState } from "../../mailbox/layout.ts";
import { SerialTasks } from "../../platform/promises.ts";
import type { WorkerHost } from "../worker-host.ts";
import { ContextDonors, type Loan } from "./context-donors.ts";
import {
  type Diagnosis,
  Diagnostics,
  type ExaminationPorts,
  type HealScope,
} from "./diagnostics.ts";
import { isWithin } from "./heal-circuits.ts";
import type { Treated } from "./repair-handler.ts";

/** Maximum findings, and maximum failures, listed in a result. */
export const MAX_LISTED = 1000;
/** Time that a worker has to come back, ms. */
const WORKER_MS = 30_000;
/** Time that an agent has to answer a probe, ms. */
const PROBE_MS = 2000;
/** Maximum agents per request, so that the reply fits in the smallest payload. Also limits concurrent probes. */
const AT_ONCE = 64;
const POLL_MS = 10;

/** The parts of the mesh that healing uses. */
export interface HealPorts extends ExaminationPorts {
  readonly requests: ControlSender;
  readonly pool: WorkerHost;
  /** Records that a part of the mesh recovered after `ms`. */
  readonly recovered: (endedMs: number, ms: number, scope: "agent" | "cluster" | "sector") => void;
}

/** The progress of one heal. */
class Course {
  readonly scope: HealScope;
  restarted = 0;
  replaced = 0;
  readonly workers: string[] = [];
  /** The number of agents given a context, by its source. */
  readonly contexts = new Map<string, number>();
  readonly broughtHome: string[] = [];
  readonly circuits: string[] = [];
  readonly failed = new Map<string, string>();
  /** Agents that must answer a probe afterwards. */
  readonly treated: number[] = [];

  constructor(scope: HealScope) {
    this.scope = scope;
  }
}

/**
 * Repairs a part of the mesh: reports its plan, carries it out and verifies the result. Heals run one at a time,
 * because two would restart the same agents twice.
 */
export class Healer {
  readonly #ports: HealPorts;
  readonly #examination: Diagnostics;
  readonly #healings = new SerialTasks();

  constructor(ports: HealPorts) {
    this.#ports = ports;
    this.#examination = new Diagnostics(ports);
  }

  heal(target: string, options: HealOptions = {}): Promise<HealResult> {
    return this.#healings.run(() => this.#heal(target, options));
  }

  async #heal(target: string, options: HealOptions): Promise<HealResult> {
    const { clock } = this.#ports.thread.ports;
    const scope = this.#examination.scopeOf(target);
    const course = new Course(scope);
    const startMs = clock.nowMs();
    const diagnosis = this.#examination.diagnose(scope);
    options.onPlan?.(diagnosis.findings.slice(0, MAX_LISTED));
    if (options.dryRun !== true && diagnosis.findings.length > 0) {
      await this.#act(course, diagnosis);
      await this.#verify(course);
    }
    const elapsedMs = clock.nowMs() - startMs;
    const needsRepair = diagnosis.findings.some(({ remedy }) => remedy !== "none");
    const healthy = options.dryRun === true ? !needsRepair : course.failed.size === 0;
    if (needsRepair && healthy)
      this.#ports.recovered(clock.nowMs(), elapsedMs, scopeKind(scope.target));
    return {
      target: scope.target,
      dryRun: options.dryRun === true,
      plan: diagnosis.findings.slice(0, MAX_LISTED),
      found: diagnosis.findings.length,
      restarted: course.restarted,
      replaced: course.replaced,
      workers: course.workers,
      contexts: [...course.contexts].map(([from, agents]) => ({ from, agents })),
      broughtHome: course.broughtHome,
      circuits: course.circuits,
      failed: [...course.failed].slice(0, MAX_LISTED).map(([subject, why]) => ({ subject, why })),
      healthy,
      elapsedMs,
    };
  }

  async #act(course: Course, diagnosis: Diagnosis): Promise<void> {
    await this.#healWorkers(course, diagnosis);
    // Diagnose again: agents of the replaced workers have either recovered or show up now.
    const { sick } =
      diagnosis.replace.length + diagnosis.awaited.length === 0
        ? diagnosis
        : this.#examination.diagnose(course.scope);
    const { thread, requests } = this.#ports;
    const donors = new ContextDonors(thread, requests);
    for (const range of sick) await this.#healRange(course, range, donors);
  }

  async #healWorkers(course: Course, { replace, awaited }: Diagnosis): Promise<void> {
    for (const thread of replace) {
      if (!this.#ports.pool.revive(thread)) await this.#replace(thread);
      course.workers.push(`worker-${thread}`);
    }
    for (const thread of [...replace, ...awaited]) {
      if (!(await this.#isWorkerRecovered(thread, course)))
        course.failed.set(`worker-${thread}`, `is not back within ${WORKER_MS / 1000} s`);
    }
  }

  async #replace(thread: number): Promise<void> {
    this.#ports.pool.replace(thread, "replaced by heal");
    // Until the exit is noticed, the control words are still those of the old worker.
    await this.#waitUntil(() => this.#stateOf(thread) !== ThreadState.RUNNING, REQUEST_MS);
  }

  /**
   * Whether a worker is running turns again, or has been given up. It must answer twice: the message that blocked it is
   * redelivered until it becomes a dead letter, and one answer may slip in before it blocks again.
   */
  async #isWorkerRecovered(
    threadId: number,
    { scope: { ranges }, workers }: Course,
  ): Promise<boolean> {
    const { thread, requests } = this.#ports;
    const { clock } = thread.ports;
    const endMs = clock.nowMs() + WORKER_MS;
    const run = ranges.find(({ from }) => thread.view.placement[from] === threadId);
    const isSettled = (): boolean => {
      const state = this.#stateOf(threadId);
      return state === ThreadState.RUNNING || state === ThreadState.STOPPED;
    };
    for (let answers = 0; answers < 2; ) {
      if (!(await this.#waitUntil(isSettled, endMs - clock.nowMs()))) return false;
      if (run === undefined || this.#stateOf(threadId) === ThreadState.STOPPED) return true;
      const answer = await requests.ask(run.from, { verb: "clock" }, PROBE_MS);
      answers = answer === undefined ? 0 : answers + 1;
      if (answer === undefined && clock.nowMs() > endMs) return false;
      if (answer === undefined && this.#examination.isBlocked(threadId)) {
        await this.#replace(threadId);
        if (!workers.includes(`worker-${threadId}`)) workers.push(`worker-${threadId}`);
      }
    }
    return true;
  }

  #stateOf(thread: number): number {
    return Atomics.load(controlOf(this.#ports.thread.plan.memory.control, thread), CONTROL_STATE);
  }

  async #waitUntil(predicate: () => boolean, withinMs: number): Promise<boolean> {
    const { clock } = this.#ports.thread.ports;
    const endMs = clock.nowMs() + withinMs;
    while (!predicate()) {
      if (clock.nowMs() > endMs) return false;
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
    return true;
  }

  /** Heals the agents of one cluster, module by module. */
  async #healRange(course: Course, { from, to }: AgentRange, donors: ContextDonors): Promise<void> {
    const { moduleOf = [] } = this.#ports.thread.plan;
    for (let first = from; first < to; first += AT_ONCE) {
      const range = { from: first, to: Math.min(to, first + AT_ONCE) };
      const modules = Array.from({ length: range.to - first }, (_, i) => moduleOf[first + i] ?? 0);
      for (const module of new Set(modules)) {
        const loan = await donors.loanFor(first + modules.indexOf(module));
        await this.#applyRepair(course, range, module, loan);
      }
    }
  }

  async #applyRepair(
    course: Course,
    { from, to }: AgentRange,
    module: number,
    loan: Loan | undefined,
  ): Promise<void> {
    const { requests, thread } = this.#ports;
    const { topology } = thread.view;
    const shared = loan && { shared: { context: loan.context, hash: loan.hash } };
    const request = { verb: "heal" as const, from, to, module, ...shared };
    const subject = clusterAddress(topology, clusterOf(topology, from));
    let treated: Treated | undefined;
    try {
      treated = (await requests.ask(from, request, REQUEST_MS)) as Treated | undefined;
    } catch (error) {
      // This includes a context too large for a message: no agent is restarted without the context it needs.
      course.failed.set(subject, `could not be healed: ${String(error)}`);
      return;
    }
    if (treated === undefined) {
      course.failed.set(subject, `did not respond within ${REQUEST_MS / 1000} s`);
      return;
    }
    course.restarted += treated.restarted.length;
    course.replaced += treated.replaced.length;
    for (const place of [...treated.restarted, ...treated.replaced])
      course.treated.push(from + place);
    if (treated.broughtHome) course.broughtHome.push(subject);
    if (loan === undefined) return;
    const { informed, misinformed } = treated;
    if (informed.length > 0)
      course.contexts.set(loan.from, (course.contexts.get(loan.from) ?? 0) + informed.length);
    for (const place of misinformed)
      course.failed.set(
        addressIn(this.#ports.thread.view, from + place),
        `did not adopt the context of ${loan.from}`,
      );
  }

  /** Checks that every repaired agent takes a turn and that the problems are gone, and only then restores traffic. */
  async #verify(course: Course): Promise<void> {
    const { requests, thread } = this.#ports;
    for (const agent of await requests.silentAmong(course.treated, PROBE_MS, AT_ONCE))
      course.failed.set(addressIn(thread.view, agent), "does not answer");
    const { findings, circuits, left } = this.#examination.diagnose(course.scope);
    for (const { subject, problem, remedy } of findings) {
      // Findings without a remedy and open breakers do not count as failures here.
      if (remedy === "none" || problem === "circuit-open" || course.failed.has(subject)) continue;
      course.failed.set(subject, `is still ${problem}`);
    }
    await this.#closeHealthyBreakers(course, circuits);
    // Added last, so that these do not keep the other breakers from closing.
    for (const { address, why } of left) course.failed.set(address, why);
  }

  /** Closes the breakers with no failure at or below them. The others keep isolating what is broken. */
  async #closeHealthyBreakers(course: Course, circuits: readonly string[]): Promise<void> {
    const failed = [...course.failed.keys()];
    for (const circuit of circuits) {
      if (failed.some((subject) => this.#isWithin(circuit, subject))) {
        if (!course.failed.has(circuit)) course.failed.set(circuit, "its circuit stays open");
        continue;
      }
      await this.#ports.circuits()?.reset(circuit);
      course.circuits.push(circuit);
    }
  }

  /** Whether a failed subject is at or below a breaker, or is the worker that runs the breaker's agents. */
  #isWithin(circuit: string, subject: string): boolean {
    if (isWithin(circuit, subject)) return true;
    if (!subject.startsWith("worker-")) return false;
    const { topology, placement } = this.#ports.thread.view;
    return subject === `worker-${placement[selectRange(topology, circuit)[0].from]}`;
  }
}

function scopeKind(target: string): "agent" | "cluster" | "sector" {
  if (!target.startsWith("sector-")) return "sector";
  return target.includes("/agent-") ? "agent" : target.includes("/cluster-") ? "cluster" : "sector";
}
