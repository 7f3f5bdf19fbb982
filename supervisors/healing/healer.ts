import { type ControlSender, REQUEST_MS } from "../../actors/messaging/control-sender.ts";
import { type AgentRange, selectRange } from "../../actors/operations/orchestrator/selection.ts";
import { addressIn } from "../../actors/thread/addresses.ts";
import type { HealOptions, HealResult } from "../../api/services/heal-api.ts";
import { clusterAddress } from "../../coordination/topology/address.ts";
import { clusterOf } from "../../coordination/topology/topology.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_STATE, ThreadState } from "../../mailbox/layout.ts";
import { realPause } from "../../platform/scheduler.ts";
import type { WorkerHost } from "../worker-host.ts";
import { type ContextDonors, contextDonors, type Loan } from "./context-donors.ts";
import {
  type Diagnosis,
  diagnose,
  type ExaminationPorts,
  type HealScope,
  isWithin,
  problemOf,
  scopeOf,
} from "./diagnostics.ts";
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

/** One repair of a part of the mesh: reports its plan, carries it out and verifies the result. */
export class Healer {
  readonly #ports: HealPorts;
  readonly #scope: HealScope;
  readonly #donors: ContextDonors;
  #restarted = 0;
  #replaced = 0;
  readonly #workers = new Set<string>();
  /** The number of agents given a context, by its source. */
  readonly #contexts = new Map<string, number>();
  readonly #broughtHome: string[] = [];
  readonly #circuits: string[] = [];
  readonly #failed = new Map<string, string>();
  /** Agents that must answer a probe afterwards. */
  readonly #treated: number[] = [];

  constructor(ports: HealPorts, target: string) {
    this.#ports = ports;
    this.#scope = scopeOf(ports.thread, target);
    this.#donors = contextDonors(ports.thread, ports.requests);
  }

  async run(options: HealOptions = {}): Promise<HealResult> {
    const { clock } = this.#ports.thread.ports;
    const { target } = this.#scope;
    const startMs = clock.nowMs();
    const diagnosis = diagnose(this.#ports, this.#scope);
    options.onPlan?.(diagnosis.findings.slice(0, MAX_LISTED));
    if (options.dryRun !== true && diagnosis.findings.length > 0) {
      await this.#act(diagnosis);
      await this.#verify();
    }
    const elapsedMs = clock.nowMs() - startMs;
    const needsRepair = diagnosis.findings.some(({ remedy }) => remedy !== "none");
    const healthy = options.dryRun === true ? !needsRepair : this.#failed.size === 0;
    if (needsRepair && healthy) this.#ports.recovered(clock.nowMs(), elapsedMs, scopeKind(target));
    return {
      target,
      dryRun: options.dryRun === true,
      plan: diagnosis.findings.slice(0, MAX_LISTED),
      found: diagnosis.findings.length,
      restarted: this.#restarted,
      replaced: this.#replaced,
      workers: [...this.#workers],
      contexts: [...this.#contexts].map(([from, agents]) => ({ from, agents })),
      broughtHome: this.#broughtHome,
      circuits: this.#circuits,
      failed: [...this.#failed].slice(0, MAX_LISTED).map(([subject, why]) => ({ subject, why })),
      healthy,
      elapsedMs,
    };
  }

  async #act({ replace, awaited, sick }: Diagnosis): Promise<void> {
    for (const thread of replace) {
      if (!this.#ports.pool.revive(thread)) await this.#replace(thread);
      this.#workers.add(`worker-${thread}`);
    }
    for (const thread of [...replace, ...awaited]) {
      if (!(await this.#isWorkerRecovered(thread)))
        this.#failed.set(`worker-${thread}`, `is not back within ${WORKER_MS / 1000} s`);
    }
    // Diagnose again: agents of the replaced workers have either recovered or show up now.
    const left =
      replace.length + awaited.length === 0 ? sick : diagnose(this.#ports, this.#scope).sick;
    for (const range of left) await this.#healRange(range);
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
  async #isWorkerRecovered(threadId: number): Promise<boolean> {
    const { thread, requests, workers } = this.#ports;
    const { clock } = thread.ports;
    const endMs = clock.nowMs() + WORKER_MS;
    const run = this.#scope.ranges.find(({ from }) => thread.view.placement[from] === threadId);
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
      if (answer === undefined && problemOf(workers()[threadId - 1]) === "blocked") {
        await this.#replace(threadId);
        this.#workers.add(`worker-${threadId}`);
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
      await realPause(POLL_MS);
    }
    return true;
  }

  /** Heals the agents of one cluster, module by module. */
  async #healRange({ from, to }: AgentRange): Promise<void> {
    const { moduleOf = [] } = this.#ports.thread.plan;
    for (let first = from; first < to; first += AT_ONCE) {
      const range = { from: first, to: Math.min(to, first + AT_ONCE) };
      const modules = Array.from({ length: range.to - first }, (_, i) => moduleOf[first + i] ?? 0);
      for (const module of new Set(modules)) {
        const loan = await this.#donors(first + modules.indexOf(module));
        await this.#applyRepair(range, module, loan);
      }
    }
  }

  async #applyRepair(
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
      this.#failed.set(subject, `could not be healed: ${String(error)}`);
      return;
    }
    if (treated === undefined) {
      this.#failed.set(subject, `did not respond within ${REQUEST_MS / 1000} s`);
      return;
    }
    this.#restarted += treated.restarted.length;
    this.#replaced += treated.replaced.length;
    for (const place of [...treated.restarted, ...treated.replaced])
      this.#treated.push(from + place);
    if (treated.broughtHome) this.#broughtHome.push(subject);
    if (loan === undefined) return;
    const { informed, misinformed } = treated;
    if (informed.length > 0)
      this.#contexts.set(loan.from, (this.#contexts.get(loan.from) ?? 0) + informed.length);
    const why = `did not adopt the context of ${loan.from}`;
    for (const place of misinformed) this.#failed.set(addressIn(thread.view, from + place), why);
  }

  /** Checks that every repaired agent takes a turn and that the problems are gone, and only then restores traffic. */
  async #verify(): Promise<void> {
    const { requests, thread } = this.#ports;
    for (const agent of await requests.silentAmong(this.#treated, PROBE_MS, AT_ONCE))
      this.#failed.set(addressIn(thread.view, agent), "does not answer");
    const { findings, circuits, left } = diagnose(this.#ports, this.#scope);
    for (const { subject, problem, remedy } of findings) {
      // Findings without a remedy and open breakers do not count as failures here.
      if (remedy === "none" || problem === "circuit-open" || this.#failed.has(subject)) continue;
      this.#failed.set(subject, `is still ${problem}`);
    }
    await this.#closeHealthyBreakers(circuits);
    // Added last, so that these do not keep the other breakers from closing.
    for (const address of left) {
      const threat = this.#ports.circuits().heldFor(address);
      const hold = threat === undefined ? "" : `, held for ${threat}`;
      this.#failed.set(address, `blocks traffic: its circuit is open${hold}`);
    }
  }

  /** Closes the breakers with no failure at or below them. The others keep isolating what is broken. */
  async #closeHealthyBreakers(circuits: readonly string[]): Promise<void> {
    const failed = [...this.#failed.keys()];
    for (const circuit of circuits) {
      if (failed.some((subject) => this.#isWithin(circuit, subject))) {
        if (!this.#failed.has(circuit)) this.#failed.set(circuit, "its circuit stays open");
        continue;
      }
      await this.#ports.circuits().reset(circuit);
      this.#circuits.push(circuit);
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
  return target.includes("/agent-") ? "agent" : target.includes("/cluster-") ? "cluster" : "sector";
}
