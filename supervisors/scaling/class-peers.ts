import {
  FLAG_DEGRADED,
  FLAG_UNSTABLE,
  type Registry,
} from "../../base/coordination/registry/registry.ts";
import { IMPEDANCE_CLASSES } from "../../base/coordination/topology/impedance-class.ts";

/** An agent fits its class while it is at most `CLEARLY` times worse than the `PEERS` quantile of its peers. */
const PEERS = 0.99;
const CLEARLY = 1.5;

/** An agent's fault as of its last heartbeat; undefined when it is normal for its class. */
export type FaultOf = (agent: number) => string | undefined;

/**
 * The normal range of the existing agents, by class. Devices on a poor link are slow and erratic, so a new one that is
 * equally slow is acceptable. Only an agent that is clearly worse than its peers is faulty. `peers` are rows of
 * the registry, and are read once.
 */
export function classPeers(registry: Registry, peers: readonly number[]): FaultOf {
  const { class: classes, score, drift, flags } = registry;
  /** By class: the highest values that are normal; 0 for a class with no agents. */
  const baselines = IMPEDANCE_CLASSES.map((_, index) => {
    const own = peers.filter((peer) => classes[peer] === index);
    return { score: mostOf(own, score), drift: mostOf(own, drift) };
  });

  return function faultOf(agent: number): string | undefined {
    const usual = baselines[classes[agent]];
    if ((flags[agent] & FLAG_DEGRADED) !== 0 && score[agent] > usual.score)
      return "is slow for its class";
    if ((flags[agent] & FLAG_UNSTABLE) !== 0 && drift[agent] > usual.drift)
      return "has an unsteady latency for its class";
    return undefined;
  };
}

function mostOf(peers: readonly number[], column: Float32Array): number {
  if (peers.length === 0) return 0;
  const rising = Float32Array.from(peers, (peer) => column[peer]).sort();
  return CLEARLY * rising[Math.floor((rising.length - 1) * PEERS)];
}
