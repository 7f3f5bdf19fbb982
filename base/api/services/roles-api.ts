/** The lead of a cluster. */
export interface LeadReport {
  /** The cluster's address, such as `sector-1/cluster-2`. */
  readonly cluster: string;
  /** Address of the agent that holds the role; undefined when none of the cluster's agents can. */
  readonly heldBy: string | undefined;
  /** Incremented each time the role is assigned. Pending decisions of an earlier term are void. */
  readonly term: number;
  /** The cluster whose lead supervises this failed cluster's agents; undefined when its own lead does. */
  readonly adoptedBy: string | undefined;
  /** Failed clusters whose agents this lead supervises. */
  readonly caresFor: readonly string[];
}

/** The coordinator of a sector. */
export interface CoordinatorReport {
  /** The sector's address, such as `sector-1`. */
  readonly sector: string;
  /** The thread that holds the role, such as `worker-1`, or `main` while no worker can. */
  readonly heldBy: string;
  readonly term: number;
  /** The worker that runs the sector's agents. */
  readonly home: string;
  /** The thread that takes over if the home worker is lost. */
  readonly backup: string;
}

/**
 * The lead and coordinator roles. For a sector on another node use `inspect`: `lead` and `coordinator` throw MeshError
 * MESH_OTHER_NODE.
 *
 * - A role changes hands by a compare-and-swap that raises its term. Pending decisions of an earlier term are void.
 * - A lost lead is followed by an active agent that is neither slow nor spiking, with the lowest impedance. The role
 *   stays empty while there is none.
 * - A killed coordinator is followed by one on the same worker. While the worker is down, the backup holds the role:
 *   the next running worker, or main.
 * - Restart counts start again with a new holder or worker, except when the lead's agent ended permanently.
 * - A cluster that escalates beyond its restart limit is adopted by the lead with the most active agents in its sector,
 *   and the agent that failed last is quarantined. Only supervision moves: threads, addresses and mailboxes stay. An
 *   adopted agent never escalates to its adopter. Without another cluster, all of its agents are quarantined.
 */
export interface Roles {
  /** The lead for a cluster or agent address. UnknownActorError for any other address. */
  lead(address: string): LeadReport;
  /** The coordinator for a sector, cluster or agent address. */
  coordinator(address: string): CoordinatorReport;
  /**
   * Has another lead of the sector adopt a cluster's agents, until `heal` or `restart` returns them. False if no other
   * cluster of the sector can adopt them.
   */
  giveUp(cluster: string): Promise<boolean>;
}
