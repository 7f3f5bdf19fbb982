import type { CircuitState } from "../../coordination/safeguards/breaker.ts";
import type { BreakerSettings, CircuitLevel } from "../../coordination/safeguards/breaker-tree.ts";
import type { CircuitBreakerMessage } from "../actor/message.ts";

export type { CircuitLevel, CircuitState };

/**
 * Thresholds and times of the circuit breakers. A threshold that you set opens the breaker as soon as it is reached. A
 * default threshold also requires that at least half of the recently used agents behind the breaker are failing.
 */
export type BreakerOptions = Partial<BreakerSettings>;

/** The status of one circuit breaker. */
export interface CircuitStatus {
  readonly level: CircuitLevel;
  /** Address of the cluster or the sector; `orchestrator` for the whole mesh; or `kind:key`. */
  readonly target: string;
  /** Set for the breaker of one `kind:key`. `level` is then that of the next breaker above it. */
  readonly isAgent?: true;
  readonly state: CircuitState;
  /** When it entered this state, ms since the epoch; 0 if it never changed. */
  readonly sinceMs: number;
  /** Failures counted within the window. */
  readonly failures: number;
  /** How often it has opened. */
  readonly openings: number;
  /** Why it is not CLOSED. */
  readonly reason?: string;
  /** True if it was opened manually. */
  readonly byHand?: true;
  /** When it is probed next, or closed after its trial, ms since the epoch; absent when neither is due. */
  readonly dueMs?: number;
}

/** How many circuits of each level are not CLOSED. */
export type OpenCircuits = Readonly<Record<CircuitLevel, number>>;

/** A breaker changed state: the protocol message and its time. */
export interface CircuitEvent extends CircuitBreakerMessage {
  readonly atMs: number;
}

/**
 * The circuit breakers of a mesh. They keep operations and tasks away from failing clusters and sectors. Tells and
 * asks still reach the agents there, unless the breaker is held open because of a threat.
 *
 * These count as failures: a handler or `init` that failed, a worker's death (for the agent that caused it), an ask
 * unanswered for twice the time that the agent needs, three missed heartbeats, a changed context, and an operation that
 * over half of a cluster's addressed agents did not answer. Kills by an operator, waits for a busy worker, and the
 * silence of frozen agents and of people do not.
 *
 * An OPEN breaker's probe is a priority-3 message that calls the behavior's `probe`, never `receive`. It goes to up
 * to 3 agents of a cluster, or to one in each of up to 30 clusters or sectors, and half must answer within 5 s.
 * HALF_OPEN tolerates a tenth of the threshold, so a cluster reopens at its first failure.
 *
 * Each change emits the event `circuit` and logs CIRCUIT_BREAKER_OPEN, CIRCUIT_BREAKER_HALF_OPEN or
 * CIRCUIT_BREAKER_CLOSED.
 *
 * The breaker of a `kind:key` is only operated by hand, and emits no event. Tripping it is `route.avoid`, and resetting
 * it is `route.allow`.
 */
export interface Circuits {
  /** The breakers of regions that are not CLOSED, in the order in which they opened. `route.list` has the open names. */
  list(): readonly CircuitStatus[];
  /**
   * The breaker of a cluster, a sector or the orchestrator, by address. For a fixed agent, its cluster's breaker. For
   * `kind:key`, its own, unless only its region's is open.
   */
  state(address: string): CircuitStatus;
  /** Opens a breaker. That of a region is then probed as usual. UnknownActorError if the address has no breaker. */
  trip(address: string, reason?: string): Promise<CircuitStatus>;
  /**
   * Closes a breaker and clears its failures.
   *
   * Fails with MESH_HELD while the region is isolated for a threat.
   */
  reset(address: string): Promise<CircuitStatus>;
}
