/** Connects the module of named agents to the mesh's language model. */

import type { AgentHost, AgentModule } from "../../../base/api/mesh/agent-api.ts";
import type { LlmAgentOptions } from "../../../base/api/mesh/llm-api.ts";
import type { Topology } from "../../../base/coordination/topology/topology.ts";
import {
  attendModel,
  attendSlots,
  isModelRequest,
  type ModelHost,
  modelBytes,
  openModel,
} from "../../llm/mesh-model.ts";
import type { ModelCall, ModelClient } from "../../llm/model-client.ts";
import { readModelSettings } from "../../llm/model-settings.ts";
import { SlotClient } from "../../llm/slot-client.ts";

export { limitedRequest } from "./limited-request.ts";

/** The model of `ctx.llm`. */
export interface ModelPlan {
  readonly options: LlmAgentOptions;
  /**
   * The index of a module of `llm` agents that has the same options, if any. `ctx.llm` then shares that module's
   * budgets and its limits on requests.
   */
  readonly module?: number;
  /** The number of the mesh's threads, including main. */
  readonly threads: number;
}

/** What the runtime gives the module of named agents beyond what a user's module gets. */
export interface ModelPorts {
  /** Returns the `AgentHost` of another module on this thread. */
  readonly hostOf?: (module: number) => AgentHost;
  /** Replaces the network, for a scripted model. */
  readonly transport?: ModelHost["transport"];
  /** Replaces real timers. */
  readonly sleep?: ModelCall["sleep"];
}

/** One thread's client of the model. */
export interface ThreadModel extends Pick<ModelPorts, "sleep"> {
  readonly client: ModelClient;
  readonly slots: SlotClient;
  /** The default timeout of calls of named agents, which may wait for the model, ms. */
  readonly callTimeoutMs: number;
}

const FIELD = "llm";
/**
 * A call's default timeout is the time of `REQUESTS_PER_CALL` model requests that each take their full timeout, but at
 * least `MIN_CALL_MS` and at most `MAX_CALL_MS`.
 */
const MIN_CALL_MS = 600_000;
const REQUESTS_PER_CALL = 5;
const MAX_CALL_MS = 3_600_000;

/** The size of the module's shared memory, bytes: its own `bytes`, followed by the model's budgets. */
export function withModelBytes(
  bytes: number,
  plan: ModelPlan | undefined,
  topology: Topology,
): number {
  if (plan === undefined || plan.module !== undefined) return bytes;
  // Align to 8 bytes, because the model's counters are 64 bits wide.
  return Math.ceil(bytes / 8) * 8 + modelBytes(topology, plan.threads);
}

/** Throws InvalidOptionError for a bad option. */
export function checkModel({ options }: ModelPlan): void {
  readModelSettings(FIELD, options);
}

/** Opens a worker's access to the limits on requests. */
export function openSlots(host: AgentHost): SlotClient {
  return new SlotClient(host.thread, host.clock, (request) => host.call(request));
}

/** Opens the model on a worker. */
export function openThreadModel(plan: ModelPlan, host: AgentHost & ModelPorts): ThreadModel {
  const { options, module } = plan;
  const { transport, sleep, topology } = host;
  const owner = module === undefined ? host : (host.hostOf?.(module) as AgentHost);
  const slots = openSlots(owner);
  const client = openModel(FIELD, options, {
    ...owner,
    slots,
    offset: owner === host ? offsetOf(plan, host.shared, topology) : 0,
    ...(transport && { transport }),
  });
  const neededMs = REQUESTS_PER_CALL * (options.timeoutMs ?? 0);
  const callTimeoutMs = Math.min(MAX_CALL_MS, Math.max(MIN_CALL_MS, neededMs));
  return { client, slots, sleep, callTimeoutMs };
}

/**
 * Makes the module's `attend` hook, which runs on main. The hook refills the model's budgets and gives out the slots for
 * requests, unless another module does so. It passes all other requests to `serve`.
 */
export function attendWithModel(
  serve: (request: unknown) => Promise<unknown>,
): NonNullable<AgentModule["attend"]> {
  return (mesh, options, { module, ...given }) => {
    const { llm: plan } = options as { readonly llm?: ModelPlan };
    if (plan?.module !== undefined) return { call: serve };
    const offset = plan === undefined ? 0 : offsetOf(plan, given.shared, mesh.topology);
    const host = { ...given, offset, name: String(module) };
    const model = plan ? attendModel(FIELD, mesh, plan.options, host) : attendSlots(mesh, host);
    return {
      ...model,
      call: (request) => (isModelRequest(request) ? model.call(request) : serve(request)),
    };
  };
}

function offsetOf({ threads }: ModelPlan, shared: SharedArrayBuffer, topology: Topology): number {
  return shared.byteLength - modelBytes(topology, threads);
}
