/** Checks made when a node joins, which may refuse it. */
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Clock } from "../../../../base/api/actor/ports.ts";
import { MARGIN } from "./lease-records.ts";
import type { SectorLeases } from "./sector-leases.ts";

/** How often the records of nodes of another protocol are checked for a renewal, ms. */
const POLL_MS = 25;

/**
 * Waits to see which nodes in the bucket are alive, before this node writes anything. Rejects with MESH_NODE_PROTOCOL if
 * one has another protocol, and with MESH_NODE_NAME if one has this node's name.
 */
export async function discoverNodes(
  leases: SectorLeases,
  clock: Clock,
  wait: (ms: number) => Promise<void>,
): Promise<void> {
  // A crashed node leaves its record, so only a renewal refuses the start.
  const beganMs = clock.nowMs();
  while (leases.incompatible.some(({ leaseMs }) => clock.nowMs() - beganMs < leaseMs * MARGIN)) {
    await wait(POLL_MS);
    refuseIncompatible(leases);
  }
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

/** Throws MESH_NODE_PROTOCOL if a node of another protocol is known to be alive. */
export function refuseIncompatible({ incompatible }: SectorLeases): void {
  const other = incompatible.find(({ hasRenewed }) => hasRenewed);
  if (other === undefined) return;
  throw new MeshError(
    "MESH_NODE_PROTOCOL",
    `nodes: node ${other.name} runs a release of mesh-30k with another protocol between nodes; ` +
      "stop all nodes, then start the new release on each",
  );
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
