/** Checks made when a node joins, which may refuse it. */
import { MeshError } from "../../../api/actor/errors.ts";
import type { Clock } from "../../../api/actor/ports.ts";
import type { SectorLeases } from "./sector-leases.ts";

/** Waits to see which nodes in the bucket are alive. Rejects with MESH_NODE_NAME if one has this node's name. */
export async function discoverNodes(
  leases: SectorLeases,
  clock: Clock,
  wait: (ms: number) => Promise<void>,
): Promise<void> {
  const nodeWithSameName = (): { readonly beat: number } | undefined =>
    leases.nodes.find(({ name }) => name === leases.name);
  const before = nodeWithSameName();
  if (before === undefined && !leases.hasForeign) return;
  const leaseMs = leases.longestMs;
  const endMs = clock.nowMs() + leaseMs * 0.5;
  while (clock.nowMs() < endMs) {
    await wait(leaseMs / 16);
    refuseUntrusted(leases);
    const now = nodeWithSameName();
    if (now === undefined || now.beat === before?.beat) continue;
    throw new MeshError(
      "MESH_NODE_NAME",
      `nodes.name: expected a name that no other node has, got ${leases.name}, which is in use; use --node NAME`,
    );
  }
}

/** Throws MESH_JOIN_SECRET if all other live nodes fail authentication. Each side would take the other's sectors. */
export function refuseUntrusted({
  untrusted: [untrustedNode],
  nodes,
  name: local,
}: SectorLeases): void {
  if (untrustedNode === undefined || nodes.some(({ name }) => name !== local)) return;
  throw new MeshError(
    "MESH_JOIN_SECRET",
    `nodes.join: node ${untrustedNode} and this node cannot authenticate each other: all nodes need the same join secret ` +
      "(copy ~/.mesh-30k/join.secret from the first node to the others, or set MESH_JOIN_SECRET), the same keys " +
      "if they have any, and the same trust level",
  );
}
