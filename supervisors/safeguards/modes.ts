import {
  countExpectedInactive,
  countFreeNamedRows,
  countIsolated,
  isMember,
} from "../../actors/thread/census.ts";
import { InvalidOptionError, MeshError, MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { ModeStatus, Modes } from "../../base/api/services/mode-api.ts";
import { ACTIVE } from "../../base/coordination/registry/agent-state.ts";
import { HEALTHY_ACTIVE_RATE } from "../../base/coordination/registry/summary.ts";
import { RouteMark } from "../../base/coordination/routing/routes.ts";
import {
  MODES,
  type ModeLimits,
  ModeWatch,
  type OperatingMode,
  rankOf,
} from "../../base/coordination/safeguards/operating-mode.ts";
import { toDateMs } from "../../base/platform/dates.ts";
import { unlessAborted } from "../../base/platform/until-aborted.ts";
import type { OperationRequest } from "../../operations/orchestrator/operation-attempt.ts";
import type { SafeguardPorts } from "./safeguard-ports.ts";

/** Default timeout of an operation, ms. The operating mode may extend it. */
export const USUAL_TIMEOUT_MS = 5_000;

/** Maximum operations waiting for a better mode; further ones are refused. */
const MAX_QUEUED = 256;
/** Maximum operations waiting for human approval; further ones are refused. */
const MAX_APPROVALS = 64;
/** The longest delay of a timer, ms. */
const MAX_TIMER_MS = 2 ** 31 - 1;
/** An operation or isolation that covers more than this share of the agents counts as mesh-wide. */
const WIDE_SHARE = 0.5;
/** In this mode and worse ones, operators are alerted and the state is saved. */
const SEVERE = rankOf("DEGRADED_SEVERE");
/** With fewer agents unavailable, a mode that no operator has set is only reported: one of four must not halt the others. */
const MIN_UNAVAILABLE = 10;
const ALL_ACTIVE = { unreachable: 0, finished: 0, blocked: 0 } as const;

/** The operating mode, on main. It follows the share of active agents and enforces each mode's restrictions. */
export class MeshModes implements Modes {
  readonly #ports: SafeguardPorts;
  #watch = new ModeWatch();
  #forced = false;
  #sinceMs: number;
  #activeRate = 1;
  #isolatedRate = 0;
  #unreachable = 0;
  #hasBlocked = false;
  /** Agents that are down, or behind an open breaker. */
  #unavailable = 0;
  /** The rank of the mode whose restrictions apply. */
  #enforced = 0;
  #agents: number;
  /** The work that waits for a better mode, in order: the function that ends its wait, and its priority. */
  readonly #queue = new Map<() => void, number>();
  #approvals = 0;
  /** Aborts when the mode changes or the mesh stops, which withdraws pending approval requests. */
  #term = new AbortController();
  #stopped = false;

  constructor(ports: SafeguardPorts) {
    this.#ports = ports;
    this.#sinceMs = ports.nowMs();
    const { agents, growth } = ports.thread.view.topology;
    this.#agents = agents - growth;
  }

  get mode(): OperatingMode {
    return this.#watch.mode;
  }

  get limits(): ModeLimits {
    return MODES[this.#enforced].limits;
  }

  /** Updates the mode from the current counts; called about once a second. */
  tick(active: number, total: number): void {
    const { view } = this.#ports.thread;
    // A free row is capacity, which keeps one failed agent among few loaded ones from restricting the mesh. It is no
    // agent, so the reported share leaves it out.
    const free = countFreeNamedRows(view);
    this.#activeRate =
      total > free ? Math.max(0, active - free) / (total - free) : Number(total > 0);
    this.#agents = total;
    const isolated = countIsolated(view);
    this.#isolatedRate = total > 0 ? isolated / total : 0;
    // Restricting the mesh would not bring back an agent that has stopped itself, whose device is offline or whose worker is blocked.
    const { unreachable, finished, blocked } =
      active < total ? countExpectedInactive(view) : ALL_ACTIVE;
    const well = Math.min(total, active + unreachable + finished + blocked);
    this.#unreachable = unreachable;
    this.#hasBlocked = blocked > 0;
    this.#unavailable = Math.max(total - well, isolated);
    const from = this.mode;
    const isDue =
      !this.#forced &&
      this.#ports.peers.isLeader() &&
      this.#watch.update(well, total, this.#ports.nowMs(), this.#isolatedRate > WIDE_SHARE);
    if (isDue) this.#changed(from);
    else this.#enforceIfDue();
    if (this.limits.healthyOnly) this.#markSectors();
  }

  status(): ModeStatus {
    const rank = rankOf(this.mode);
    return {
      mode: this.mode,
      description: this.#describe(rank),
      restrictions: restrictionsOf(this.#enforced),
      sinceMs: toDateMs(this.#ports.thread.ports.clock, this.#sinceMs),
      activeRate: this.#activeRate,
      ...(this.#isolatedRate > 0 && { isolatedRate: this.#isolatedRate }),
      ...(this.#unreachable > 0 && { unreachable: this.#unreachable }),
      forced: this.#forced,
      queued: this.#queue.size,
    };
  }

  #describe(rank: number): string {
    if (this.#isolatedRate > WIDE_SHARE) return "Most agents are behind open circuit breakers";
    if (rank === 0 && this.#hasBlocked)
      return "No restrictions, but a worker is blocked in a native call";
    if (rank === 0 && this.#unreachable > 0)
      return "No restrictions, but some agents are unreachable";
    return MODES[rank].description;
  }

  async set(mode: OperatingMode): Promise<ModeStatus> {
    checkMode(mode);
    return this.#decide(mode, true);
  }

  async auto(): Promise<ModeStatus> {
    return this.#decide(this.mode, false);
  }

  async #decide(mode: OperatingMode, forced: boolean): Promise<ModeStatus> {
    const published = this.#ports.peers.publishMode(mode, forced);
    if (published === undefined) this.take(mode, forced);
    else await published;
    return this.status();
  }

  /** Applies a mode chosen by an operator (`forced`) or by another node. */
  take(mode: OperatingMode, forced: boolean): void {
    checkMode(mode);
    const from = this.mode;
    this.#forced = forced;
    if (this.#watch.force(mode)) this.#changed(from);
    else this.#enforceIfDue();
  }

  /** Scales the default timeout for the current mode. A timeout that the caller chose is left alone. */
  withScaledTimeout<O extends { readonly timeoutMs?: number }>(
    options: O | undefined,
    usualMs: number,
  ): O {
    if (this.#enforced === 0 || options?.timeoutMs !== undefined) return options as O;
    return { ...options, timeoutMs: usualMs * this.limits.patience } as O;
  }

  /**
   * Whether a single outside message may be sent. Only an EMERGENCY set by an operator halts these. Other agents being
   * down is no reason to refuse a message, which is either handled or waits in its mailbox.
   */
  admits(priority: number): boolean {
    const { halted, background } = this.limits;
    return priority === 3 || (!(halted && this.#forced) && (background || priority > 0));
  }

  /** Whether the mesh may start its own work at this priority. Other work waits for a better mode. */
  allowsInternalWork(priority: number): boolean {
    const { halted, leastPriority, background } = this.limits;
    return !halted && priority >= leastPriority && (background || priority > 0);
  }

  /** The MESH_MODE error if a single outside message may not be sent; otherwise undefined. */
  refusalOf(priority: number): MeshError | undefined {
    if (this.admits(priority)) return undefined;
    return this.#refusal(`messages of priority ${priority} are off`);
  }

  /**
   * Starts the work when the mode allows it: immediately, later, after human approval, or never (MESH_MODE). `work` gets
   * what is left of the timeout that the caller chose, if it had to wait.
   */
  async run<T>(request: OperationRequest, work: (leftMs?: number) => Promise<T>): Promise<T> {
    if (this.#needOf(request) === "nothing") return work();
    const { nowMs, later } = this.#ports;
    const { operation, timeoutMs, usualMs = USUAL_TIMEOUT_MS, signal } = request;
    const startedMs = nowMs();
    const timeout = new AbortController();
    const limitMs = timeoutMs ?? usualMs * this.limits.patience;
    const expire = (): void =>
      timeout.abort(this.#refusal(`${operation}: it could not begin within ${limitMs} ms`));
    const cancel = later(Math.min(limitMs, MAX_TIMER_MS), expire);
    const limited = AbortSignal.any(
      signal === undefined ? [timeout.signal] : [signal, timeout.signal],
    );
    try {
      // A default timeout is too short for a person, whose question has its own limit.
      await this.#admit(request, limited, timeoutMs === undefined ? signal : limited);
    } finally {
      cancel();
    }
    if (timeoutMs === undefined) return work();
    return work(Math.max(1, Math.floor(timeoutMs - (nowMs() - startedMs))));
  }

  /** Resolves when the work may begin. The signals end the two kinds of wait. */
  async #admit(
    request: OperationRequest,
    recovery: AbortSignal,
    consent: AbortSignal | undefined,
  ): Promise<void> {
    for (let need = this.#needOf(request); need !== "nothing"; need = this.#needOf(request)) {
      if (need === "recovery") await this.#waitForRecovery({ ...request, signal: recovery });
      else if (await this.#isApproved({ ...request, signal: consent })) return;
    }
  }

  /** What the work has to wait for. Throws if the mode refuses it. */
  #needOf(request: OperationRequest): "nothing" | "recovery" | "approval" {
    if (this.#enforced === 0) return "nothing";
    if (this.#stopped) throw new MeshStoppedError();
    const { maxScatter, leastPriority, approval, halted } = this.limits;
    const { operation, priority } = request;
    if (!this.limits.background && priority === 0)
      throw this.#refusal(`${operation}: background work (priority 0) is off`);
    const agents = request.agents();
    if (request.scatters && agents > maxScatter) {
      const most = `at most ${maxScatter} agents at once`;
      throw this.#refusal(`${operation}: expected ${most}, got ${agents}`);
    }
    if (priority < leastPriority) {
      if (leastPriority === 3) throw this.#refusal(`${operation}: only priority 3 is allowed`);
      return "recovery";
    }
    const wide = agents > WIDE_SHARE * this.#agents;
    return halted || (approval && wide) ? "approval" : "nothing";
  }

  /** Rejects all waiting work; called when the mesh stops. */
  abandon(): void {
    this.#stopped = true;
    for (const endWait of this.#queue.keys()) endWait();
    this.#term.abort();
  }

  #refusal(message: string): MeshError {
    return new MeshError("MESH_MODE", `${message} in mode ${this.mode}`);
  }

  #waitForRecovery({ operation, priority, signal }: OperationRequest): Promise<void> {
    if (this.#queue.size >= MAX_QUEUED)
      throw this.#refusal(`${operation}: ${MAX_QUEUED} operations wait already`);
    signal?.throwIfAborted();
    return new Promise((resolve, reject) => {
      const endWait = (): void => {
        this.#queue.delete(endWait);
        signal?.removeEventListener("abort", endWait);
        if (signal?.aborted) reject(signal.reason);
        else resolve();
      };
      this.#queue.set(endWait, priority);
      signal?.addEventListener("abort", endWait);
    });
  }

  /** Waits for human approval; false if the mode changes first. Rejects with MESH_APPROVAL if it is refused. */
  async #isApproved(request: OperationRequest): Promise<boolean> {
    const { operation, priority, signal: wanted } = request;
    const agents = request.agents();
    wanted?.throwIfAborted();
    const { approve } = this.#ports.operators;
    const what = `${operation} on ${agents} agents needs a person's consent`;
    if (approve === undefined)
      throw new MeshError(
        "MESH_APPROVAL",
        `${what} in mode ${this.mode}: no approver is configured`,
      );
    if (this.#approvals >= MAX_APPROVALS)
      throw this.#refusal(
        `${what}: ${MAX_APPROVALS} other operations are already awaiting approval`,
      );
    const term = this.#term.signal;
    const signal = wanted === undefined ? term : AbortSignal.any([wanted, term]);
    this.#approvals++;
    try {
      const asked = approve({ operation, agents, priority, mode: this.mode, signal });
      const granted = await unlessAborted(asked, signal);
      wanted?.throwIfAborted();
      if (this.#stopped) throw new MeshStoppedError();
      if (term.aborted) return false;
      if (granted !== true) throw new MeshError("MESH_APPROVAL", `${what}: it was refused`);
      return true;
    } finally {
      this.#approvals--;
    }
  }

  #changed(from: OperatingMode): void {
    const { log, listeners } = this.#ports;
    const to = this.mode;
    const rank = rankOf(to);
    const atMs = this.#ports.nowMs();
    this.#sinceMs = atMs;
    this.#enforce();
    const activeRate = this.#activeRate;
    const forced = this.#forced;
    const alert = rank >= SEVERE;
    const message = `mode: ${from} → ${to}`;
    const facts = { event: "OPERATIONAL_MODE", from, to, activeRate, forced };
    if (alert) log.error(facts, `${message}; operators are needed`);
    else log.warn(facts, message);
    const restrictions = restrictionsOf(this.#enforced);
    const dateMs = toDateMs(this.#ports.thread.ports.clock, atMs);
    listeners.emit("mode", { from, to, atMs: dateMs, activeRate, forced, restrictions, alert });
    // With several nodes, only one raises the alert.
    if (alert && rank > rankOf(from) && this.#ports.peers.isLeader()) this.#alert(to, atMs);
    this.#reviewWork();
  }

  get #dueRank(): number {
    return this.#forced || this.#unavailable >= MIN_UNAVAILABLE ? rankOf(this.mode) : 0;
  }

  /** The restrictions can begin or end while the mode stays. */
  #enforceIfDue(): void {
    if (this.#enforced === this.#dueRank) return;
    this.#enforce();
    this.#reviewWork();
  }

  #enforce(): void {
    this.#enforced = this.#dueRank;
    this.#ports.routes.setMode(this.#enforced);
    this.#markSectors();
  }

  /** Applies new restrictions to the work that is scheduled or waits. */
  #reviewWork(): void {
    // Scheduled operations were admitted when they needed no approval.
    if (this.limits.halted)
      this.#ports.cancelScheduled(this.#refusal("scheduled operations are cancelled"));
    this.#release();
  }

  /** Alerts operators, and saves the state before anything else happens to it. */
  #alert(mode: OperatingMode, atMs: number): void {
    const { onIncident, operators } = this.#ports;
    const tell = (text: string): void => {
      const error = `mode ${mode}: ${text}`;
      onIncident({ atMs, subject: "orchestrator", error, decision: "escalate", delayMs: 0 });
    };
    const share = `${(this.#activeRate * 100).toFixed(1)} % of the agents are active`;
    tell([share, ...MODES[this.#enforced].restrictions].join("; "));
    if (operators.preserve === undefined)
      tell("the state is not preserved, because no destination is configured");
    operators
      .preserve?.(mode)
      .catch(({ message }) => tell(`the state could not be preserved: ${message}`));
  }

  /** Releases the queued work that the mode now allows, in order. It is checked again, as are pending approvals. */
  #release(): void {
    for (const [endWait, priority] of this.#queue)
      if (priority >= this.limits.leastPriority) endWait();
    const term = this.#term;
    this.#term = new AbortController();
    term.abort();
  }

  /** Keeps operations away from unhealthy sectors, if the mode requires that and a healthy sector exists. */
  #markSectors(): void {
    const { routes, thread } = this.#ports;
    const { view } = thread;
    const { sectors, agentsPerSector } = view.topology;
    const healthy: boolean[] = [];
    for (let sector = 0; sector < sectors; sector++) {
      let active = 0;
      let missing = 0;
      const from = sector * agentsPerSector;
      for (let row = from; row < from + agentsPerSector; row++)
        if (view.registry.state[row] === ACTIVE) active++;
        else if (isMember(view, row)) missing++;
      healthy.push(active > HEALTHY_ACTIVE_RATE * (active + missing));
    }
    const isHealthyOnly = this.limits.healthyOnly && healthy.includes(true);
    for (let sector = 0; sector < sectors; sector++) {
      const from = sector * agentsPerSector;
      routes.setMark(from, agentsPerSector, RouteMark.UNHEALTHY, isHealthyOnly && !healthy[sector]);
    }
  }
}

/** A value from a file or another node may not be a valid mode. */
function checkMode(mode: OperatingMode): void {
  if (rankOf(mode) < 0)
    throw new InvalidOptionError("mode", mode, `one of ${MODES.map((m) => m.mode).join(", ")}`);
}

function restrictionsOf(rank: number): readonly string[] {
  return MODES.slice(0, rank + 1).flatMap(({ restrictions }) => restrictions);
}
