import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Threat, ThreatStatus, Threats } from "../../../../base/api/services/threat-api.ts";
import type { ThreatResponder } from "../../../../supervisors/safeguards/threat-responder.ts";
import { type Gossip, sumCounts } from "../gateway/gossip.ts";
import { nameOf } from "../transport/node-message.ts";
import type { NodeClient } from "./node-client.ts";

/**
 * The threats found on any node. Remote ids are prefixed with the node's name, as in `two/threat-1`. A network user who
 * is suspended on one node is suspended on all.
 */
export function distributedThreats(
  local: ThreatResponder,
  nodes: NodeClient,
  gossip: Gossip,
): Threats {
  nodes.handle({
    "threats.lift": (id, options) => {
      // This threat can be lifted only locally, on the machine where it was found.
      if (local.show(id)?.kind === "orchestrator_compromise")
        throw new MeshError("MESH_NOT_HERE", `${id} can be lifted only at the console of its node`);
      return local.lift(id, options);
    },
  });

  function list(): readonly Threat[] {
    const others = [...gossip.counts].flatMap(([key, { threatList }]) =>
      threatList.map((each) => ({ ...each, id: `${nameOf(key)}/${each.id}` })),
    );
    return [...local.list(), ...others].sort((a, b) => b.detectedMs - a.detectedMs);
  }

  return {
    status() {
      const others = [...gossip.counts.values()].flatMap(({ threats }) => threats ?? []);
      return others.reduce(both, local.status());
    },

    show(id) {
      return local.show(id) ?? list().find((threat) => threat.id === id);
    },

    async lift(id, options) {
      const [node, localId] = id.split("/");
      if (localId === undefined) return local.lift(id, options);
      return nodes.ask(node, "threats.lift", [localId, options]);
    },

    act(act) {
      local.act(act);
      const { who, kind } = act;
      // Reading (`look`) and freezing (`brake`) are always allowed. Another node's suspensions do not apply to a user
      // of this machine, who is not the same person as a user of that name there.
      if (kind === "brake" || kind === "look" || who.local) return;
      for (const [key, { threats }] of gossip.counts)
        if (threats?.suspended.includes(who.name))
          throw new MeshError("MESH_SUSPENDED", `${who.name} is suspended at node ${nameOf(key)}`);
    },
    list,
    nearAlarm: (act) => local.nearAlarm(act),
    sign: (sign) => local.sign(sign),
    enrol: (...args) => local.enrol(...args),
  };
}

function both(one: ThreatStatus, other: ThreatStatus): ThreatStatus {
  return {
    open: one.open + other.open,
    found: sumCounts(one.found, [other.found]),
    weightsLocked: one.weightsLocked || other.weightsLocked,
    held: one.held || other.held,
    suspended: [...new Set([...one.suspended, ...other.suspended])],
  };
}
