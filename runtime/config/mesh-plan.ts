import {
  createMemory,
  type JournalPlan,
  type MeshMemory,
  type MeshPlan,
  newPassingKey,
  planLanes,
} from "../../actors/thread/memory.ts";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { Cut } from "../../base/api/mesh/cut.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { registryColumns } from "../../base/coordination/registry/registry.ts";
import { is32Bit } from "../../base/platform/heap.ts";
import type { TrustPlan } from "../../base/trust/lanes/trust-plan.ts";
import { smallOverflow } from "../../mailbox/overflow-memory.ts";
import { topologyFrom } from "../../storage/freeze/cut-topology.ts";
import { custodyBytesFor } from "./custody-size.ts";
import type { Settings } from "./options.ts";
import { markPrograms, markUnclassified } from "./programs.ts";

/** What main read from the agent modules. */
export interface ModuleFacts {
  readonly capabilities: readonly string[];
  /** By module: the memory that its agents share across threads. */
  readonly memory: readonly SharedArrayBuffer[];
}

/** Builds the plan that every thread receives, and allocates the shared memory. InvalidOptionError if that does not fit. */
export function planMesh(
  settings: Settings,
  options: MeshOptions,
  modules: ModuleFacts,
  journal: JournalPlan | undefined,
  trust?: TrustPlan,
): MeshPlan {
  const threads = settings.workers + 1;
  const lanes = planLanes(threads, settings.maxPayloadBytes);
  const children = options.from?.belongings.flatMap((each) =>
    each.kind === "child" ? [{ child: each.child, parent: each.parent }] : [],
  );
  const { topology, predictor } = settings;
  const { spawnCapacity, classOf } = topology;
  const asked = { limitBytes: settings.overflowBytes, files: journal?.overflowFiles };
  const overflow = is32Bit()
    ? smallOverflow(asked, payloadSizesOf(options.from), journal?.restoredMessages)
    : asked;
  const custodyBytes = custodyBytesFor(
    settings,
    options.custodyBytes !== undefined,
    options.from,
    children,
    overflow.files !== undefined,
  );
  const plan: MeshPlan = {
    // Classes are assigned once, here, so that a replacement worker does not spend time on it.
    topology: { ...topologyFrom(options), spawnCapacity, classOf },
    threads,
    lanes,
    bounds: settings.bounds,
    maxPayloadBytes: settings.maxPayloadBytes,
    maxDeliveries: settings.maxDeliveries,
    heartbeatMs: settings.heartbeatMs,
    watchdogMs: settings.watchdogMs,
    supervision: settings.supervision,
    restart: settings.restart,
    regions: settings.regions,
    modules: settings.modules,
    moduleOptions: settings.moduleOptions,
    moduleMemory: modules.memory,
    capabilities: modules.capabilities,
    seed: settings.seed,
    passingKey: newPassingKey(),
    hasNodes: options.nodes !== undefined,
    predictor,
    ...defined({
      moduleOf: settings.moduleOf,
      moduleRoles: settings.moduleRoles,
      children,
      journal,
      trust,
    }),
    memory: allocate(settings.workers, () =>
      createMemory(topology, threads, lanes, custodyBytes, predictor, children, overflow),
    ),
  };
  const registry = registryColumns(plan.memory.registry, topology.rows);
  markPrograms(registry, settings, options.agent, topologyFrom(options));
  markUnclassified(registry, settings, options.agent, topologyFrom(options));
  return plan;
}

function payloadSizesOf(cut: Cut | undefined): number[] {
  return (cut?.messages ?? []).map(({ payload }) =>
    payload !== undefined && "bytes" in payload ? payload.bytes.length : 0,
  );
}

function allocate(workers: number, create: () => MeshMemory): MeshMemory {
  try {
    return create();
  } catch (error) {
    // V8 has the second text for a size beyond what a buffer can have.
    if (!/allocation failed|Invalid array buffer/.test((error as Error).message)) throw error;
    const node = is32Bit() ? ", or a 64-bit Node" : "";
    const expected = `fewer, or a smaller custodyBytes or overflowBytes${node}: the process has no room for their shared memory`;
    throw new InvalidOptionError("workers", workers, expected);
  }
}
