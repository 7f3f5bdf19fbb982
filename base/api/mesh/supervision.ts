/** Options that say how failed agents are restarted. */

/** Which children restart when one fails: that child, all children, or that child and those started after it. */
export type RestartStrategy = "one-for-one" | "one-for-all" | "rest-for-one";

/**
 * When an agent that ends is restarted: always (`permanent`), only after a failure (`transient`), or never
 * (`temporary`).
 */
export type RestartType = "permanent" | "transient" | "temporary";

/** The restart limit: at most `maxRestarts` (0–1,000) restarts of one child within `withinMs` (above 0). */
export interface RestartIntensity {
  readonly maxRestarts: number;
  readonly withinMs: number;
}

/**
 * Delay before a restart. The first restart in the intensity window is immediate. The second waits `firstMs`, and each
 * further one `factor` (≥ 1) times as long, up to `maxMs`. Each delay is shortened by a random share of up to `jitter`
 * (0–1), so that children that failed together do not restart together.
 */
export interface Backoff {
  readonly firstMs: number;
  readonly factor: number;
  readonly maxMs: number;
  readonly jitter: number;
}

/** What happens when a child exceeds its restart limit: it is quarantined, or the supervisor itself fails. */
export type ExceededAction = "quarantine" | "escalate";

/** A complete supervision policy. */
export interface Supervision {
  readonly strategy: RestartStrategy;
  readonly intensity: RestartIntensity;
  readonly backoff: Backoff;
  readonly whenExceeded: ExceededAction;
}

/** The policy that applies in one part of the tree. */
export interface SupervisionPolicy extends Supervision {
  readonly restart: RestartType;
}

/** The children that an agent has spawned, and that have not stopped. */
export interface Children {
  readonly count: number;
  /** At most 20: those with the most restarts, and then the oldest. */
  readonly listed: readonly ChildSummary[];
}

/** A spawned child, as its parent's inspection lists it. */
export interface ChildSummary {
  readonly address: string;
  readonly state: "active" | "degraded" | "offline" | "quarantined";
  /** Its restarts, and those of its descendants. */
  readonly restarts: number;
  /** The descendants' part of `restarts`; absent if there are none. */
  readonly childRestarts?: number;
  readonly hasChildren: boolean;
}

/** What differs in one sector or cluster. Omitted fields are those of the sector, or of the mesh. */
export interface RegionSupervisionOptions extends Omit<SupervisionOptions, "regions"> {
  readonly restart?: RestartType;
}

/** A partial supervision policy. Omitted fields default to {@link DEFAULT_SUPERVISION}. */
export interface SupervisionOptions {
  readonly strategy?: RestartStrategy;
  readonly intensity?: Partial<RestartIntensity>;
  readonly backoff?: Partial<Backoff>;
  readonly whenExceeded?: ExceededAction;
  /**
   * Policies by the address of a sector or a cluster, such as `sector-2/cluster-1`. The narrower one wins, field by field.
   * A sector's policy is that of its coordinator and its leads. Spawned children have their parent's.
   */
  readonly regions?: Readonly<Record<string, RegionSupervisionOptions>>;
}
