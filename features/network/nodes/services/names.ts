import type { AgentNames } from "../../../../base/api/mesh/mesh-services.ts";
import {
  childAddressOn,
  parseChildAddress,
} from "../../../../base/coordination/topology/child-address.ts";
import type { LocalServices } from "./local-services.ts";
import type { NodeClient } from "./node-client.ts";
import { remoteChildNamed } from "./remote-children.ts";

/** Resolves names, and browses states, on any node. Only a child's own node knows its name and its row. */
export function distributedNames({ names, admin }: LocalServices, nodes: NodeClient): AgentNames {
  nodes.handle({
    "child.resolve": (name) => names.resolveName(name),
    "child.find": async (name) => (await names.findChild(name)) ?? null,
    "child.browse": (name, query) => names.browse(name, query),
  });

  return {
    async resolveName(name) {
      const child = remoteChildNamed(nodes, admin.topology, name);
      if (child === undefined)
        return names.resolveName(parseChildAddress(admin.topology, name)?.address ?? name);
      if (child.address !== name) return name;
      return childAddressOn(child.node, await nodes.ask(child.node, "child.resolve", [name]));
    },

    addressOfChild(address, ancestor) {
      const node = nodes.remoteHostOf(ancestor);
      return node === undefined ? address : childAddressOn(node, address);
    },

    async findChild(name) {
      const child = remoteChildNamed(nodes, admin.topology, name);
      if (child === undefined) return names.findChild(name);
      return (await nodes.ask(child.node, "child.find", [child.address])) ?? undefined;
    },

    browse(name, query = {}) {
      const child = remoteChildNamed(nodes, admin.topology, name);
      if (child === undefined) return names.browse(name, query);
      return nodes.ask(child.node, "child.browse", [child.address, query]);
    },
  };
}
