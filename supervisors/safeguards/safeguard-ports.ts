import type { ControlSender } from "../../actors/messaging/control-sender.ts";
import type { Outbox } from "../../actors/sending/outbox.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { Log } from "../../base/api/actor/ports.ts";
import type { MeshListeners } from "../../base/api/mesh/mesh-listeners.ts";
import type { Peers } from "../../base/api/mesh/peers.ts";
import type { Incident } from "../../base/api/services/incident-api.ts";
import type { OperatorOptions } from "../../base/api/services/mode-api.ts";
import type { RouteTable } from "../../base/coordination/routing/routes.ts";
import type { BreakerSettings } from "../../base/coordination/safeguards/breaker-tree.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import type { OperatorBaselineFile } from "./operator-baseline-file.ts";
import type { ThreatStore } from "./threats-file.ts";

/** The parts of the mesh that the safeguards use. */
export interface SafeguardPorts {
  readonly thread: ThreadContext;
  readonly nowMs: () => number;
  /** The wall clock, ms since the epoch. */
  readonly dateMs: () => number;
  readonly later: Scheduler;
  readonly outbox: Outbox;
  readonly requests: ControlSender;
  readonly routes: RouteTable;
  readonly peers: Peers;
  readonly log: Log;
  readonly listeners: MeshListeners;
  readonly onIncident: (incident: Incident) => void;
  readonly breakers: Partial<BreakerSettings>;
  readonly operators: OperatorOptions;
  /** Stores the operators' baseline behavior; without it, the baseline lasts only as long as the process. */
  readonly usual?: OperatorBaselineFile | undefined;
  /** Without it, threats last only as long as the process. */
  readonly threatStore?: ThreatStore | undefined;
  /** Cancels operations that are scheduled for a future time. */
  readonly cancelScheduled: (reason: Error) => void;
  /** Freezes the whole mesh and saves its state; rejects when that is not possible yet. */
  readonly freeze: () => Promise<unknown>;
  /** Whether the whole mesh is frozen, in which case a missing answer is not a failure. */
  readonly isPaused: () => boolean;
  /** Whether there is anything left to freeze. */
  readonly isRunning: () => boolean;
  /** Terminates a worker; a successor takes over. */
  readonly replace: (thread: number, reason: string) => void;
}
