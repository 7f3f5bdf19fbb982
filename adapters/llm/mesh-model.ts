/** Connects a model client to the budgets and the rate-limit pause that all threads and nodes of a mesh share. */
import type { AdapterService, AgentHost } from "../../api/mesh/agent-api.ts";
import type { Mesh } from "../../api/mesh/mesh-api.ts";
import type { Topology } from "../../coordination/topology.ts";
import { BackoffBroadcast } from "./backoff-broadcast.ts";
import { shareBudget } from "./budget-shares.ts";
import { BudgetTree, budgetBytes } from "./llm-budget.ts";
import { ModelClient } from "./model-client.ts";
import { readModelSettings } from "./model-settings.ts";
import { type ChatTransport, OpenAiTransport } from "./openai-transport.ts";
import { PAUSE_BYTES, SharedBackoff } from "./shared-backoff.ts";

/** The thread that a client is opened on. */
export interface ModelHost
  extends Pick<AgentHost, "thread" | "topology" | "shared" | "clock" | "log"> {
  /** Called when a pause begins. It should have main run `call` of {@link attendModel}'s service. */
  onPause(): void;
  /** Where the model's memory begins in `shared`, bytes; a multiple of 8. Default 0. */
  readonly offset?: number;
  /** Replaces the network, for tests. */
  readonly transport?: ChatTransport | undefined;
}

/** The main thread's side of {@link ModelHost}. */
export interface ModelServiceHost extends Pick<ModelHost, "shared" | "offset" | "clock" | "log"> {
  /** Identifies the budgets and the pause; the same on all nodes. */
  readonly name: string;
}

/** Bytes of shared memory for the pause and the budgets of all threads. */
export function modelBytes(topology: Topology, threads: number): number {
  return PAUSE_BYTES + budgetBytes(topology, threads);
}

/** Creates a thread's client from `LlmAgentOptions`. Throws InvalidOptionError for a bad member of `field`. */
export function openModel(field: string, options: unknown, host: ModelHost): ModelClient {
  const { thread, topology, shared, offset = 0, clock, log } = host;
  const settings = readModelSettings(field, options);
  return new ModelClient(settings, {
    transport: host.transport ?? new OpenAiTransport(settings.endpoint),
    clock,
    budget: new BudgetTree(shared, offset + PAUSE_BYTES, topology, settings.limits, thread),
    pause: { shared: new SharedBackoff(shared, offset), log, onBegin: () => host.onPause() },
  });
}

/** The main-thread side: funds this node's budgets and shares the pause with the other nodes. */
export function attendModel(
  field: string,
  { topology, nodes }: Pick<Mesh, "topology" | "nodes">,
  options: unknown,
  { shared, offset = 0, name, log, clock }: ModelServiceHost,
): AdapterService {
  const { limits } = readModelSettings(field, options);
  const budget = new BudgetTree(shared, offset + PAUSE_BYTES, topology, limits, 0);
  const shares = shareBudget(budget, nodes, name, log);
  const pause = new SharedBackoff(shared, offset);
  const broadcast = nodes && new BackoffBroadcast({ pause, nodes, name, clock });
  return {
    call: async () => broadcast?.tell(),
    close: () => {
      broadcast?.close();
      return shares.close?.();
    },
  };
}
