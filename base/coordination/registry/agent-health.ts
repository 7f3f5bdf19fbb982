/** Whether an agent is up, and why not. Every report and safeguard asks here, so that they agree. */
import { ACTIVE, DEGRADED, isOver, NOT_STARTED, QUARANTINED, STARTING } from "./agent-state.ts";
import { PRESENT } from "./presence.ts";
import type { Registry } from "./registry.ts";

/**
 * Why an agent is not up.
 *
 * - `unreachable`: its device or service does not answer.
 * - `quarantined`, `stopped`: it stays down until an operator or its supervisor acts.
 * - `restarting`: it has failed or lost its worker, and will be restarted.
 * - `starting`: its `init` has not finished, or its service has not been probed yet.
 */
export type DownReason = "unreachable" | "quarantined" | "stopped" | "restarting" | "starting";

/** An agent's most recent error. */
export interface LastError {
  /** The error's first line, cut to 160 bytes. It may contain text from users or remote systems. */
  readonly message: string;
  /** When it happened, ms of the mesh clock. */
  readonly atMs: number;
}

type Rows = Pick<Registry, "state" | "presence">;

/** Why the agent in a row is not up; undefined if it is. A vacant row counts as stopped. */
export function downReason({ state, presence }: Rows, row: number): DownReason | undefined {
  const code = state[row];
  if (isOver(code)) return code === QUARANTINED ? "quarantined" : "stopped";
  // This comes before the agent's own state, because unanswered probes also make it restart.
  if (presence[row] !== PRESENT) return "unreachable";
  if (code === ACTIVE || code === DEGRADED) return undefined;
  return code === STARTING || code === NOT_STARTED ? "starting" : "restarting";
}

/** An agent's health, as listings show it. */
export interface AgentHealth {
  /** Absent while it is up. */
  readonly downReason?: DownReason;
  /** Since when it has been up or down, ms of the mesh clock, to within a second. Only a service can have been down since before the start. */
  readonly stateSinceMs: number;
  /** Absent if it has had none since it was loaded. It stays after the agent has recovered. */
  readonly lastError?: LastError;
  /** Present if its device or service is reachable, but its recent errors outnumber its other answers by five. */
  readonly isFailing?: true;
  /** The status of its service's latest probe, if that is no 2xx and counts as good only because `expect` is not set. */
  readonly probeStatus?: number;
  /** Its `tcp://` service has always closed each connection at once. That counts as up, although a proxy without a server does it too. */
  readonly closesAtOnce?: true;
  /** Its container is neither up nor down: its health check has not passed yet, or it was stopped on purpose. */
  readonly containerState?: "starting" | "stopped";
  /** The code with which its stopped container has ended. */
  readonly exitCode?: number;
  /** Its service is still up, but has failed its latest probe. */
  readonly isSuspect?: true;
  /** The latest run of its service's restart command. */
  readonly lastRestart?: ServiceRestart;
  /** Its service is down, and the mesh has stopped restarting it. */
  readonly isGivenUp?: true;
  /** Its service is down, and is not restarted while most members of its kind are down too. */
  readonly isRestartWithheld?: true;
}

/** One run of a service's restart command. Without `exitCode` and `error` it is running, or the mesh died meanwhile. */
export interface ServiceRestart {
  /** When it began, ms since the epoch. */
  readonly atMs: number;
  readonly exitCode?: number;
  /** Why it has no exit code: it could not start, or was killed. */
  readonly error?: string;
  /** It was run by `heal`, and does not count toward giving the service up. */
  readonly isManual?: true;
}

/** How a restart command has ended, such as `exit code 1`. */
export function describeRestartEnd({ exitCode, error }: Omit<ServiceRestart, "atMs"> = {}): string {
  return exitCode === undefined ? (error ?? "no exit code yet") : `exit code ${exitCode}`;
}

/** An error counts as recent for this long, ms. */
const RECENT_ERROR_MS = 300_000;
/** More than any delay, ms, so that a worse condition outranks all delays. */
const CONDITION_STEP = 1e12;

/**
 * Ranks agents for a list with the worst first: those that are down, those that keep failing, those with a recent
 * error, and then the slowest. `errorAgeMs` is Infinity without an error. Higher is worse.
 */
export function severityOf(
  isDown: boolean,
  errorAgeMs: number,
  delayMs: number,
  isFailing = false,
): number {
  if (isDown) return 3 * CONDITION_STEP;
  if (isFailing) return 2 * CONDITION_STEP;
  return (
    (errorAgeMs < RECENT_ERROR_MS ? CONDITION_STEP : 0) + Math.min(delayMs, CONDITION_STEP - 1)
  );
}
