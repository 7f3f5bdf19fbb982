import { getOrCreate } from "../../../coordination/primitives/bounded-map.ts";
import { type HttpPool, originOf } from "../../../platform/http/http-pool.ts";
import { Semaphore } from "../../../platform/http/semaphore.ts";

/** Probes have at most this share of an origin's connections. They use the same ones, to keep them open for messages. */
const SHARE = 1 / 2;

/** Resolves with a release function when a probe of `url` may take a connection. */
export type ProbeQueue = (url: string) => Promise<() => void>;

/** Admits probes in order, so that slow ones neither hold up messages nor time out while they wait. */
export function probeQueue(pool: HttpPool, connections: number): ProbeQueue {
  const places = Math.ceil(connections * SHARE);
  const byOrigin = new Map<string, Semaphore>();
  return async function enter(url: string): Promise<() => void> {
    const probes = getOrCreate(byOrigin, originOf(url), () => new Semaphore(places));
    await probes.enter();
    const leavePool = await pool.enter(url);
    return function leave(): void {
      leavePool();
      probes.leave();
    };
  };
}
