import { homeOfChildPath } from "../../../../actors/cell/child-paths.ts";
import { parseChildAddress } from "../../../../base/coordination/topology/child-address.ts";
import type { Topology } from "../../../../base/coordination/topology/topology.ts";
import type { NodeClient } from "./node-client.ts";

/** A node, and the name by which it knows an agent. */
export interface RemoteActor {
  readonly node: string;
  readonly address: string;
}

/** Locates a child of any node by its address; undefined for any other target. */
export function childAt(
  nodes: NodeClient,
  topology: Topology,
  target: unknown,
): RemoteActor | undefined {
  const child = typeof target === "string" ? parseChildAddress(topology, target) : undefined;
  return child && { node: child.node ?? nodes.name, address: child.address };
}

/** Locates a child by an address such as `two/spawned-3`; undefined unless that names another node. */
export function remoteChildAt(
  nodes: NodeClient,
  topology: Topology,
  target: unknown,
): RemoteActor | undefined {
  const child = childAt(nodes, topology, target);
  return child?.node === nodes.name ? undefined : child;
}

/** Like {@link remoteChildAt}, and also takes a child's path, which only its node can resolve. */
export function remoteChildNamed(
  nodes: NodeClient,
  topology: Topology,
  name: string,
): RemoteActor | undefined {
  if (homeOfChildPath(topology, name) < 0) return remoteChildAt(nodes, topology, name);
  const node = nodes.remoteHostOf(name);
  return node === undefined ? undefined : { node, address: name };
}
