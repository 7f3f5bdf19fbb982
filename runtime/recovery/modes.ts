import { InvalidOptionError, MeshError, MeshStoppedError } from "../../actors/errors.ts";
import type { Log } from "../../actors/ports.ts";
import { ACTIVE } from "../../coordination/agent-state.ts";
import {
  MODES,
  type ModeLimits,
  ModeWatch,
  type OperatingMode,
  rankOf,
} from "../../coordination/operating-mode.ts";
import { RouteMark, type RouteTable } from "../../coordination/routes.ts";
import { HEALTHY_ACTIVE_RATE } from "../../coordination/summary.ts";
import type { Incident } from "../api/incident-api.ts";
import type { ModeEvent, ModeStatus, Modes, OperatorOptions } from "../api/mode-api.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";
import { countFinished, countIsolated, isMember } from "../inspection/agent-counts.ts";

/** Operations that wait for a better mode; one more is refused. */
const MAX_QUEUED = 256;
/** Operations that wait for a person's consent; one more is refused. */
const MAX_APPROVALS = 64;
/** What of a mesh is mesh-wide: more than this share of its agents. */
const WIDE_SHARE = 0.5;
/** From this mode on people are alerted and the state is preserved. */
const SEVERE = rankOf("DEGRADED_SEVERE");

/** What modes need of their mesh. */
export interface ModePorts {
  readonly dispatcher: Dispatcher;
  readonly routes: RouteTable;
  readonly log: Log;
  readonly operators: OperatorOptions;
  readonly onEvent: (event: ModeEvent) => void;
  readonly onIncident: (incident: Incident) => void;
}

/** An operation that wants to begin. */
export interface Wish {
  readonly operation: string;
  /** Agents that it names; asked only where it matters. */
  readonly agents: () => number;
  readonly priority: number;
  /** One message to each of many agents, so that the limit on these holds. */
  readonly scatters: boolean;
  readonly signal: AbortSignal | undefined;
}

interface Waiting {
  readonly wish: Wish;
  readonly begin: () => void;
  readonly refuse: (error: unknown) => void;
  readonly forget: () => void;
}

/** The operating mode on main: it follows the count of active agents, and keeps each restriction of spec 6.3. */
export class MeshModes implements Modes {
  readonly #ports: ModePorts;
  #watch = new ModeWatch();
  #forced = false;
  #sinceMs: number;
  #activeRate = 1;
  #isolatedRate = 0;
  #agents: number;
  #queue: Waiting[] = [];
  #approvals = 0;
  /** Aborts when the mode ends, or the mesh: what a person was asked in it is then no question any more. */
  #term = new AbortController();
  #stopped = false;
  /** Has all nodes take a mode, where the mesh has several; resolves when this one has. */
  spread: ((mode: OperatingMode, forced: boolean) => Promise<unknown>) | undefined;
  /** Whether the counts of active agents decide here; of several nodes only one decides. */
  leads: () => boolean = () => true;
  /** Ends operations that are planned for a moment that has not come. */
  callOff: ((reason: MeshError) => void) | undefined;

  constructor(ports: ModePorts) {
    this.#ports = ports;
    this.#sinceMs = ports.dispatcher.ports.clock.nowMs();
    const { agents, growth } = ports.dispatcher.view.topology;
    this.#agents = agents - growth;
  }

  get mode(): OperatingMode {
    return this.#watch.mode;
  }

  get limits(): ModeLimits {
    return MODES[rankOf(this.mode)].limits;
  }

