/**
 * The heartbeats on the peer `postMessage`, with the mesh's handlers, timing and checks. A lead and its members share a thread,
 * as in the mesh. So only the message that starts a lead crosses threads, and a heartbeat is two objects in an array.
 */
import type { ActorRef } from "../../index.ts";
import { PostMessagePool } from "../peers/post-message-pool.ts";
import { type Driver, runOnAgents } from "./on-mesh.ts";
import type { AgentCommands } from "./peer-agents.ts";
import { GROUP, type Prepared, type Workload } from "./workload.ts";

/** Starts the threads and agents of `heartbeats`. Throws for any other workload. */
export async function onPostMessage(workload: Workload): Promise<Prepared> {
  if (workload.kind !== "heartbeats") throw new Error(`postMessage cannot run ${workload.kind}`);
  const [groups, groupSize] = [workload.leads, GROUP + 1];
  const pool = await PostMessagePool.start<AgentCommands>("workloads/peer-agents", {
    groups,
    groupSize,
  });
  const driver: Driver = {
    tell: (agent, message) => pool.send(agent, message),
    ask: (agent, message) => pool.hostOf(agent).ask(agent, message),
  };
  const agents = Array.from({ length: groups * groupSize }, (_, agent) => agent as ActorRef);
  return {
    run: () => runOnAgents(workload, driver, agents),
    stop: () => pool[Symbol.asyncDispose](),
  };
}
