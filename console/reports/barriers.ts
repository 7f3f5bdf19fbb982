/** Finds the freezes and circuit breakers that deliberately keep work from a sector, a cluster or a part of one. */

import type { Mesh } from "../../api/mesh/mesh-api.ts";
import type { CircuitStatus } from "../../api/services/circuit-api.ts";
import type { Frozen } from "../../api/services/freeze-api.ts";
import { formatMoment } from "../terminal/format.ts";
import { shownAddress } from "../terminal/names.ts";

/** Maximum breakers reported for one address. */
const MAX_CIRCUITS = 10;

/** The frozen scopes inside or around an address. */
export function frozenAt(mesh: Mesh, place: string): readonly Frozen[] {
  const { frozen = [] } = mesh.status();
  return frozen.filter(({ scope }) => scope === "all" || isOneLine(scope, place));
}

/** The open or half-open breakers that keep traffic from an address or a part of it. */
export function circuitsAt(mesh: Mesh, place: string): readonly CircuitStatus[] {
  return mesh.circuits
    .list()
    .filter(({ level, target }) => level === "global" || isOneLine(target, place))
    .slice(0, MAX_CIRCUITS);
}

/** Whether one of two addresses is within the other. */
export function isOneLine(one: string, other: string): boolean {
  return `${one}/`.startsWith(`${other}/`) || `${other}/`.startsWith(`${one}/`);
}

/** `sector-7 is frozen since 12:00:00.000Z: it is paused until it is thawed` */
export function frozenLine({ scope, sinceMs }: Frozen): string {
  const what = scope === "all" ? "the whole mesh" : shownAddress(scope);
  return `${what} is frozen since ${formatMoment(sinceMs)}: it is paused until it is thawed`;
}

/** `the circuit of sector-7 is OPEN since 12:00:00.000Z: cooling failed` */
export function circuitLine({ target, state, sinceMs, reason }: CircuitStatus): string {
  const why = reason === undefined ? "" : `: ${reason}`;
  return `the circuit of ${shownAddress(target)} is ${state} since ${formatMoment(sinceMs)}${why}`;
}
