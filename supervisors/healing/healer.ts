import { type ControlSender, REQUEST_MS } from "../../actors/messaging/control-sender.ts";
import { addressIn } from "../../actors/thread/addresses.ts";
import type { HealOptions, HealResult } from "../../base/api/services/heal-api.ts";
import { clusterAddress, withoutTreeName } from "../../base/coordination/topology/address.ts";
import { clusterOf } from "../../base/coordination/topology/topology.ts";
import { roleAt } from "../../base/coordination/topology/tree.ts";
import { realPause } from "../../base/platform/scheduler.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_STATE, ThreadState } from "../../mailbox/layout.ts";
import { type AgentRange, selectRange } from "../../operations/orchestrator/selection.ts";
import type { WorkerHost } from "../worker-host.ts";
import { contextDonors, type Loan } from "./context-donors.ts";
import {
  type Diagnosis,
  diagnose,
  type ExaminationPorts,
  isWithin,
  problemOf,
  scopeOf,
} from "./diagnostics.ts";
import { MAX_LISTED } from "./heal-results.ts";
import type { Treated } from "./repair-handler.ts";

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
export async function heal(
  ports: HealPorts,
  given: string,
  options: HealOptions = {},
): Promise<HealResult> {
  const { pool, thread, requests, workers, recovered } = ports;
  const { clock } = thread.ports;
  const { topology, placement } = thread.view;
  let restarted = 0;
  let replaced = 0;
  const replacedWorkers = new Set<string>();
  /** The number of agents given a context, by its source. */
  const contexts = new Map<string, number>();
  const broughtHome: string[] = [];
  const closedCircuits: string[] = [];
  const failed = new Map<string, string>();
  /** Why the restart of a service has not helped, by name. */
  const serviceProblems = new Map<string, string>();
  /** Agents that must answer a probe afterwards. */
  const repaired: number[] = [];
  const scope = scopeOf(thread, given);
  const { target } = scope;
  const donors = contextDonors(thread, requests);

  async function act(diagnosis: Diagnosis): Promise<void> {
    const { replace, awaited } = diagnosis;
    for (const thread of replace) {
      if (!pool.revive(thread)) await replaceWorker(thread);
      replacedWorkers.add(`worker-${thread}`);
    }
    for (const thread of [...replace, ...awaited]) {
      if (!(await isWorkerRecovered(thread)))
        failed.set(`worker-${thread}`, `is not back within ${WORKER_MS / 1000} s`);
    }
    // Diagnose again: agents of the replaced workers have either recovered or show up now.
    const left = replace.length + awaited.length === 0 ? diagnosis : diagnose(ports, scope);
    for (const range of left.sick) await healRange(range);
    for (const child of left.children) await healChild(child);
  }

  /** A child has no peers whose context it could adopt. */
  function healChild(row: number): Promise<void> {
    return applyRepair({ from: row, to: row + 1 }, 0, undefined);
  }

  async function restartServices({ findings }: Diagnosis): Promise<void> {
    const down = findings.filter(({ problem }) => problem === "unreachable");
    await Promise.all(
      down.map(async ({ subject }) => {
        const { hasRun, problem } = (await ports.status.services?.restart(subject)) ?? {};
        if (hasRun) restarted++;
        if (problem !== undefined) serviceProblems.set(subject, problem);
      }),
    );
  }

  async function replaceWorker(thread: number): Promise<void> {
    pool.replace(thread, "replaced by heal");
    // Until the exit is noticed, the control words are still those of the old worker.
    await waitUntil(() => stateOf(thread) !== ThreadState.RUNNING, REQUEST_MS);
  }

  /**
   * Whether a worker is running turns again, or has been given up. The message that blocked it is redelivered until it
   * becomes a dead letter. So it must hold back no such message, and answer twice: one answer may slip in before it blocks
   * again.
   */
  async function isWorkerRecovered(threadId: number): Promise<boolean> {
    const endMs = clock.nowMs() + WORKER_MS;
    const run = scope.ranges.find(({ from }) => placement[from] === threadId);
    const isSettled = (): boolean => {
      const state = stateOf(threadId);
      return state === ThreadState.RUNNING || state === ThreadState.STOPPED;
    };
    for (let answers = 0; answers < 2;) {
      if (!(await waitUntil(isSettled, endMs - clock.nowMs()))) return false;
      if (run === undefined || stateOf(threadId) === ThreadState.STOPPED) return true;
      const answer = await requests.ask(run.from, { verb: "count-suspects" }, PROBE_MS);
      const isClear = (answer as { readonly held: number } | undefined)?.held === 0;
      answers = isClear ? answers + 1 : 0;
      if (!isClear && clock.nowMs() > endMs) return false;
      if (!isClear) await realPause(POLL_MS);
      if (answer === undefined && problemOf(workers()[threadId - 1]) === "blocked") {
        await replaceWorker(threadId);
        replacedWorkers.add(`worker-${threadId}`);
      }
    }
    return true;
  }

  function stateOf(threadId: number): number {
    return Atomics.load(controlOf(thread.plan.memory.control, threadId), CONTROL_STATE);
  }

  async function waitUntil(predicate: () => boolean, withinMs: number): Promise<boolean> {
    const endMs = clock.nowMs() + withinMs;
    while (!predicate()) {
      if (clock.nowMs() > endMs) return false;
      await realPause(POLL_MS);
    }
    return true;
  }

  /** Heals the agents of one cluster, module by module. */
  async function healRange({ from, to }: AgentRange): Promise<void> {
    const { moduleOf = [] } = thread.plan;
    const { tree } = thread.view.topology;
    for (let first = from, end = from; first < to; first = end) {
      // The roles of a tree share a module, but not a context.
      while (end < Math.min(to, first + AT_ONCE) && roleAt(tree, end) === roleAt(tree, first))
        end++;
      const range = { from: first, to: end };
      const modules = Array.from({ length: range.to - first }, (_, i) => moduleOf[first + i] ?? 0);
      for (const module of new Set(modules)) {
        const loan = await donors(first + modules.indexOf(module));
        await applyRepair(range, module, loan);
      }
    }
  }

  async function applyRepair(
    { from, to }: AgentRange,
    module: number,
    loan: Loan | undefined,
  ): Promise<void> {
    const shared = loan && { shared: { context: loan.context, hash: loan.hash } };
    const request = { verb: "heal" as const, from, to, module, ...shared };
    const cluster = clusterOf(topology, from);
    const subject = cluster < 0 ? addressIn(thread.view, from) : clusterAddress(topology, cluster);
    let treated: Treated | undefined;
    try {
      treated = (await requests.ask(from, request, REQUEST_MS)) as Treated | undefined;
    } catch (error) {
      // This includes a context too large for a message: no agent is restarted without the context it needs.
      failed.set(subject, `could not be healed: ${String(error)}`);
      return;
    }
    if (treated === undefined) {
      failed.set(subject, `did not respond within ${REQUEST_MS / 1000} s`);
      return;
    }
    restarted += treated.restarted.length;
    replaced += treated.replaced.length + Number(treated.wasReplaced === true);
    for (const place of [...treated.restarted, ...treated.replaced]) repaired.push(from + place);
    if (treated.broughtHome) broughtHome.push(subject);
    if (loan === undefined) return;
    const { informed, misinformed } = treated;
    if (informed.length > 0)
      contexts.set(loan.from, (contexts.get(loan.from) ?? 0) + informed.length);
    const why = `did not adopt the context of ${loan.from}`;
    for (const place of misinformed) failed.set(addressIn(thread.view, from + place), why);
  }

  /** Checks that every repaired agent takes a turn and that the problems are gone, and only then restores traffic. */
  async function verify(): Promise<void> {
    for (const agent of await requests.silentAmong(repaired, PROBE_MS, AT_ONCE))
      failed.set(addressIn(thread.view, agent), "does not answer");
    const { findings, circuits, left } = diagnose(ports, scope);
    for (const { subject, problem, remedy } of findings) {
      // Findings without a remedy and open breakers do not count as failures here.
      if (remedy === "none" || problem === "circuit-open" || failed.has(subject)) continue;
      if (problem !== "unreachable") failed.set(subject, `is still ${problem}`);
    }
    await closeHealthyBreakers(circuits);
    // Added last, so that these do not keep the other breakers from closing.
    for (const { subject, problem, error } of findings)
      if (problem === "unreachable")
        failed.set(
          subject,
          `${serviceProblems.get(subject) ?? "is unreachable"}${error === undefined ? "" : `: ${error}`}`,
        );
    for (const address of left) {
      const threat = ports.circuits().heldFor(address);
      const hold = threat === undefined ? "" : `, held for ${threat}`;
      failed.set(address, `blocks operations and tasks: its circuit is open${hold}`);
    }
  }

  /** Closes the breakers with no failure at or below them. The others keep isolating what is broken. */
  async function closeHealthyBreakers(circuits: readonly string[]): Promise<void> {
    const subjects = [...failed.keys()];
    for (const circuit of circuits) {
      if (subjects.some((subject) => concerns(circuit, subject))) {
        if (!failed.has(circuit)) failed.set(circuit, "its circuit stays open");
        continue;
      }
      await ports.circuits().reset(circuit);
      closedCircuits.push(circuit);
    }
  }

  /** Whether a failed subject is at or below a breaker, or is the worker that runs the breaker's agents. */
  function concerns(circuit: string, subject: string): boolean {
    if (isWithin(thread.view.topology, circuit, subject)) return true;
    if (!subject.startsWith("worker-")) return false;
    return subject === `worker-${placement[selectRange(topology, circuit)[0].from]}`;
  }

  const startMs = clock.nowMs();
  const diagnosis = diagnose(ports, scope);
  options.onPlan?.(diagnosis.findings.slice(0, MAX_LISTED));
  if (options.dryRun !== true && diagnosis.findings.length > 0) {
    await act(diagnosis);
    await restartServices(diagnosis);
    await verify();
  }
  const elapsedMs = clock.nowMs() - startMs;
  const needsRepair = diagnosis.findings.some(({ remedy }) => remedy !== "none");
  const healthy = options.dryRun === true ? !needsRepair : failed.size === 0;
  // The end of a service's outage is recorded as a recovery of its own.
  const isOwnRepair = diagnosis.findings.some(
    ({ problem, remedy }) => problem !== "unreachable" && remedy !== "none",
  );
  if (isOwnRepair && healthy)
    recovered(clock.nowMs(), elapsedMs, scopeKind(withoutTreeName(thread.view.topology, target)));
  return {
    target,
    dryRun: options.dryRun === true,
    plan: diagnosis.findings.slice(0, MAX_LISTED),
    found: diagnosis.findings.length,
    restarted: restarted,
    replaced: replaced,
    workers: [...replacedWorkers],
    contexts: [...contexts].map(([from, agents]) => ({ from, agents })),
    broughtHome: broughtHome,
    circuits: closedCircuits,
    failed: [...failed].slice(0, MAX_LISTED).map(([subject, why]) => ({ subject, why })),
    healthy,
    elapsedMs,
  };
}

function scopeKind(target: string): "agent" | "cluster" | "sector" {
  if (target.includes(":") || target.startsWith("spawned-")) return "agent";
  return target.includes("/agent-") ? "agent" : target.includes("/cluster-") ? "cluster" : "sector";
}