  /** Follows the counts of this moment; called about once a second. */
  tick(active: number, total: number): void {
    this.#activeRate = total > 0 ? active / total : 0;
    this.#agents = total;
    this.#isolatedRate = total > 0 ? countIsolated(this.#ports.dispatcher.view) / total : 0;
    // An agent that has stopped itself is no outage.
    const well = active < total ? active + countFinished(this.#ports.dispatcher.view) : active;
    const from = this.mode;
    const isDue =
      !this.#forced &&
      this.leads() &&
      this.#watch.look(well, total, this.#nowMs(), this.#isolatedRate > WIDE_SHARE);
    if (isDue) this.#changed(from);
    if (this.limits.healthyOnly) this.#markSectors();
  }

  status(): ModeStatus {
    const rank = rankOf(this.mode);
    return {
      mode: this.mode,
      description:
        this.#isolatedRate > WIDE_SHARE
          ? "Circuit breakers refuse most traffic"
          : MODES[rank].description,
      restrictions: restrictionsOf(rank),
      sinceMs: this.#sinceMs,
      activeRate: this.#activeRate,
      ...(this.#isolatedRate > 0 && { isolatedRate: this.#isolatedRate }),
      forced: this.#forced,
      queued: this.#queue.length,
    };
  }

  async set(mode: OperatingMode): Promise<ModeStatus> {
    checkMode(mode);
    return this.#decide(mode, true);
  }

  async auto(): Promise<ModeStatus> {
    return this.#decide(this.mode, false);
  }

  async #decide(mode: OperatingMode, forced: boolean): Promise<ModeStatus> {
    if (this.spread === undefined) this.take(mode, forced);
    else await this.spread(mode, forced);
    return this.status();
  }

  /** Takes a mode that was decided: by an operator (`forced`), or at another node. */
  take(mode: OperatingMode, forced: boolean): void {
    checkMode(mode);
    const from = this.mode;
    this.#forced = forced;
    if (this.#watch.force(mode)) this.#changed(from);
  }

  /** Options whose timeout nobody has chosen, with the timeout of the mode (spec 6.3 "increase retry timeouts"). */
  patient<O extends { readonly timeoutMs?: number }>(options: O | undefined, usualMs: number): O {
    const { patience } = this.limits;
    if (patience === 1 || options?.timeoutMs !== undefined) return options as O;
    return { ...options, timeoutMs: usualMs * patience } as O;
  }

  /**
   * Whether a single message from outside may be sent. Only an operator's EMERGENCY halts these: that other agents are
   * away is no reason to refuse a message, which is either handled or waits in its mailbox.
   */
  admits(priority: number): boolean {
    const { halted, background } = this.limits;
    return priority === 3 || (!(halted && this.#forced) && (background || priority > 0));
  }

  /** Whether the mesh may begin work of this priority by itself; what may not waits for a better mode. */
  letsBegin(priority: number): boolean {
    const { halted, leastPriority, background } = this.limits;
    return !halted && priority >= leastPriority && (background || priority > 0);
  }

  /** MeshError MESH_MODE when a single message from outside may not be sent; else undefined. */
  refusalOf(priority: number): MeshError | undefined {
    if (this.admits(priority)) return undefined;
    return this.#refusal(`messages of priority ${priority} are off`);
  }

  /** Begins the work when the mode allows it: at once, later, after a person's consent, or never (MESH_MODE). */
  async run<T>(wish: Wish, work: () => Promise<T>): Promise<T> {
    if (this.mode === "FULL") return work();
    if (this.#stopped) throw new MeshStoppedError();
    const { maxScatter, leastPriority, approval, halted } = this.limits;
    const { operation, priority } = wish;
    if (!this.limits.background && priority === 0)
      throw this.#refusal(`${operation}: background work (priority 0) is off`);
    const agents = wish.agents();
    if (wish.scatters && agents > maxScatter) {
      const most = `at most ${maxScatter} agents at once`;
      throw this.#refusal(`${operation}: expected ${most}, got ${agents}`);
    }
    if (priority < leastPriority) {
      if (leastPriority === 3) throw this.#refusal(`${operation}: only priority 3 goes on`);
      await this.#waitForBetter(wish);
      return this.run(wish, work);
    }
    const wide = agents > WIDE_SHARE * this.#agents;
    const mayBegin = !(halted || (approval && wide)) || (await this.#isApproved(wish, agents));
    return mayBegin ? work() : this.run(wish, work);
  }

  /** The mesh stops: what waits is refused. */
  abandon(): void {
    this.#stopped = true;
    for (const { refuse, forget } of this.#queue.splice(0)) {
      forget();
      refuse(new MeshStoppedError());
    }
    this.#term.abort();
  }

  #nowMs(): number {
    return this.#ports.dispatcher.ports.clock.nowMs();
  }

  #refusal(sentence: string): MeshError {
    return new MeshError("MESH_MODE", `${sentence} in mode ${this.mode}`);
  }

  #waitForBetter(wish: Wish): Promise<void> {
    if (this.#queue.length >= MAX_QUEUED)
      throw this.#refusal(`${wish.operation}: ${MAX_QUEUED} operations wait already`);
    wish.signal?.throwIfAborted();
    return new Promise((begin, refuse) => {
      const abort = (): void => {
        this.#queue = this.#queue.filter((other) => other !== waiting);
        refuse(wish.signal?.reason);
      };
      const forget = (): void => wish.signal?.removeEventListener("abort", abort);
      const waiting: Waiting = { wish, begin, refuse, forget };
      this.#queue.push(waiting);
      wish.signal?.addEventListener("abort", abort, { once: true });
    });
  }

  /** Waits for a person's consent; false when the mode has changed first. MESH_APPROVAL when it is refused. */
  async #isApproved(
    { operation, priority, signal: wanted }: Wish,
    agents: number,
  ): Promise<boolean> {
    wanted?.throwIfAborted();
    const { approve } = this.#ports.operators;
    const what = `${operation} on ${agents} agents needs a person's consent`;
    if (approve === undefined)
      throw new MeshError("MESH_APPROVAL", `${what} in mode ${this.mode}: nobody can be asked`);
    if (this.#approvals >= MAX_APPROVALS)
      throw this.#refusal(`${what}: ${MAX_APPROVALS} others wait for one already`);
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
    const { routes, log, onEvent } = this.#ports;
    const to = this.mode;
    const rank = rankOf(to);
    const atMs = this.#nowMs();
    this.#sinceMs = atMs;
    routes.setMode(rank);
    this.#markSectors();
    const activeRate = this.#activeRate;
    const alert = rank >= SEVERE;
    const sentence = `mode: ${from} → ${to}`;
    const facts = { event: "OPERATIONAL_MODE", from, to, activeRate, forced: this.#forced };
    if (alert) log.error(facts, `${sentence}; operators are needed`);
    else log.warn(facts, sentence);
    const restrictions = restrictionsOf(rank);
    onEvent({ from, to, atMs, activeRate, forced: this.#forced, restrictions, alert });
    // Where several nodes take it, one tells people.
    if (alert && rank > rankOf(from) && this.leads()) this.#alert(to, atMs);
    // It was planned when nobody had to consent to it.
    if (this.limits.halted) this.callOff?.(this.#refusal("what was planned is called off"));
    this.#release();
  }

  /** Tells people, and has the state preserved before anything else happens to it. */
  #alert(mode: OperatingMode, atMs: number): void {
    const { onIncident, operators } = this.#ports;
    const tell = (error: string): void =>
      onIncident({ atMs, subject: "orchestrator", error, decision: "escalate", delayMs: 0 });
    const share = `${(this.#activeRate * 100).toFixed(1)} % of the agents are active`;
    tell(`mode ${mode}: ${share}; ${MODES[rankOf(mode)].restrictions.join("; ")}`);
    if (operators.preserve === undefined) {
      tell(`mode ${mode}: the state is not preserved, for nothing was given to preserve it with`);
      return;
    }
    operators.preserve(mode).catch((error) => {
      tell(`mode ${mode}: the state could not be preserved: ${(error as Error).message}`);
    });
  }

  /** Lets begin what the mode allows now, in the order in which it came; each is looked at again, as are the asked. */
  #release(): void {
    const { leastPriority } = this.limits;
    const free = this.#queue.filter(({ wish }) => wish.priority >= leastPriority);
    this.#queue = this.#queue.filter(({ wish }) => wish.priority < leastPriority);
    for (const { begin, forget } of free) {
      forget();
      begin();
    }
    const term = this.#term;
    this.#term = new AbortController();
    term.abort();
  }

  /** Keeps operations from sectors that are not healthy, where the mode wants that and there are others. */
  #markSectors(): void {
    const { routes, dispatcher } = this.#ports;
    const { view } = dispatcher;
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
    const choosy = this.limits.healthyOnly && healthy.includes(true);
    for (let sector = 0; sector < sectors; sector++) {
      const from = sector * agentsPerSector;
      routes.setMark(from, agentsPerSector, RouteMark.UNHEALTHY, choosy && !healthy[sector]);
    }
  }
}

/** What a promise gives; undefined when the signal aborts first, whether or not the promise heeds it. */
function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const leave = (): void => resolve(undefined);
    signal.addEventListener("abort", leave, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", leave));
  });
}

/** What comes out of a file or from another node may be no mode. */
function checkMode(mode: OperatingMode): void {
  if (rankOf(mode) < 0)
    throw new InvalidOptionError("mode", mode, `one of ${MODES.map((m) => m.mode).join(", ")}`);
}

function restrictionsOf(rank: number): readonly string[] {
  return MODES.slice(0, rank + 1).flatMap(({ restrictions }) => restrictions);
}
