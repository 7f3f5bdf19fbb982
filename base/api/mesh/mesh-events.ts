import type { Alert } from "../services/alert-api.ts";
import type { CircuitEvent } from "../services/circuit-api.ts";
import type { Frozen, ThawResult } from "../services/freeze-api.ts";
import type { Incident } from "../services/incident-api.ts";
import type { ModeEvent } from "../services/mode-api.ts";
import type { ReloadResult } from "../services/reload-api.ts";
import type { Threat } from "../services/threat-api.ts";
import type { DeadLetter } from "./dead-letter-api.ts";
import type { NodeOutage } from "./node-api.ts";
import type { CascadeResult, GatherResult } from "./operation-api.ts";
import type { MeshStatus } from "./status-api.ts";

/** What an agent has given to `ctx.emit`. */
export interface EmittedEvent {
  /** The agent's name in the tree, or else its address. */
  readonly agent: string;
  readonly name: string;
  readonly value: unknown;
  /** Set if a listener may have had this event before: it is retried, replayed, or repeated after a restart. */
  readonly redelivered?: true;
}

/** Events of `mesh.on`. */
export interface MeshEvents {
  incident: Incident;
  /**
   * A fixed agent on this node has called `ctx.emit`. A listener gets each agent's events in order, each once its promise for
   * the one before has resolved. A throw or a rejection is retried, and `throw refuse(…)` makes a dead letter. The first
   * listener also gets up to 16 MiB of events from before there was any, such as those of `init`.
   */
  emit: EmittedEvent;
  deadLetter: DeadLetter;
  workerLost: { readonly worker: string; readonly reason: string };
  workerBack: { readonly worker: string; readonly afterMs: number; readonly redelivered: number };
  /** Startup progress: how many agents are ready, and the total. */
  progress: { readonly ready: number; readonly total: number };
  state: MeshStatus["state"];
  frozen: Frozen;
  thawed: ThawResult;
  /** Only with several nodes: this node cannot serve. It is emitted with undefined when the node can serve again. */
  outage: NodeOutage | undefined;
  /** A circuit breaker has become OPEN, HALF_OPEN or CLOSED. */
  circuit: CircuitEvent;
  /** `mesh.restart`, or the `restart` command, has restarted agents. A restart after a failure is an `incident`. */
  restart: { readonly address: string; readonly restarted: number };
  /**
   * Only with remote kinds: an operation that was started on this node has been aborted before its T. Emitted once all
   * devices that had received the operation have confirmed the abort, and after 2 s at the latest.
   */
  aborted: {
    readonly operationId: string;
    /** T, ms since the epoch. */
    readonly arrivalMs: number;
    /** What the operation's call was rejected with. */
    readonly reason: unknown;
    /**
     * The devices that have not confirmed the abort, as `kind:key`. They act at T unless they reconnect before then.
     */
    readonly unreached: readonly string[];
    /** False if a sector did not answer, so that its devices are missing from `unreached`. */
    readonly isComplete: boolean;
  };
  /** A scatter-gather or a cascade has ended without its quorum. */
  quorumMissed: {
    readonly kind: string;
    /** One id, or one for each phase of a priority-first cascade. */
    readonly operationIds: readonly string[];
    readonly addressed: number;
    readonly ready: number;
    readonly reason: string;
  };
  /**
   * An occurrence of a schedule, or an operation that has waited for its T, has its `result` or has failed with `error`. Agents may
   * still be catching up. On several nodes, the orchestrator's node emits it.
   */
  operationEnded: {
    readonly id: string;
    readonly schedule?: string;
    /** T, ms since the epoch. */
    readonly arrivalMs: number;
    /** For a call of `all`, it is an `AllResult`. */
    readonly result?: GatherResult | CascadeResult;
    readonly error?: Error;
  };
  /** The operating mode has changed. */
  mode: ModeEvent;
  /** A module reload has succeeded or failed. */
  reload: ReloadResult;
  /** A threat was detected, contained or lifted, or has ended. */
  threat: Threat;
  /**
   * A service of this node has gone down, has come back or is given up, or a check of `health` has begun or ceased to
   * fail. A listener also gets the latest alerts from before there was any.
   */
  alert: Alert;
}
