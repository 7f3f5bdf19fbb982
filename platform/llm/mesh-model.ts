/** Connects a model client to what a mesh shares: the budgets, the pause for a quota, and the slots at the endpoint. */
import { join } from "node:path";
import type { AdapterService, AgentHost } from "../../api/mesh/agent-api.ts";
import type { Mesh } from "../../api/mesh/mesh-api.ts";
import type { Topology } from "../../coordination/topology/topology.ts";
import { connectionLimit } from "../files/open-files.ts";
import { originOf } from "../http/http-pool.ts";
import { type Scheduler, systemLater } from "../scheduler.ts";
import { broadcastBackoff } from "./backoff-broadcast.ts";
import { limitedPurses, shareBudgets } from "./budget-shares.ts";
import { slotClient } from "./limit/slot-client.ts";
import { SlotQueue, type SlotRequest } from "./limit/slot-queue.ts";
import { BudgetTree, budgetBytes, CALLS } from "./llm-budget.ts";
import { ModelClient } from "./model-client.ts";
import { readModelSettings } from "./model-settings.ts";
import { type ChatTransport, openAiTransport } from "./openai-transport.ts";
import { PAUSE_BYTES, SharedBackoff } from "./shared-backoff.ts";
import { openSpendingFile } from "./spending-file.ts";

/** What a worker asks of main: to tell the other nodes of a pause, and to store the spending. */
const [PAUSED, SPENT] = ["paused", "spent"];

/** Whether a worker's request is for the service of {@link attendModel}. */
export function isModelRequest(request: unknown): boolean {
  return request === PAUSED || request === SPENT || isSlotRequest(request);
}

function isSlotRequest(request: unknown): request is SlotRequest {
  return typeof Object(request).slot === "string";
}

/** The thread that a client is opened on. */
export interface ModelHost
  extends Pick<AgentHost, "thread" | "topology" | "shared" | "clock" | "log"> {
  /** Has main run `call` of {@link attendModel}'s service. */
  call(request: string | SlotRequest): Promise<unknown>;
  /** Where the model's memory begins in `shared`, bytes; a multiple of 8. Default 0. */
  readonly offset?: number;
  /** Replaces the network, for tests. */
  readonly transport?: ChatTransport | undefined;
}

/** The main thread's side of {@link ModelHost}. */
export interface ModelServiceHost extends Pick<ModelHost, "shared" | "offset" | "clock" | "log"> {
  /** Identifies the budgets and the pause; the same on all nodes. */
  readonly name: string;
  /** Replaces real timers. */
  readonly later?: Scheduler | undefined;
}

/** Bytes of shared memory for the pause and the budgets of all threads. */
export function modelBytes(topology: Topology, threads: number): number {
  return PAUSE_BYTES + budgetBytes(topology, threads);
}

/** Creates a thread's client from `LlmAgentOptions`. Throws InvalidOptionError for a bad member of `field`. */
export function openModel(field: string, options: unknown, host: ModelHost): ModelClient {
  const { thread, topology, shared, offset = 0, clock, log } = host;
  const settings = readModelSettings(field, options);
  const isLimited = Object.values(settings.limits).some(Boolean);
  // The call fails only when the mesh is shutting down.
  const onBegin = (): void => void host.call(PAUSED).catch(() => {});
  return new ModelClient(settings, {
    transport: host.transport ?? openAiTransport(settings.endpoint),
    clock,
    budget: new BudgetTree(shared, offset + PAUSE_BYTES, topology, settings.limits, thread),
    takeSlot: slotClient(thread, (request) => host.call(request)),
    pause: { shared: new SharedBackoff(shared, offset), log, onBegin },
    saveSpending: isLimited ? () => host.call(SPENT) : undefined,
  });
}

/** The main-thread side: funds this node's budgets, gives out its slots, and shares the pause with the other nodes. */
export function attendModel(
  field: string,
  { topology, nodes, dataDir }: Pick<Mesh, "topology" | "nodes" | "dataDir">,
  options: unknown,
  { shared, offset = 0, name, log, clock, later = systemLater }: ModelServiceHost,
): AdapterService {
  const { endpoint, limits, period = "" } = readModelSettings(field, options);
  const budget = new BudgetTree(shared, offset + PAUSE_BYTES, topology, limits, 0);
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
  const pause = new SharedBackoff(shared, offset);
  const broadcast = nodes && broadcastBackoff(pause, nodes, name, clock);
  // Half of the open files are left to the application's own connections.
  const slots = new SlotQueue(Math.min(CALLS, Math.ceil(connectionLimit() / 2)), {
    clock,
    later,
    pausedUntilMs: () => pause.untilMs,
    onKeepsRefusing: (refusals) =>
      log.warn({ refusals }, `${originOf(endpoint.url)} refuses every request; calls are waiting`),
  });
  return {
    async call(request) {
      if (isSlotRequest(request)) return slots.serve(request);
      return request === SPENT ? save?.() : broadcast?.tell();
    },
    close: async () => {
      slots.close();
      broadcast?.close();
      shares?.close();
      await save?.().catch(({ message }) =>
        log.warn({ error: message }, "refunds of the budget are lost"),
      );
    },
  };
}
