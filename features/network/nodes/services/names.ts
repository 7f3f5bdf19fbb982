import { homeOfChildPath } from "../../../../actors/cell/child-paths.ts";
import {
  MeshError,
  MeshStoppedError,
  UnknownActorError,
} from "../../../../base/api/actor/errors.ts";
import type { AgentNames } from "../../../../base/api/mesh/mesh-services.ts";
import {
  childAddressOn,
  parseChildAddress,
} from "../../../../base/coordination/topology/child-address.ts";
import { sectorOf } from "../../../../base/coordination/topology/topology.ts";
import type { LocalServices } from "./local-services.ts";
import type { NodeClient } from "./node-client.ts";
import { remoteChildNamed } from "./remote-children.ts";

/** Resolves names, and browses states, on any node. Only a child's own node knows its name and its row. */
export function distributedNames(
  { names, admin, state }: LocalServices,
  nodes: NodeClient,
): AgentNames {
  const { topology } = admin;
  nodes.handle({
    "child.resolve": (path) => resolvePathHere(path, () => betweenNodes(path)),
    "child.find": async (name) => (await names.findChild(name)) ?? null,
    "child.browse": (name, query) => names.browse(name, query),
  });

  /** That a child is missing here proves nothing unless this node runs its sector. `undecided` is the error for that case. */
  async function resolvePathHere(path: string, undecided: () => MeshError): Promise<string> {
    const sector = sectorOf(topology, homeOfChildPath(topology, path));
    const address = await names.resolveName(path).catch((error: MeshError) => {
      throw error.code !== "MESH_STOPPED" && nodes.member?.runs(sector) ? error : undecided();
    });
    if (address === path) throw undecided();
    return address;
  }

  async function resolvePath(path: string): Promise<string> {
    const node = nodes.remoteHostOf(path);
    if (node !== undefined) {
      const asked = nodes.ask(node, "child.resolve", [path]);
      return childAddressOn(
        node,
        await asked.catch((error) => Promise.reject(withClass(error, path))),
      );
    }
    const isStopping = (): boolean => state() === "stopping" || state() === "stopped";
    return resolvePathHere(path, () =>
      isStopping() ? new MeshStoppedError() : betweenNodes(path),
    );
  }

  return {
    async resolveName(name) {
      const child = parseChildAddress(topology, name);
      if (child !== undefined) return child.node === nodes.name ? child.address : name;
      return homeOfChildPath(topology, name) < 0 ? names.resolveName(name) : resolvePath(name);
    },

    addressOfChild(address, ancestor) {
      const node = nodes.remoteHostOf(ancestor);
      return node === undefined ? address : childAddressOn(node, address);
    },

    async findChild(name) {
      const child = remoteChildNamed(nodes, topology, name);
      if (child === undefined) return names.findChild(name);
      if (nodes.member === undefined) throw new MeshStoppedError();
      return (await nodes.ask(child.node, "child.find", [child.address])) ?? undefined;
    },

    browse(name, query = {}) {
      const child = remoteChildNamed(nodes, topology, name);
      if (child === undefined) return names.browse(name, query);
      return nodes.ask(child.node, "child.browse", [child.address, query]);
    },
  };
}

function betweenNodes(path: string): MeshError {
  return new MeshError(
    "MESH_NODE_SILENT",
    `the sector of ${path} is between nodes; retry when a node runs it`,
  );
}

/** An error loses its class between nodes. */
function withClass(error: MeshError, path: string): MeshError {
  const [, expected] = /: expected (.*)$/s.exec(error.message) ?? [];
  return error.code === "MESH_UNKNOWN_ACTOR" ? new UnknownActorError(path, expected) : error;
}
