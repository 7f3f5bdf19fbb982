import type { Clock } from "../../api/actor/ports.ts";
import type { GroupLevel, GroupLoad } from "../../api/services/live-api.ts";
import { CountRates } from "../../coordination/primitives/count-rates.ts";
import { totalDelayOf } from "../../coordination/registry/agent-impedance.ts";
import { isBeating } from "../../coordination/registry/heartbeat.ts";
import { clusterAddress, sectorAddress } from "../../coordination/topology/address.ts";
import type { ThreadView } from "../thread/memory.ts";
import { countAgents } from "./agent-counts.ts";

/** Sums the registry's columns by cluster or sector, on demand. */
export class GroupLoads {
  readonly #view: ThreadView;
  readonly #clock: Clock;
  readonly #rates: Readonly<Record<GroupLevel, CountRates>>;

  constructor(view: ThreadView, clock: Clock) {
    this.#view = view;
    this.#clock = clock;
    const { clusters, sectors } = view.topology;
    this.#rates = { cluster: new CountRates(clusters), sector: new CountRates(sectors) };
  }

  read(level: GroupLevel): readonly GroupLoad[] {
    const { topology, placement, clusters, sectors } = this.#view;
    const { meanImpedance } = level === "cluster" ? clusters : sectors;
    const size = level === "cluster" ? topology.agentsPerCluster : topology.agentsPerSector;
    const handled = new Uint32Array(topology.agents / size);
    const sums = Array.from(handled, (_, group) => this.#add(group, size, handled));
    const perS = this.#rates[level].sample(handled, this.#clock.nowMs());
    return sums.map((sum, group) => {
      // Other nodes do not report their agents' handled counts.
      const isCounted = placement[group * size] !== 0 && !Number.isNaN(perS[group]);
      return {
        address: level === "cluster" ? clusterAddress(topology, group) : sectorAddress(group),
        ...sum,
        handledPerS: isCounted ? perS[group] : null,
        meanImpedance: meanImpedance[group],
      };
    });
  }

  #add(
    group: number,
    size: number,
    handled: Uint32Array,
  ): Pick<GroupLoad, "agents" | "busy" | "messages" | "bytes" | "meanDelayMs"> {
    const { registry } = this.#view;
    const from = group * size;
    const to = from + size;
    let busy = 0;
    let messages = 0;
    let bytes = 0;
    let measured = 0;
    let delayMs = 0;
    for (let row = from; row < to; row++) {
      const depth = registry.queueDepth[row];
      if (depth > 0 || registry.currentSinceMs[row] > 0) busy++;
      messages += depth;
      bytes += registry.queueBytes[row];
      handled[group] += registry.handled[row];
      const own = isBeating(registry.state[row]) ? totalDelayOf(registry, row) : undefined;
      if (own === undefined) continue;
      measured++;
      delayMs += own;
    }
    const meanDelayMs = measured === 0 ? null : delayMs / measured;
    return { agents: countAgents(this.#view, from, to), busy, messages, bytes, meanDelayMs };
  }
}
