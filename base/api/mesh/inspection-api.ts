import type { RemoteClockReading } from "../../coordination/clocks/remote-clocks.ts";
import type { AgentHealth } from "../../coordination/registry/agent-health.ts";
import type { AgentImpedance } from "../../coordination/registry/agent-impedance.ts";
import type { ClusterSummary, SectorSummary } from "../../coordination/registry/summary.ts";
import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";
import type { NamedInspection } from "../named/named-agents.ts";
import type { Incident } from "../services/incident-api.ts";
import type { CoordinatorReport, LeadReport } from "../services/roles-api.ts";
import type { Children, SupervisionPolicy } from "./supervision.ts";

/** Everything `inspect` shows of one address (agent, cluster, sector or orchestrator). */
export interface Inspection {
  /** Present if the agent is down or has had an error. */
  readonly health?: AgentHealth;
  readonly address: string;
  readonly kind: "agent" | "lead" | "coordinator" | "orchestrator" | "spawned";
  readonly worker: string;
  readonly impedance: AgentImpedance;
  readonly restarts: number;
  /** Number of incarnations of the agent so far. Each restart begins a new one. */
  readonly generation: number;
  readonly handled: number;
  readonly failed: number;
  /** The message being handled, if any, and since when. */
  readonly current?: {
    readonly sequence: number;
    readonly sinceMs: number;
    readonly waitsOn: readonly string[];
    /** The turn is awaiting something, so its thread is free for other agents. */
    readonly suspended: boolean;
  };
  /** `stashed` counts the messages that it has put aside; absent if there are none, or its worker does not answer. */
  readonly queue: { readonly depth: number; readonly bytes: number; readonly stashed?: number };
  /** Absent if it has spawned none, or its worker does not answer. */
  readonly children?: Children;
  /** The policy that a supervisor applies, or that applies to a fixed agent and its children. */
  readonly policy?: SupervisionPolicy;
  /** The last 20 failures of it and of everything below it, and what their supervisors decided, newest first. */
  readonly incidents: readonly Incident[];
  /**
   * The agent's state, printed by its worker, or why the state is unavailable, for example because the worker is
   * blocked. For an agent that is not running, it is the stored snapshot from which a restart continues, with `isStored`.
   */
  readonly state:
    | { readonly value: string; readonly isStored?: true }
    | { readonly unavailable: string };
  /** The address is a place without an agent, so the figures mean nothing. */
  readonly isVacant?: true;
  /** The clock of the external system behind the agent, once it has been measured. */
  readonly clock?: RemoteClockReading;
  readonly cluster?: ClusterSummary;
  readonly sector?: SectorSummary;
  /** The lead of the agent's cluster; `coordinator` is the coordinator of its sector. */
  readonly lead?: LeadReport;
  readonly coordinator?: CoordinatorReport;
  /** The details of a named agent; absent for other agents. */
  readonly named?: NamedInspection;
}

export interface AgentFilter {
  readonly class?: ImpedanceClass;
  /** `active` includes agents that are degraded but still work, as the counts of `status` do. */
  readonly state?: "active" | "degraded" | "offline" | "quarantined";
  readonly capability?: string;
  /** `sector-7`, `sector-7/cluster-4`, or `lamp:*` for the active agents of a kind. */
  readonly within?: string;
  /** Also lists the spawned children of the agents that `within` selects; `mesh.agents` only those on this node. Default false. */
  readonly children?: boolean;
  /** Slowest first, by latency plus queued work plus processing time. */
  readonly slow?: boolean;
  /** Maximum number of agents listed. Default 100. */
  readonly limit?: number;
}

/** Which agents `mesh.listAgents` lists. */
export interface AgentListFilter extends AgentFilter {
  /** Worst first: agents that are down, then those with an error in the last five minutes, then the slowest. */
  readonly worst?: boolean;
  /** Only agents that stand for a device, a service or an adapter's remote system. */
  readonly remote?: boolean;
  /** Only agents that have restarted, have children that did, or stay down after a failure. Most restarts first. */
  readonly restarts?: boolean;
}

/** An agent's row of the registry, with its health. */
export interface ListedAgent extends AgentImpedance, AgentHealth {
  /** Whether operations and tasks are routed around it, for a reason other than a circuit breaker or a freeze. */
  readonly isAvoided: boolean;
  /** For a spawned child: the fixed agent that it descends from. */
  readonly childOf?: string;
  /** Its restarts, and those of its spawned descendants; absent if there are none. */
  readonly restarts?: number;
  /** The descendants' part of `restarts`; absent if there are none. */
  readonly childRestarts?: number;
  /** False while its times are only those that its class assumes. */
  readonly isMeasured: boolean;
  /** False until it has handled a message; a probe or heartbeat measures only the latency. */
  readonly isProcessingMeasured: boolean;
  /** The `silent` of the list that the row is in. */
  readonly silent?: readonly string[];
}

/** The result of `mesh.listAgents`. */
export interface AgentList extends ReadonlyArray<ListedAgent> {
  /**
   * Why the list may lack named agents, children, errors and restarts: a message for each node that did not answer, and
   * one while sectors move. Absent if the list is whole. An empty list can have it too.
   */
  readonly silent?: readonly string[];
}
