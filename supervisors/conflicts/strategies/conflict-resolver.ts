import type { Look, Request } from "../../../actors/thread/control-requests.ts";
import type { ThreadView } from "../../../actors/thread/memory.ts";
import type { Priority } from "../../../base/api/actor/context.ts";
import type { Log } from "../../../base/api/actor/ports.ts";
import type { Receipt } from "../../../base/api/actor/receipt.ts";
import type { Signal } from "../../../base/api/actor/signal.ts";
import type { DelegateOptions, DelegationResult } from "../../../base/api/mesh/operation-api.ts";
import type { ConflictLog } from "../../../base/api/services/conflict-log.ts";
import type { Trace } from "../../../base/api/services/trace-api.ts";
import {
  type ResolutionMethod,
  STRATEGIES,
} from "../../../base/coordination/conflicts/conflict.ts";
import type {
  ConflictRecord,
  Resolution,
  ResolutionStep,
} from "../../../base/coordination/conflicts/conflict-entry.ts";
import { readValue } from "../../../base/coordination/conflicts/written-value.ts";
import { isRecord } from "../../../base/coordination/primitives/values.ts";
import type { CapabilityTable } from "../../../base/coordination/registry/capability.ts";
import { indexOfAddress } from "../../../base/coordination/topology/address.ts";
import type { Resend } from "../../../operations/orchestrator/resends.ts";
import type { ConflictParties } from "../conflict-parties.ts";
import { strategyBranch } from "./strategy-branch.ts";
import { strategyClock } from "./strategy-clock.ts";
import { strategyHold } from "./strategy-hold.ts";
import { strategyProvenance } from "./strategy-provenance.ts";
import { strategyReroute } from "./strategy-reroute.ts";

/** Timeout for a worker to answer a strategy's query, ms. */
const LOOK_MS = 2000;
/** Priority of the messages sent on an operator's request. No mode refuses it. */
export const ORDERED_PRIORITY: Priority = 3;

/** Routes traffic around the source of a conflict for as long as any of its conflicts is unresolved. */
export interface SourceHolds {
  hold(source: string, conflictId: string): void;
  release(source: string, conflictId: string): boolean;
}

/** Dependencies of the strategies. */
export interface StrategyPorts {
  readonly view: ThreadView;
  readonly log: ConflictLog;
  readonly holds: SourceHolds;
  readonly capabilities: CapabilityTable;
  /** Sends a request to a worker; resolves with undefined on timeout. */
  readonly request: (target: number, request: Request, timeoutMs: number) => Promise<unknown>;
  readonly signal: (target: number, signal: Signal) => void;
  readonly lines: Log;
  readonly tell: (address: string, message: unknown, priority: Priority) => Receipt;
  /** Resends an operation's payload to an agent that got a corrupt copy, if it matches the `promised` hash. */
  readonly resend: (operation: number, agent: number, promised: string) => Promise<Resend>;
  readonly delegate: (task: unknown, options: DelegateOptions) => Promise<DelegationResult>;
  readonly parties: Pick<ConflictParties, "hasLeft">;
  /** The date of a time of the mesh clock. Default: the same number. */
  readonly toDateMs?: (meshMs: number) => number;
  /** Traces a message across all nodes; undefined in a single-node mesh. */
  readonly traceOverNodes?: (messageId: string) => Promise<Trace> | undefined;
}

/** The result of a strategy: a resolution without its author, time and method. */
export type Finding = Pick<Resolution, "state" | "outcome" | "value" | "steps">;

/** The context of a strategy that works on one conflict. */
export interface Case {
  readonly record: ConflictRecord;
  readonly ports: StrategyPorts;
  /** Index of the reporting agent; negative if it is not in this mesh. */
  readonly agent: number;
  /** Index of the message's sender; negative if it came from outside. */
  readonly source: number;
  /** Records what the step at this position of the strategy has found. */
  step(position: number, found: string): void;
  /** The steps so far. */
  readonly steps: ResolutionStep[];
  /** Priority of the messages that the strategy sends. */
  readonly priority: Priority;
  /** The quarantined data, usually the message; undefined if there is none. */
  held(): Promise<{ readonly value: unknown } | undefined>;
  /** Runs a read-only hook of an agent's behavior. Undefined if there is no hook, the agent is gone, or it throws. */
  look(agent: number, look: Look): Promise<{ readonly found: unknown } | undefined>;
}

/** How a strategy ends. Its steps are added to make a {@link Finding}. */
export type Verdict = Omit<Finding, "steps">;

/** The verdict of a strategy that leaves the conflict to a person. */
export function review(outcome: string): Verdict {
  return { state: "review", outcome };
}

const RUNS: Readonly<Record<ResolutionMethod, (at: Case) => Promise<Verdict>>> = {
  BRANCH_AND_RECONCILE: strategyBranch,
  PROVENANCE_TRACE: strategyProvenance,
  CLOCK_RECONCILIATION: strategyClock,
  REROUTE: strategyReroute,
  HOLD_AND_REREQUEST: strategyHold,
  HUMAN_REVIEW: async () => review("a person decides"),
};

/** Runs a resolution strategy. What it cannot settle goes to human review. */
export async function runStrategy(
  ports: StrategyPorts,
  record: ConflictRecord,
  method: ResolutionMethod,
  priority: Priority = 1,
): Promise<Finding> {
  const hasLeft = (address: string | undefined): boolean =>
    address !== undefined && ports.parties.hasLeft(address, record);
  const indexOf = (address: string | undefined): number =>
    address === undefined || hasLeft(address) ? -1 : indexOfAddress(ports.view.topology, address);
  const steps: ResolutionStep[] = [];
  // A task can still go to another agent.
  const removed = method === "REROUTE" ? undefined : [record.agent, record.source].find(hasLeft);
  if (removed !== undefined) return { ...review(`${removed} was removed`), steps };
  const at: Case = {
    record,
    ports,
    agent: indexOf(record.agent),
    source: indexOf(record.source),
    step: (position, found) => steps.push({ step: STRATEGIES[method].steps[position], found }),
    steps,
    priority,
    held: async () => {
      const held = await ports.log.heldOf(record.conflictId);
      return held && (readValue(held.data) as { readonly value: unknown });
    },
    look: async (agent, look) => {
      if (agent < 0) return undefined;
      // Treat a hook that throws as absent. The agent keeps running.
      const answer = await ports.request(agent, { verb: "look", look }, LOOK_MS).catch(() => {});
      return isRecord(answer) && "found" in answer ? { found: answer.found } : undefined;
    },
  };
  try {
    return { ...(await RUNS[method](at)), steps };
  } catch (error) {
    return { ...review(`the strategy failed: ${(error as Error).message}`), steps };
  }
}
