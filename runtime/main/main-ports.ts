import type { MeshPlan } from "../../actors/thread/memory.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import type { Clock, Log } from "../../base/api/actor/ports.ts";
import type { Cut } from "../../base/api/mesh/cut.ts";
import type { Peers } from "../../base/api/mesh/peers.ts";
import type { ConflictLog } from "../../base/api/services/conflict-log.ts";
import type { OperatorOptions } from "../../base/api/services/mode-api.ts";
import type { DeviceConnections } from "../../base/coordination/planning/device-traffic.ts";
import type { CapabilityTable } from "../../base/coordination/registry/capability.ts";
import type { BreakerSettings } from "../../base/coordination/safeguards/breaker-tree.ts";
import type { StorePlan } from "../../base/platform/databases/store-plan.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import type { Session } from "../../base/trust/lanes/trust-plan.ts";
import type { SharedStore } from "../../features/named/stores/store.ts";
import type { NodeEndpoint, NodeEndpointPorts } from "../../features/network/nodes/node-layer.ts";
import type { NamedSelections } from "../../operations/orchestrator/selection.ts";
import type { NamedSnapshotSource } from "../../storage/freeze/freezer.ts";
import type { DeviceActs } from "../../storage/freeze/outside-acts.ts";
import type { RunningJournal } from "../../storage/journal/journal.ts";
import type { ThreatStore } from "../../supervisors/safeguards/threats-file.ts";
import type { WorkerHost } from "../../supervisors/worker-host.ts";

/** What main's services use of named agents. */
export interface NamedPorts extends NamedSnapshotSource {
  /** Returns undefined while main's services are being built. */
  readonly selections: () => NamedSelections | undefined;
  /** The store, if several nodes share it. */
  readonly sharedStore?: SharedStore | undefined;
  /** Returns undefined until the mesh listens for devices. */
  readonly deviceConnections?: () => DeviceConnections | undefined;
  /** Returns undefined in a mesh without remote kinds. */
  readonly deviceActs?: () => DeviceActs | undefined;
}

/** The dependencies of the main thread's services. */
export interface MainServicesPorts {
  readonly plan: MeshPlan;
  readonly capabilities: CapabilityTable;
  readonly clock: Clock;
  readonly later: Scheduler;
  readonly log: Log;
  readonly workers: WorkerHost;
  /** Opens main's signing session; undefined when signing is off. */
  readonly openSession?: ((epoch: number) => Session) | undefined;
  /** Directory for persistent data; undefined when nothing is persisted. */
  readonly dataDir?: string | undefined;
  /** Only for a mesh that has no other nodes. */
  readonly threatStore?: ThreatStore | undefined;
  /** A database for the conflict log, shared by several nodes. */
  readonly store?: StorePlan | undefined;
  /** Circuit breaker thresholds; omitted ones take their defaults. */
  readonly breakers?: Partial<BreakerSettings>;
  /** The option `schedules`, not checked yet. */
  readonly schedules?: unknown;
  readonly operators?: OperatorOptions | undefined;
  /** Opens the conflict log. By default it is in the data directory, or in memory without one. */
  readonly openConflictLog?: (() => Promise<ConflictLog>) | undefined;
  /** The journal; undefined when nothing is persisted. */
  readonly journal?: RunningJournal | undefined;
  /** Behaviors by module. Main reads their settings but runs no agents. */
  readonly behaviors?: readonly Behavior[];
  /** See `ThreadPorts.measureContention`. */
  readonly measureContention?: () => void;
  /** By module: whether it is an adapter. */
  readonly adapters?: readonly boolean[];
  /** Set in a mesh with named agents. */
  readonly named?: NamedPorts | undefined;
  /** A cut to resume from. */
  readonly from?: Cut | undefined;
  /** Set if the mesh shares its sectors with other nodes. It then starts with none of them. */
  readonly openEndpoint?: ((ports: NodeEndpointPorts) => NodeEndpoint) | undefined;
  /** The other nodes. Default: none. */
  readonly peers?: Peers;
}
