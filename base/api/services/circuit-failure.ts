/** A failure that counts against a circuit breaker: of one agent, of a cluster, or spreading from a sector. */
export interface CircuitFailure {
  readonly of: "agent" | "cluster" | "sector";
  /** The index of the agent, cluster or sector in the whole mesh, from 0. */
  readonly index: number;
  readonly reason: string;
  /** For an agent: the turns that it had completed when it failed. Defaults to its current count. */
  readonly handled?: number;
  /** For an agent: it missed a heartbeat's probe. */
  readonly missedProbe?: boolean;
  /** Set when a message went unanswered. The node that runs the agents checks whether they were at fault. */
  readonly unanswered?: Unanswered;
}

/** Agents of one cluster that did not answer. */
export interface Unanswered {
  readonly agents: readonly number[];
  /** How many of them must be at fault for the failure to count. */
  readonly least: number;
  readonly waitedMs: number;
}
