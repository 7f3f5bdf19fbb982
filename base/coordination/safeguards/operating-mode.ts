/**
 * The five modes of graceful degradation, chosen by the share of active agents. Each mode includes the restrictions of
 * those before it.
 *
 * To prevent flapping, a worse mode takes effect only after it has been indicated for five seconds. That is one
 * heartbeat period, and longer than replacing a worker takes. A better mode takes effect after the share has been two
 * percentage points above its threshold for five seconds.
 */

/** The operating modes, best first. */
export type OperatingMode =
  "FULL" | "DEGRADED_LIGHT" | "DEGRADED_MODERATE" | "DEGRADED_SEVERE" | "EMERGENCY";

/** What a mode forbids and changes. */
export interface ModeLimits {
  /** Whether background work continues: priority 0, and probes that only refresh estimates. */
  readonly background: boolean;
  /** Multiplier on retry delays and default timeouts. */
  readonly patience: number;
  /** Operations go to healthy sectors only. */
  readonly healthyOnly: boolean;
  /** Most agents that one scatter operation may reach. */
  readonly maxScatter: number;
  /** Operations below this priority wait until the mode improves. */
  readonly leastPriority: number;
  /** Operations on more than half of the mesh need human approval. */
  readonly approval: boolean;
  /** Automatic activity stops, and non-critical work is rejected. */
  readonly halted: boolean;
}

/** The definition of a mode. */
export interface ModeEntry {
  readonly mode: OperatingMode;
  /** Lowest share of active agents for this mode. */
  readonly leastRate: number;
  readonly description: string;
  /** The restrictions added to those of the better modes. */
  readonly restrictions: readonly string[];
  readonly limits: ModeLimits;
}

const FREE: ModeLimits = {
  background: true,
  patience: 1,
  healthyOnly: false,
  maxScatter: Infinity,
  leastPriority: 0,
  approval: false,
  halted: false,
};
const LIGHT: ModeLimits = { ...FREE, background: false, patience: 2 };
const MODERATE: ModeLimits = {
  ...LIGHT,
  patience: 4,
  healthyOnly: true,
  maxScatter: 1_000,
  leastPriority: 2,
};
const SEVERE: ModeLimits = { ...MODERATE, patience: 8, leastPriority: 3, approval: true };

/** Best first. */
export const MODES: readonly ModeEntry[] = Object.freeze([
  {
    mode: "FULL",
    leastRate: 0.95,
    description: "All systems nominal",
    restrictions: [],
    limits: FREE,
  },
  {
    mode: "DEGRADED_LIGHT",
    leastRate: 0.8,
    description: "Minor capacity reduction",
    restrictions: ["Disable non-critical background tasks", "Increase retry timeouts"],
    limits: LIGHT,
  },
  {
    mode: "DEGRADED_MODERATE",
    leastRate: 0.6,
    description: "Significant capacity reduction",
    restrictions: [
      "Route to healthy sectors only",
      "Disable scatter operations over 1000 agents",
      "Queue non-urgent operations",
    ],
    limits: MODERATE,
  },
  {
    mode: "DEGRADED_SEVERE",
    leastRate: 0.3,
    description: "Major outage in progress",
    restrictions: [
      "Critical operations only",
      "Human approval for all mesh-wide operations",
      "Prepare for potential full shutdown",
    ],
    limits: SEVERE,
  },
  {
    mode: "EMERGENCY",
    leastRate: 0,
    description: "Mesh critically impaired",
    restrictions: [
      "Halt all automated operations",
      "Preserve state to persistent storage",
      "Alert all human operators",
      "Investigate root cause before any action",
    ],
    limits: { ...SEVERE, halted: true },
  },
]);

/** A mode's index in {@link MODES}, where higher is worse; −1 for an unknown mode. */
export function rankOf(mode: OperatingMode): number {
  for (let rank = 0; rank < MODES.length; rank++) if (MODES[rank].mode === mode) return rank;
  return -1;
}

/** The mode for a share of active agents. A mesh without agents is in EMERGENCY. */
export function modeOf(active: number, total: number): OperatingMode {
  return MODES[rankAt(total > 0 ? active / total : 0, 0)].mode;
}

/** Floating-point tolerance (0.8 + 0.02 > 0.82), smaller than one agent of the largest mesh. */
const ROUNDING = 1e-9;

function rankAt(rate: number, margin: number): number {
  return MODES.findIndex(
    ({ leastRate }) => leastRate === 0 || rate >= leastRate + margin - ROUNDING,
  );
}

/** How long a mode must be indicated before it takes effect, ms. */
const INDICATED_MS = 5_000;
/** Share of the agents by which a better mode's threshold must be exceeded. */
const BETTER_MARGIN = 0.02;

/** Tracks a mesh's operating mode. Reads no clock. */
export class ModeWatch {
  #rank = 0;
  #worseSinceMs = Infinity;
  #betterSinceMs = Infinity;

  /** The current mode; initially FULL. */
  get mode(): OperatingMode {
    return MODES[this.#rank].mode;
  }

  /**
   * Takes the counts of this moment, to be called at least once a second; true when the mode has changed. While
   * most agents are behind open breakers (`isMostlyIsolated`) the mode is not FULL. They make it no worse than
   * DEGRADED_LIGHT, because the worse modes would refuse work for the agents that are still reachable.
   */
  update(active: number, total: number, nowMs: number, isMostlyIsolated = false): boolean {
    const least = isMostlyIsolated ? rankOf("DEGRADED_LIGHT") : 0;
    if (this.#rank < least) return this.#take(least);
    const rate = total > 0 ? active / total : 0;
    const due = rankAt(rate, 0);
    const safe = Math.max(least, rankAt(rate, BETTER_MARGIN));
    this.#worseSinceMs = due > this.#rank ? Math.min(this.#worseSinceMs, nowMs) : Infinity;
    this.#betterSinceMs = safe < this.#rank ? Math.min(this.#betterSinceMs, nowMs) : Infinity;
    if (nowMs - this.#worseSinceMs >= INDICATED_MS) return this.#take(due);
    if (nowMs - this.#betterSinceMs >= INDICATED_MS) return this.#take(safe);
    return false;
  }

  /** Sets the mode explicitly and restarts the hysteresis timers. True if the mode changed. */
  force(mode: OperatingMode): boolean {
    return this.#take(rankOf(mode));
  }

  #take(rank: number): boolean {
    this.#worseSinceMs = Infinity;
    this.#betterSinceMs = Infinity;
    const changed = rank !== this.#rank;
    this.#rank = rank;
    return changed;
  }
}
