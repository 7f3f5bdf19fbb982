import { type ControlSender, REQUEST_MS } from "../../actors/messaging/control-sender.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import {
  checkWholeNumber,
  InvalidOptionError,
  MeshError,
  MeshStoppedError,
} from "../../base/api/actor/errors.ts";
import type {
  GrowOptions,
  GrowResult,
  Scale,
  ScaleOptions,
  ScaleProgress,
  ScaleStatus,
  ShrinkOptions,
  ShrinkResult,
} from "../../base/api/services/scale-api.ts";
import { NOT_STARTED, VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import { clusterAddress } from "../../base/coordination/topology/address.ts";
import {
  type ClusterPlaces,
  groupByCluster,
  type PlacesView,
  planGrowth,
  planShrink,
  runsOf,
  splitAtClusters,
} from "../../base/coordination/topology/growth-plan.ts";
import { MAX_AGENTS } from "../../base/coordination/topology/shape.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import { type AgentRange, selectRange } from "../../operations/orchestrator/selection.ts";
import { drain } from "./draining.ts";
import { type AdmissionPorts, onboard, type Stability } from "./onboarding.ts";
import type { Population } from "./population.ts";

/** Limits on the lists in a result or status, and the number of example agents. */
const MAX_LISTED = 1_000;
const MAX_OUTSIDERS = 100;
/** How long `add` waits for the new keys of vacant slots, ms. */
const MAX_KEYS_WAIT_MS = 10_000;
const KEYS_POLL_MS = 50;
const EXAMPLES = 10;
/** Largest share of new agents that can be held back in a successful scale-up. */
const MAX_HELD_BACK = 0.05;
/** Maximum concurrent commands; each covers agents of one cluster. */
const ORDERS_AT_ONCE = 32;
/** Polling interval and timeout for agents whose workers did not answer, ms. */
const POLL_MS = 20;
const START_MS = 60_000;

const PHASES = {
  join: { action: "add", phase: "starting" },
  leave: { action: "remove", phase: "stopping" },
} as const;

/** The parts of the mesh that scaling uses. */
export interface ScalingPorts {
  readonly thread: ThreadContext;
  readonly population: Population;
  /** Whether an open operation or a revocation addresses this slot, so that it must stay vacant. */
  readonly isAddressed: (agent: number) => boolean;
  readonly requests: ControlSender;
  readonly later: Scheduler;
  /** Throws while the mesh is frozen. */
  readonly assertNotFrozen: (what: string) => void;
  readonly isFrozen: () => boolean;
  readonly isRunning: () => boolean;
  readonly inFlight: () => number;
  /** Start time of the oldest operation in flight, ms on the mesh clock; Infinity when there is none. */
  readonly oldestOperationMs: () => number;
}

/** Agents that the caller has already chosen. With several nodes, one plans for all. */
export interface Chosen {
  readonly chosen?: readonly number[];
}

/** Grows and shrinks a mesh while it runs; see {@link Scale}. */
export class Scaling implements Scale {
  readonly #ports: ScalingPorts;
  #progress: ScaleProgress | undefined;
  /** By joining agent: the conflicts that it has reported. */
  readonly #conflictsOf = new Map<number, number>();
  #watched: ReadonlySet<number> = new Set();

  constructor(ports: ScalingPorts) {
    this.#ports = ports;
  }

  get population(): Population {
    return this.#ports.population;
  }

  status(): ScaleStatus {
    const { population, thread } = this.#ports;
    const outsidePool = population.outsidePool();
    return {
      places: thread.view.topology.agents,
      agents: population.agents,
      vacant: population.vacant,
      outside: outsidePool.length,
      outsiders: outsidePool.slice(0, MAX_OUTSIDERS).map((agent) => population.addressOf(agent)),
      ...(this.#progress !== undefined && { under: this.#progress }),
    };
  }

  /** Records a conflict that an agent reported. */
  conflicted(agent: number): void {
    if (this.#watched.has(agent))
      this.#conflictsOf.set(agent, (this.#conflictsOf.get(agent) ?? 0) + 1);
  }

  /** The slots that {@link add} would fill. Throws MESH_NO_ROOM when too few are free. */
  joiners(count: number, within: string | undefined): readonly ClusterPlaces[] {
    this.#assertNoTree();
    checkWholeNumber("count", count, 1, MAX_AGENTS);
    const plan = planGrowth(this.#places, count, this.#rangeOf(within));
    const free = plan.reduce((sum, { agents }) => sum + agents.length, 0);
    if (free >= count) return plan;
    const { growth } = this.#ports.thread.view.topology;
    const fix =
      growth === 0
        ? "it was started without a reserve: start it with --growth N (topology.growth), and with --fresh if it has stored states"
        : `its reserve of ${growth} (topology.growth) has no more free slots`;
    throw new MeshError(
      "MESH_NO_ROOM",
      `scale: count: expected at most ${free}, the number of free slots in ${within ?? "the mesh"}, got ${count}; ${fix}`,
    );
  }

  #assertNoTree(): void {
    if (this.#ports.thread.view.topology.tree === undefined) return;
    const text =
      "scale: a tree has the agents that it declares; for a population that changes, give a group or role a max, and use add and remove";
    throw new MeshError("MESH_NO_ROOM", text);
  }

  /** The agents that {@link remove} would remove. Throws MESH_NO_ROOM when there are too few, or none would be left. */
  selectForRemoval(count: number, within: string | undefined): readonly ClusterPlaces[] {
    const { population } = this.#ports;
    this.#assertNoTree();
    checkWholeNumber("count", count, 1, MAX_AGENTS);
    const plan = planShrink(this.#places, count, this.#rangeOf(within), population.latest);
    const found = plan.reduce((sum, { agents }) => sum + agents.length, 0);
    if (found >= count && found !== population.agents) return plan;
    const most = within === undefined ? Math.max(0, found - 1) : found;
    throw new MeshError(
      "MESH_NO_ROOM",
      `scale: count: expected at most ${most}, because ${within ?? "the mesh"} has ${found} agents and one must ` +
        `be left in the mesh, got ${count}`,
    );
  }

  /** Records agents that any node added. They are removed first when the mesh shrinks. */
  remember(agents: readonly number[]): void {
    this.#ports.population.remember(agents);
  }

  /** The agents that are held back from the routing pool. */
  outsidePool(within: string | undefined): readonly number[] {
    const { from, to } = this.#rangeOf(within);
    return this.#ports.population.outsidePool(from, to);
  }

  async add(count: number, options: GrowOptions & Chosen = {}): Promise<GrowResult> {
    const { population } = this.#ports;
    const growth = readGrowth(options);
    const { chosen, within } = options;
    for (let ms = 0; ms < MAX_KEYS_WAIT_MS && this.#awaitsKeys(); ms += KEYS_POLL_MS)
      await this.#wait(KEYS_POLL_MS);
    const plan = chosen === undefined ? this.joiners(count, within) : this.#byCluster(chosen);
    const agents = plan.flatMap((cluster) => cluster.agents);
    const planned = this.#begin(count, plan, options);
    if (options.dryRun === true) return grown(planned(), "add");
    return this.#exclusively("add", options, async (tell) => {
      population.open(agents);
      await this.#sendCommand("join", agents, tell);
      return this.#admit("add", agents, growth, tell, planned);
    });
  }

  /** Whether a vacant slot is about to get new keys, because those of its last agent were revoked. */
  #awaitsKeys(): boolean {
    const { thread, population, isAddressed } = this.#ports;
    const { routes, topology } = thread.view;
    for (let agent = 0; agent < topology.agents; agent++)
      if (routes.isRevoked(agent) && population.isVacant(agent) && isAddressed(agent)) return true;
    return false;
  }

  #byCluster(agents: readonly number[]): readonly ClusterPlaces[] {
    return groupByCluster(this.#ports.thread.view.topology, agents);
  }

  async admit(options: GrowOptions & Chosen = {}): Promise<GrowResult> {
    const growth = readGrowth(options);
    const agents = options.chosen ?? this.outsidePool(options.within);
    const planned = this.#begin(agents.length, this.#byCluster(agents), options);
    if (options.dryRun === true) return grown(planned(), "admit");
    return this.#exclusively("admit", options, (tell) =>
      this.#admit("admit", agents, growth, tell, planned),
    );
  }

  async remove(count: number, options: ShrinkOptions & Chosen = {}): Promise<ShrinkResult> {
    const { population, thread } = this.#ports;
    const drainMs = checkWholeNumber("drainMs", options.drainMs ?? 30_000, 1, 86_400_000);
    const { chosen, within } = options;
    const plan =
      chosen === undefined ? this.selectForRemoval(count, within) : this.#byCluster(chosen);
    const agents = plan.flatMap((cluster) => cluster.agents);
    const planned = this.#begin(count, plan, options);
    if (options.dryRun === true)
      return { ...planned(), action: "remove", removed: 0, busy: [], complete: true };
    return this.#exclusively("remove", options, async (tell) => {
      const wait = (ms: number): Promise<void> => this.#wait(ms);
      const { quiet, busy } = await drain({ ...this.#ports, wait, tell }, agents, drainMs);
      const gone = await this.#sendCommand("leave", quiet, tell);
      await population.closed(gone);
      const left = [...busy, ...quiet.filter((agent) => !population.isVacant(agent))];
      population.keepOutside(left, false);
      const { queueDepth } = thread.view.registry;
      return {
        ...planned(),
        action: "remove" as const,
        removed: gone.length,
        busy: left
          .slice(0, MAX_LISTED)
          .map((agent) => ({ address: population.addressOf(agent), waiting: queueDepth[agent] })),
        complete: left.length === 0,
      };
    });
  }

  /** Runs one resize at a time, and only while the mesh is not frozen. */
  async #exclusively<T>(
    action: ScaleProgress["action"],
    { onProgress }: ScaleOptions,
    act: (tell: (progress: ScaleProgress) => void) => Promise<T>,
  ): Promise<T> {
    if (this.#progress !== undefined) {
      const { action: other, phase, done, total } = this.#progress;
      throw new MeshError(
        "MESH_SCALING",
        `scale: only one scaling runs at a time, and ${other} is ${phase}: ${done} of ${total} agents`,
      );
    }
    this.#ports.assertNotFrozen("scale");
    this.#progress = { action, phase: "starting", done: 0, total: 0, conflicts: 0 };
    try {
      return await act((progress) => {
        this.#progress = progress;
        onProgress?.(progress);
      });
    } finally {
      this.#progress = undefined;
      this.#watched = new Set();
      this.#conflictsOf.clear();
    }
  }

  async #admit(
    action: "add" | "admit",
    agents: readonly number[],
    stability: Stability,
    tell: (progress: ScaleProgress) => void,
    planned: () => Planned,
  ): Promise<GrowResult> {
    const { population } = this.#ports;
    this.#watched = new Set(agents);
    const conflicts = (): number => [...this.#conflictsOf.values()].reduce((sum, n) => sum + n, 0);
    const ports: AdmissionPorts = {
      ...this.#ports,
      conflictsOf: this.#conflictsOf,
      tell: (phase, done) =>
        tell({ action, phase, done, total: agents.length, conflicts: conflicts() }),
      wait: (ms) => this.#wait(ms),
    };
    const { admitted, heldBack, halted } = await onboard(ports, agents, stability);
    const { state } = this.#ports.thread.view.registry;
    return {
      ...grown(planned(), action),
      started: agents.filter((agent) => state[agent] !== NOT_STARTED).length,
      admitted,
      heldBack: [...heldBack]
        .slice(0, MAX_LISTED)
        .map(([agent, why]) => ({ address: population.addressOf(agent), why })),
      ...(halted !== undefined && { halted }),
      conflicts: conflicts(),
      complete: halted === undefined && agents.length - admitted <= MAX_HELD_BACK * agents.length,
    };
  }

  /**
   * Has the workers start these agents, or stop them permanently, and returns those for which that is done. The command
   * is repeated, because a worker may die before carrying it out.
   */
  async #sendCommand(
    verb: "join" | "leave",
    agents: readonly number[],
    tell: (progress: ScaleProgress) => void,
  ): Promise<readonly number[]> {
    const { requests, thread } = this.#ports;
    const { state } = thread.view.registry;
    const isDone = (agent: number): boolean =>
      verb === "join" ? state[agent] !== NOT_STARTED : state[agent] === VACANT_SLOT;
    let left = agents;
    for (let waitedMs = 0; left.length > 0 && waitedMs < START_MS; waitedMs += POLL_MS) {
      // A command covers the agents of one lead.
      const runs = runsOf(left).flatMap((run) => splitAtClusters(thread.view.topology, run));
      for (let first = 0; first < runs.length; first += ORDERS_AT_ONCE) {
        const batch = runs.slice(first, first + ORDERS_AT_ONCE);
        await Promise.all(
          batch.map((run) => requests.ask(run.from, { verb, ...run }, REQUEST_MS).catch(() => {})),
        );
        const done = agents.filter(isDone).length;
        tell({ ...PHASES[verb], done, total: agents.length, conflicts: 0 });
      }
      left = left.filter((agent) => !isDone(agent));
      if (left.length > 0) await this.#wait(POLL_MS);
    }
    return agents.filter(isDone);
  }

  /** Waits. Frozen time does not count, because agents then send no heartbeats and finish no work. */
  async #wait(ms: number): Promise<void> {
    const { later, isFrozen } = this.#ports;
    do {
      await pauseOn(later, isFrozen() ? POLL_MS : ms);
      if (!this.#ports.isRunning()) throw new MeshStoppedError();
    } while (isFrozen());
  }

  get #places(): PlacesView {
    const { population, thread, isAddressed } = this.#ports;
    const { topology, sectors } = thread.view;
    return {
      topology,
      isVacant: (agent) => population.isVacant(agent),
      isAddressed,
      loadOf: (sector) => sectors.meanImpedance[sector],
    };
  }

  #rangeOf(within: string | undefined): AgentRange {
    const { topology } = this.#ports.thread.view;
    if (within === undefined || within === "orchestrator") return { from: 0, to: topology.agents };
    const [range] = selectRange(topology, within);
    if (range.from < topology.agents) return range;
    throw new InvalidOptionError("within", within, "the address of a sector or a cluster");
  }

  /** A planned resize. Vacant slots and elapsed time are read when the result is called. */
  #begin(asked: number, plan: readonly ClusterPlaces[], options: ScaleOptions): () => Planned {
    const { population, thread, inFlight } = this.#ports;
    const { clock } = thread.ports;
    const { topology } = thread.view;
    const beganMs = clock.nowMs();
    const agents = plan.flatMap((cluster) => cluster.agents);
    const before = inFlight();
    return () => ({
      dryRun: options.dryRun === true,
      asked,
      clusters: plan.map(({ cluster, agents, whole }) => ({
        cluster: clusterAddress(topology, cluster),
        agents: agents.length,
        whole,
      })),
      examples: agents.slice(0, EXAMPLES).map((agent) => population.addressOf(agent)),
      inFlight: before,
      vacant: population.vacant,
      elapsedMs: clock.nowMs() - beganMs,
    });
  }
}

type Planned = Pick<
  GrowResult,
  "dryRun" | "asked" | "clusters" | "examples" | "inFlight" | "vacant" | "elapsedMs"
>;

/** The result of growth in which no agent has started. */
function grown(planned: Planned, action: "add" | "admit"): GrowResult {
  const counts = { started: 0, admitted: 0, heldBack: [], conflicts: 0 };
  return { ...planned, action, ...counts, complete: true };
}

function readGrowth({ stableBeats = 3, timeoutMs = 600_000 }: GrowOptions): Stability {
  return {
    beats: checkWholeNumber("stableBeats", stableBeats, 1, 1_000),
    timeoutMs: checkWholeNumber("timeoutMs", timeoutMs, 1, 86_400_000),
  };
}
