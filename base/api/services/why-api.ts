import type { AgentHealth } from "../../coordination/registry/agent-health.ts";
import type { OperationalState } from "../../coordination/registry/agent-state.ts";
import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";

/** A sender of messages that wait in a mailbox. */
export interface Sender {
  /** Absent for the program, a console and other senders outside the mesh. The agent's own for its timers. */
  readonly address?: string;
  /** Its share of the messages, 0 to 1. Of more than 1,000 messages, about that many are sampled. */
  readonly share: number;
}

/** What an agent is processing, and what is blocking it. */
export interface Why {
  readonly address: string;
  readonly agentClass: ImpedanceClass;
  /** Set for a real service for which the user has chosen no class. */
  readonly isUnclassified?: true;
  readonly state: OperationalState;
  /** For an agent whose device is offline: its last heartbeat, ms since the epoch. */
  readonly lastHeardMs?: number;
  /** Present if the agent is down or has had an error. */
  readonly health?: AgentHealth;
  readonly worker: string;
  /** False if the agent's worker did not answer, because it is blocked or being replaced. */
  readonly workerAnswers: boolean;
  /** True for a named agent that is in the store and not in memory. */
  readonly unloaded?: true;
  /** The turn in progress; absent when the agent is idle. */
  readonly current?: {
    readonly sinceMs: number;
    /** The turn is awaiting something, so its thread is free for other agents. */
    readonly suspended: boolean;
    /** The message as truncated text. */
    readonly message?: string;
    /** The agent's own description (`ctx.waitsFor`). */
    readonly waitsFor?: string;
    /** The chain of pending asks: the agent that it asked, the agent that one asked, and so on. */
    readonly waitsOn: readonly string[];
  };
  /** What its last message was waiting for (`ctx.waitsFor`) when it timed out. */
  readonly waitedFor?: string;
  /** The error's first line, if a load of this named agent has failed with MESH_STATE_UNREADABLE and none has succeeded since. */
  readonly unreadableState?: string;
  readonly queue: {
    readonly depth: number;
    /** Those of `depth` that acts have sent ahead, and that wait for their T; absent if there are none. */
    readonly held?: number;
    /** The next message, as truncated text. */
    readonly head?: string;
    /** From ten messages on: the three senders with the most. */
    readonly senders?: readonly Sender[];
  };
  /** The agent whose turn is blocking the thread, if the thread does not answer. */
  readonly blockedBy?: { readonly address: string; readonly sinceMs: number };
  /** The thread's JavaScript stack, innermost call first, if the thread does not answer. */
  readonly stack?: readonly string[];
}
