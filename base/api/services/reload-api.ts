/** Options of `mesh.reload`. */
export interface ReloadOptions {
  /** If an agent of the new version fails within this time, the reload is rolled back, ms. Default 2,000. */
  readonly windowMs?: number;
}

/** The result of reloading one module. */
export interface ReloadResult {
  /** The module's URL. */
  readonly module: string;
  /**
   * `reloaded`: the agents run the new version with their states. `refused`: the new version could not be loaded, and
   * nothing changed. `reverted`: the new version failed, and the agents run the previous one with their states.
   */
  readonly outcome: "reloaded" | "refused" | "reverted";
  /** Agents that switched version, or that switched back if it was reverted. */
  readonly agents: number;
  /** Why it was refused or reverted. */
  readonly why?: string;
}
