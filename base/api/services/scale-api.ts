/** Types of `mesh.scale`, which adds and removes agents while the mesh runs. */

/** The capacity of the mesh and how much of it is used. */
export interface ScaleStatus {
  /** Maximum number of agents that the topology has room for. */
  readonly places: number;
  /** Agents that exist, including those outside the routing pool. */
  readonly agents: number;
  /** Free places: the number of agents that can be added. */
  readonly vacant: number;
  /** Agents that traffic is routed around because they are not stable yet, were held back, or are leaving. */
  readonly outside: number;
  /** The addresses of up to 100 of the agents that traffic is routed around. */
  readonly outsiders: readonly string[];
  /** The change in progress; absent if there is none. */
  readonly under?: ScaleProgress;
}

/** The progress of a scaling change. */
export interface ScaleProgress {
  readonly action: "add" | "admit" | "remove";
  readonly phase: "starting" | "stabilizing" | "admitting" | "draining" | "stopping";
  /** Agents that have completed this phase, out of `total`. */
  readonly done: number;
  readonly total: number;
  /** Conflicts that the new agents have reported so far. */
  readonly conflicts: number;
}

/** Options of all scaling changes. */
export interface ScaleOptions {
  /** Reports the plan without changing anything. */
  readonly dryRun?: boolean;
  /** Limits the change to the sector or cluster with this address. Default: the whole mesh. */
  readonly within?: string;
  /** Called with the progress, at most a few times a second. */
  readonly onProgress?: (progress: ScaleProgress) => void;
}

/** Options of `mesh.scale.add` and `mesh.scale.admit`. */
export interface GrowOptions extends ScaleOptions {
  /** Consecutive heartbeats with nearly constant impedance before an agent counts as stable, 1–1,000. Default 3. */
  readonly stableBeats?: number;
  /** How long the agents have to become stable, ms, 1–86,400,000. Default 10 minutes. */
  readonly timeoutMs?: number;
}

/** Options of `mesh.scale.remove`. */
export interface ShrinkOptions extends ScaleOptions {
  /** How long the agents have to drain their mailboxes, ms, 1–86,400,000. Default 30 s. */
  readonly drainMs?: number;
}

/** A cluster that agents are added to or removed from. */
export interface ScaledCluster {
  /** The cluster's address, such as `sector-7/cluster-11`. */
  readonly cluster: string;
  readonly agents: number;
  /** The cluster was empty before an addition, or is empty after a removal. */
  readonly whole: boolean;
}

/** The plan of an addition or a removal. */
interface ScalePlan {
  readonly dryRun: boolean;
  readonly asked: number;
  /** In the order in which they are filled or emptied. */
  readonly clusters: readonly ScaledCluster[];
  /** Addresses of the first 10 agents. */
  readonly examples: readonly string[];
  /** Messages in flight in the mesh when the change began. */
  readonly inFlight: number;
  /** Free places after the change, or after it would be made in a dry run. */
  readonly vacant: number;
  readonly elapsedMs: number;
}

/** What `mesh.scale.add` and `mesh.scale.admit` did. */
export interface GrowResult extends ScalePlan {
  readonly action: "add" | "admit";
  /** Agents that have started. */
  readonly started: number;
  /** Agents that now receive traffic. */
  readonly admitted: number;
  /** The first 1,000 agents that are running but routed around, with the reasons. */
  readonly heldBack: readonly { readonly address: string; readonly why: string }[];
  /** Why admission halted; absent if all stable agents were admitted. */
  readonly halted?: string;
  /** Conflicts that the new agents reported during admission. */
  readonly conflicts: number;
  /**
   * Whether the scale-up succeeded: admission did not halt, and at most 5% of the agents are held back. For a dry run,
   * whether it is possible.
   */
  readonly complete: boolean;
}

/** What `mesh.scale.remove` did. */
export interface ShrinkResult extends ScalePlan {
  readonly action: "remove";
  /** Agents that have stopped. */
  readonly removed: number;
  /** The first 1,000 agents that did not drain in time. They stay and receive traffic again. */
  readonly busy: readonly { readonly address: string; readonly waiting: number }[];
  readonly complete: boolean;
}

/**
 * The size of a mesh, while it runs. One change at a time: a second one is refused with MESH_SCALING.
 *
 * A frozen mesh refuses changes with MESH_FROZEN. A vacant place is in no selection or count, and a message to it
 * becomes the dead letter `unknown-actor`.
 */
export interface Scale {
  /** The mesh's capacity and current size, read from shared memory. */
  status(): ScaleStatus;
  /**
   * Adds `count` agents: first to clusters with free places, then to new clusters in the least loaded sectors. Traffic
   * is routed around each one until it has heartbeats, answers, and has a profile that is stable or no worse than its
   * class. Agents that are held back do not delay the others. MeshError MESH_NO_ROOM if there are too few free places.
   *
   * New agents can be addressed directly at once. They are admitted in steps of 10, 25, 50 and 100%, a heartbeat apart.
   * One that reports a conflict meanwhile is routed around again, and admission halts when over 5% do. A mesh that
   * starts from a mesh snapshot or a journal admits all the agents that it had, including those held back.
   */
  add(count: number, options?: GrowOptions): Promise<GrowResult>;
  /** Retries admission for all agents that were held back. */
  admit(options?: GrowOptions): Promise<GrowResult>;
  /**
   * Removes `count` agents, newest first. They are routed around, drain their mailboxes and stop. Their places can be
   * reused. MeshError MESH_NO_ROOM if no agent would be left.
   *
   * Their states, capabilities and learned timings are deleted, and watchers are notified. A message sent to one while
   * it stops may become a dead letter.
   */
  remove(count: number, options?: ShrinkOptions): Promise<ShrinkResult>;
}
