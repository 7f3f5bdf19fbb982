import type { Routes } from "../../base/api/mesh/operation-api.ts";
import type { CircuitStatus, Circuits } from "../../base/api/services/circuit-api.ts";
import { TRIPPED_BY_OPERATOR } from "./circuits.ts";

/**
 * Gives each `kind:key` a breaker that is operated by hand. Tripping the agent's cluster instead would cut off
 * neighbours that it has only by chance. The breaker is open exactly while the name is avoided, so there is one state to
 * store and to share between nodes.
 */
export function withNameCircuits(regions: Circuits, routes: Routes): Circuits {
  const isName = (address: string): boolean => String(address).includes(":");

  function stateOfName(name: string): CircuitStatus {
    const region = regions.state(name);
    const route = routes.list().find(({ target }) => target === name);
    if (route === undefined && region.state !== "CLOSED") return region;
    const own = { level: region.level, target: name, isAgent: true, failures: 0 } as const;
    if (route === undefined) return { ...own, state: "CLOSED", sinceMs: 0, openings: 0 };
    const { sinceMs, reason = "routed around" } = route;
    return { ...own, state: "OPEN", sinceMs, openings: 1, reason, byHand: true };
  }

  return {
    list: () => regions.list(),
    state: (address) => (isName(address) ? stateOfName(address) : regions.state(address)),

    async trip(address, reason): Promise<CircuitStatus> {
      if (!isName(address)) return regions.trip(address, reason);
      routes.avoid(address, { reason: reason ?? TRIPPED_BY_OPERATOR });
      return stateOfName(address);
    },

    async reset(address): Promise<CircuitStatus> {
      if (!isName(address)) return regions.reset(address);
      routes.allow(address);
      return stateOfName(address);
    },
  };
}
