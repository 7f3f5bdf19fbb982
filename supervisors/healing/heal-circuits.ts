import type { MeshCircuits } from "../safeguards/circuits.ts";
import type { HealCircuits } from "./diagnostics.ts";

/** The circuit breakers as healing sees them. It closes those at or below its target, unless a threat holds them. */
export function healCircuits(circuits: MeshCircuits): HealCircuits {
  const notClosed = (): readonly string[] => circuits.list().map(({ target }) => target);
  const isToClose = (at: string, places: readonly string[]): boolean =>
    circuits.heldFor(at) === undefined && places.some((place) => isWithin(place, at));
  return {
    open: (places) => notClosed().filter((at) => isToClose(at, places)),
    left: (places) =>
      notClosed()
        .filter((at) => !isToClose(at, places))
        .filter((at) => places.some((place) => isWithin(place, at) || isWithin(at, place)))
        .map((address) => {
          const threat = circuits.heldFor(address);
          const hold = threat === undefined ? "" : `, held for ${threat}`;
          return { address, why: `blocks traffic: its circuit is open${hold}` };
        }),
    reset: (address) => void circuits.reset(address),
  };
}

/** Whether the address is the place or below it. */
export function isWithin(place: string, address: string): boolean {
  if (place === "mesh" || place === "orchestrator") return true;
  return address === place || address.startsWith(`${place}/`);
}
