/** The server's documents (those of `--json` and `mesh.live`), limited to the fields that the page shows. */

/** Of the agents or children that are up: those that are frozen, and the others. */
interface UpCounts {
  readonly frozen: number;
  readonly running: number;
}

/** The document of `status`. */
export interface Status {
  readonly agents: {
    readonly total: number;
    readonly active: number;
    readonly degraded: number;
    readonly offline: number;
    readonly quarantined: number;
  };
  /** Spawned children; absent if there are none. */
  readonly children?: Pick<Status["agents"], "total" | "active" | "quarantined">;
  /** Each is absent if none is frozen. `active` includes the frozen ones. */
  readonly upAgents?: UpCounts;
  readonly upChildren?: UpCounts;
  readonly sectors: { readonly total: number; readonly healthy: number };
  /** Named agents by kind; `stored` is null while the store does not answer. Only remote kinds have `offline`. */
  readonly kinds?: Readonly<
    Record<
      string,
      { readonly active: number; readonly offline?: number; readonly stored: number | null }
    >
  >;
  readonly meanImpedance: number;
  readonly p95Impedance: number;
  readonly messages: Readonly<Record<string, number>> & { readonly inFlight: number };
  readonly lost: number;
  readonly conflictsLastHour: number;
  readonly mode: string;
  readonly lastCascadeMs: number | null;
  /** Absent if none waits. */
  readonly waitingOperations?: {
    readonly count: number;
    readonly next: { readonly arrivalMs: number };
  };
  /** The events of `ctx.emit` that wait on any node; absent if none does. */
  readonly events?: {
    readonly waiting: number;
    readonly oldest: { readonly agent: string; readonly name: string; readonly ageMs: number };
    readonly hasListener: boolean;
  };
  readonly uptimeMs: number;
  readonly state: string;
  /** The frozen scopes: `all`, or addresses. */
  readonly frozen?: readonly { readonly scope: string; readonly agents: number }[];
  /** By level; absent while all are closed. */
  readonly openCircuits?: Readonly<Record<string, number>>;
  /** Absent until a threat has been found. */
  readonly threats?: {
    readonly open: number;
    readonly weightsLocked: boolean;
    readonly held: boolean;
    readonly suspended: readonly string[];
  };
  readonly workerDetails: readonly Worker[];
  /** Absent when the mesh is a single process. */
  readonly nodes?: Nodes;
}

export interface Nodes {
  readonly messaging?: "nats" | "postgres";
  readonly connected: boolean;
  readonly unhosted: number;
  readonly nodes: readonly {
    readonly name: string;
    readonly silentMs?: number;
    /** Absent for the node that serves the page. */
    readonly workers?: readonly Worker[];
  }[];
  readonly lost: readonly { readonly name: string; readonly isTakenOver?: boolean }[];
}

export interface Worker {
  readonly name: string;
  readonly state: string;
  readonly agents: number;
  readonly turns: number;
  readonly restarts: number;
  readonly current?: { readonly address: string; readonly sinceMs: number };
}

/** A key performance indicator and its target. */
export interface Indicator {
  readonly name: string;
  readonly value?: number | null;
  readonly target: number;
  readonly sense: "at-least" | "at-most";
  readonly unit: "share" | "ms";
  readonly count: number;
  readonly met?: boolean;
  /** Share of the selected agents that were skipped, and so are not in this rate. */
  readonly skippedShare?: number | null;
}

/** An operation that is in flight or has ended. */
export interface Operation {
  readonly id: string;
  readonly verb: string;
  readonly call?: { readonly kind: string; readonly action: string };
  readonly strategy: string;
  readonly createdMs: number;
  readonly arrivalMs?: number;
  readonly hold: boolean;
  readonly sectors: { readonly expected: number; readonly confirmed: number };
  readonly clusters: { readonly expected: number; readonly reached: number };
  readonly agents: {
    readonly selected: number;
    readonly planned: number;
    readonly sent: number;
    readonly ready: number;
    readonly acted: number;
    readonly conflict: number;
    readonly failed: number;
    readonly skipped: number;
  };
  readonly endedMs?: number;
  readonly end?: "reported" | "timeout" | "gate-failed" | "aborted" | "mesh-stopped";
  readonly moments?: Moments;
  /** Only for the last operation, once it has a result. */
  readonly result?: {
    readonly missedQuorum?: string;
    readonly refused: number;
    readonly strategy?: string;
    readonly skips: string;
    readonly isCatchUp?: true;
  };
}

export interface Moments {
  readonly fromMs: number;
  readonly binMs: number;
  readonly released: readonly number[];
  readonly ready: readonly number[];
  readonly acted: readonly number[];
  readonly readyError: Quantiles;
  readonly actError: Quantiles;
}

/** In ms; null when there are no samples. */
export interface Quantiles {
  readonly p50: number | null;
  readonly p90: number | null;
  readonly p99: number | null;
}

/** The current login and the available ways to log in, as `/v1/login` returns them. */
export interface Login {
  /** This browser's session; null if it is not logged in. */
  readonly session: {
    readonly who: string;
    readonly role: string;
    readonly way: string;
    readonly untilMs: number;
    readonly idleMs: number;
    readonly absoluteMs: number;
  } | null;
  /** The role of the token without a login, or `none`. */
  readonly tokenRole: string;
  readonly isEnrolled: boolean;
  readonly hasBreakGlass: boolean;
  /** The WebAuthn relying party id; null if the server has no host name. */
  readonly name: string | null;
  /** Where to log in. */
  readonly origin: string | null;
  readonly nowMs: number;
}
