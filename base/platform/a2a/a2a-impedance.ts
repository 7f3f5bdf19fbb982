/**
 * An A2A extension with which an agent reports its expected completion time and the mesh outcome of a task.
 *
 * - Card, in `capabilities.extensions[uri].params`: `{ availability, queueDepth, outstandingMs, etaMs, skills }`
 * - Task, in `metadata[uri]`: `{ state, agent, elapsedMs, conflict? }`
 */
import type { ConflictDetail } from "../../coordination/conflicts/conflict.ts";
import type { AgentCard, Task } from "./a2a-sdk.ts";

export const IMPEDANCE_URI = "urn:mesh-30k:a2a:impedance:1";

/** The load of an A2A agent, or of the workers behind one of its skills. */
export interface Impedance {
  /** Share of its workers that currently accept tasks, 0 to 1. */
  readonly availability: number;
  /** Number of unfinished messages. */
  readonly queueDepth: number;
  /** Work in those messages, summed over all workers, ms. */
  readonly outstandingMs: number;
  /** Median and p95 completion time of a task sent now, ms. Absent while no worker accepts tasks. */
  readonly etaMs?: { readonly p50: number; readonly p95: number };
}

/** The extension's parameters in the agent card. */
export interface CardImpedance extends Impedance {
  /** By skill id. */
  readonly skills: Readonly<Record<string, Impedance>>;
}

/** The outcome of a task. */
export interface TaskOutcome {
  /** 1 is READY, 0 is TRANSIT (no answer in time), -1 is CONFLICT. */
  readonly state: 1 | 0 | -1;
  /** Address of the agent that handled the task. */
  readonly agent: string;
  readonly elapsedMs: number;
  readonly conflict?: ConflictDetail;
}

/** Whether a card declares the extension. */
export function tellsImpedance(card: AgentCard): boolean {
  return card.capabilities?.extensions?.some(({ uri }) => uri === IMPEDANCE_URI) === true;
}

/** Median completion time of a task sent now, ms, for one skill or the whole agent. Undefined if not reported. */
export function etaIn(card: AgentCard, skill: string | undefined): number | undefined {
  const found = card.capabilities?.extensions?.find(({ uri }) => uri === IMPEDANCE_URI);
  const reported = found?.params as Partial<CardImpedance> | undefined;
  const { etaMs } = (skill === undefined ? reported : reported?.skills?.[skill]) ?? {};
  const p50 = etaMs?.p50;
  return typeof p50 === "number" && p50 >= 0 ? p50 : undefined;
}

/** The outcome that another mesh reported in a task; undefined if there is none. */
export function outcomeIn({ metadata }: Pick<Task, "metadata">): TaskOutcome | undefined {
  const reported = metadata?.[IMPEDANCE_URI] as Partial<TaskOutcome> | undefined;
  const { state } = reported ?? {};
  return state === 1 || state === 0 || state === -1 ? (reported as TaskOutcome) : undefined;
}
