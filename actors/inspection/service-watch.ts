import type { AgentHealth } from "../../base/coordination/registry/agent-health.ts";

/** What main's probes know of a service beyond its registry row. */
export interface ProbedHealth
  extends Pick<
    AgentHealth,
    | "probeStatus"
    | "closesAtOnce"
    | "containerState"
    | "exitCode"
    | "lastRestart"
    | "isSuspect"
    | "isGivenUp"
    | "isRestartWithheld"
  > {
  /** Whether probes have shown it to be down. An unreachable row may only not have been probed yet. */
  readonly isDown: boolean;
  /** When its open outage began, ms of the mesh clock. That may be before this process started. */
  readonly downSinceMs?: number;
}

/** The services that this node probes, for listings and for `heal`. */
export interface ServiceWatch {
  /** Undefined for an agent of a kind without `http`. */
  healthOf(name: string): ProbedHealth | undefined;
  /** The services that are not known to be down. */
  notDown(): Iterable<string>;
  /** Whether the service is down, has a restart command, and is not under maintenance. */
  isRestartable(name: string): boolean;
  /** Runs the command if the service is restartable, and waits for the service. Never rejects. */
  restart(name: string): Promise<ServiceRepair>;
}

/** What `heal` has achieved for one service. */
export interface ServiceRepair {
  /** Whether its command has run and succeeded. */
  readonly hasRun: boolean;
  /** What is still wrong, as the end of a sentence about the service. */
  readonly problem?: string;
}
