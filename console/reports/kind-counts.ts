/** The numbers of named agents by kind. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { withinMs } from "../../base/platform/promises.ts";
import { formatNumber } from "../terminal/format.ts";

/** By kind. `stored` is null while the store does not answer. */
export type KindTable = Readonly<
  Record<
    string,
    { readonly active: number; readonly offline?: number; readonly stored: number | null }
  >
>;

/** How long a status waits for the store, ms. */
const STORE_MS = 2_000;
/** Kinds that the status box lists. */
const SHOWN_KINDS = 20;

/** Undefined for a mesh without kinds. Never rejects: an operator needs the status most when the store is down. */
export async function kindsOf(mesh: Mesh): Promise<KindTable | undefined> {
  const { named } = mesh;
  if (named === undefined) return undefined;
  const counts = await withinMs(named.counts(), STORE_MS).catch(() => undefined);
  const limit = mesh.topology.named;
  const activeOnly = (kind: string): KindTable[string] => ({
    active: mesh.agents({ within: `${kind}:*`, limit }).length,
    stored: null,
  });
  return counts ?? Object.fromEntries(named.kinds.map(({ name }) => [name, activeOnly(name)]));
}

/** One line of the status box for each kind. With `hasNodes`, it says that only this node's agents are counted. */
export function kindLines(kinds: KindTable = {}, hasNodes = false): string[] {
  const here = hasNodes ? " here" : "";
  const lines = Object.keys(kinds)
    .sort()
    .map((kind) => {
      const { active, offline, stored } = kinds[kind];
      if (offline !== undefined)
        return `Kind ${kind}: ${formatNumber(active)} online, ${formatNumber(offline)} offline${here}`;
      const kept = stored === null ? "store does not answer" : `${formatNumber(stored)} stored`;
      return `Kind ${kind}: ${formatNumber(active)} active${here}, ${kept}`;
    });
  if (lines.length <= SHOWN_KINDS) return lines;
  return [
    ...lines.slice(0, SHOWN_KINDS),
    `and ${formatNumber(lines.length - SHOWN_KINDS)} more kinds`,
  ];
}
