/** Connects a model client to what a mesh shares: the budgets, and the limits on requests. */
import { join } from "node:path";
import type { AgentHost } from "../../base/api/mesh/agent-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { connectionLimit } from "../../base/platform/files/open-files.ts";
import { type Scheduler, systemLater } from "../../base/platform/scheduler.ts";
import { limitedPurses, shareBudgets } from "./budget-shares.ts";
import { attendLimits, type LimitService } from "./limit/limit-service.ts";
import type { LimitRequest } from "./limit/model-limits.ts";
import { BudgetTree, budgetBytes, CALLS } from "./llm-budget.ts";
import { ModelClient } from "./model-client.ts";
import { readModelSettings } from "./model-settings.ts";
import { type ChatTransport, openAiTransport } from "./openai-transport.ts";
import { SlotClient } from "./slot-client.ts";
import { openSpendingFile } from "./spending-file.ts";

/** What a worker asks of main to store the spending. */
const SPENT = "spent";

/** Whether a worker's request is for the service of {@link attendModel}. */
export function isModelRequest(request: unknown): boolean {
  return request === SPENT || typeof Object(request).slot === "string";
}

/** The thread that a client is opened on. */
export interface ModelHost extends Pick<AgentHost, "thread" | "topology" | "shared" | "clock"> {
  /** Has main run `call` of {@link attendModel}'s service. */
  call(request: string | LimitRequest): Promise<unknown>;
  /** Where the model's memory begins in `shared`, bytes; a multiple of 8. Default 0. */
  readonly offset?: number;
  /** Replaces the network, for tests. */
  readonly transport?: ChatTransport | undefined;
  /** The thread's access to the limits, if it has one already. */
  readonly slots?: SlotClient;
}

/** The main thread's side of {@link ModelHost}. */
export interface ModelServiceHost
  extends Pick<ModelHost, "shared" | "offset" | "clock">,
    Pick<AgentHost, "log"> {
  /** Identifies the budgets and the pauses; the same on all nodes. */
  readonly name: string;
  /** Replaces real timers. */
  readonly later?: Scheduler | undefined;
}

/** Bytes of shared memory for the budgets of all threads. */
export function modelBytes(topology: Topology, threads: number): number {
  return budgetBytes(topology, threads);
}

/** Creates a thread's client from `LlmAgentOptions`. Throws InvalidOptionError for a bad member of `field`. */
export function openModel(field: string, options: unknown, host: ModelHost): ModelClient {
  const { thread, topology, shared, offset = 0, clock } = host;
  const settings = readModelSettings(field, options);
  const isLimited = Object.values(settings.limits).some(Boolean);
  return new ModelClient(settings, {
    transport: host.transport ?? openAiTransport(settings.endpoint),
    clock,
    budget: new BudgetTree(shared, offset, topology, settings.limits, thread),
    slots: host.slots ?? new SlotClient(thread, clock, (request) => host.call(request)),
    saveSpending: isLimited ? () => host.call(SPENT) : undefined,
  });
}

/** The main-thread side without budgets: gives out this node's slots, and shares the pauses with the other nodes. */
export function attendSlots(
  { nodes }: Pick<Mesh, "nodes">,
  { name, log, clock, later = systemLater }: ModelServiceHost,
): LimitService {
  // Half of the open files are left to the application's own connections.
  const maxLimit = Math.min(CALLS, Math.ceil(connectionLimit() / 2));
  return attendLimits({ name, log, clock, later, nodes, maxLimit });
}

/** Like {@link attendSlots}, and also funds this node's budgets. */
export function attendModel(
  field: string,
  { topology, nodes, dataDir }: Pick<Mesh, "topology" | "nodes" | "dataDir">,
  options: unknown,
  host: ModelServiceHost,
): LimitService {
  const { shared, offset = 0, name, log } = host;
  const { limits, period = "" } = readModelSettings(field, options);
  const budget = new BudgetTree(shared, offset, topology, limits, 0);
  const isLasting = dataDir !== undefined && Object.values(limits).some(Boolean);
  // Next to the journal, so that `fresh` sets it aside too.
  const save =
    isLasting && nodes === undefined
      ? openSpendingFile(join(dataDir, "journal", `llm-spending-${name}.json`), period, budget)
      : undefined;
  const ledger = period === "" ? name : `${name} ${period}`;
  const purses = limitedPurses(budget);
  const isShared = nodes !== undefined && purses.length > 0;
  const shares = isShared ? shareBudgets(budget, nodes, ledger, log, isLasting) : undefined;
  // A single node gets the whole budget.
  if (!isShared && !save) for (const purse of purses) budget.put(purse, budget.limitOf(purse) ?? 0);
  const slots = attendSlots({ nodes }, host);
  return {
    call: async (request) => (request === SPENT ? save?.() : slots.call(request)),
    longPauses: slots.longPauses,
    close: async () => {
      slots.close();
      shares?.close();
      await save?.().catch(({ message }) =>
        log.warn({ error: message }, "refunds of the budget are lost"),
      );
    },
  };
}
