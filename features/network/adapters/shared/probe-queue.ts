import type { Clock } from "../../../../base/api/actor/ports.ts";
import { type ConnectionLimits, ConnectionQueue, type LeaveQueue } from "./connection-queue.ts";

/** Probes have at most this share of an origin's connections. They use the same ones, to keep them open for messages. */
const SHARE = 1 / 2;

/** Resolves when an agent's probe of `url` may take a connection. */
export type ProbeQueue = (url: string, agent: number) => Promise<LeaveQueue>;

/** Admits probes in order, so that slow ones neither hold up messages nor time out while they wait. */
export function probeQueue(
  requests: ConnectionQueue,
  { answering, hung, timeoutMs }: ConnectionLimits,
  clock: Clock,
): ProbeQueue {
  const limits = {
    answering: Math.ceil(answering * SHARE),
    hung: Math.ceil(hung * SHARE),
    timeoutMs,
  };
  const probes = new ConnectionQueue(limits, clock);
  return async function enter(url: string, agent: number): Promise<LeaveQueue> {
    const leaveProbes = await probes.enter(url, agent);
    // An agent's probes have a number of their own, because its messages take longer, and may hang while they do not.
    const leaveRequests = await requests.enter(url, -1 - agent);
    return function leave(wasAnswered: boolean): void {
      leaveRequests(wasAnswered);
      leaveProbes(wasAnswered);
    };
  };
}
