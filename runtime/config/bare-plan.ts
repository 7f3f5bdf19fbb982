import {
  createMemory,
  type MeshPlan,
  newPassingKey,
  planLanes,
} from "../../actors/thread/memory.ts";
import { createTopology, type TopologyOptions } from "../../base/coordination/topology/topology.ts";
import { DEFAULT_BOUNDS } from "../../mailbox/overflow.ts";
import { completeSupervision } from "../../supervisors/restart.ts";

const LANE_BYTES = 65_536;
const MAX_PAYLOAD_BYTES = 65_536;

/**
 * A minimal plan with agents only: no modules to load, no journal and no keys. It is for dispatchers that a single
 * thread creates and runs itself.
 */
export function barePlan(
  topology: TopologyOptions,
  workers: number,
  custodyBytes: number,
): MeshPlan {
  const threads = workers + 1;
  const lanes = planLanes(threads, LANE_BYTES);
  return {
    topology,
    threads,
    lanes,
    bounds: DEFAULT_BOUNDS,
    maxPayloadBytes: MAX_PAYLOAD_BYTES,
    maxDeliveries: 3,
    heartbeatMs: 5000,
    watchdogMs: 2000,
    supervision: completeSupervision(),
    restart: "transient",
    modules: [],
    moduleOptions: [],
    moduleMemory: [],
    capabilities: [],
    seed: 1,
    passingKey: newPassingKey(),
    predictor: "arrival",
    memory: createMemory(createTopology(topology), threads, lanes, custodyBytes, "arrival"),
  };
}
