import type { CircuitStatus, Circuits } from "../../../../base/api/services/circuit-api.ts";
import type { CircuitFailure } from "../../../../base/api/services/circuit-failure.ts";
import { sectorAddress } from "../../../../base/coordination/topology/address.ts";
import type { MeshCircuits } from "../../../../supervisors/safeguards/circuits.ts";
import type { Gossip } from "../gateway/gossip.ts";
import type { Args } from "./calls.ts";
import type { NodeClient } from "./node-client.ts";

/** Circuit breakers that exchange failures and states with other nodes. */
export interface DistributedCircuits extends Circuits {
  /**
   * Reports a failure to the node that has the sector's circuit breaker. It is dropped if that node is missing or
   * unreachable, because the failure is then not the agents' fault.
   */
  forward(sector: number, failure: CircuitFailure): void;
  /** Applies the other nodes' breaker states, about once a second. `isLeader`: this node controls the global breaker. */
  tick(isLeader: boolean): void;
}

/**
 * The circuit breakers of all nodes. A sector's breaker is on the node that runs it, and the global breaker is on the
 * orchestrator's node. Their states are gossiped, so that the operations and tasks of every node skip open ones.
 */
export function distributedCircuits(
  local: MeshCircuits,
  nodes: NodeClient,
  gossip: Gossip,
): DistributedCircuits {
  nodes.handle({
    "circuits.trip": (address, reason) => local.trip(address, reason),
    "circuits.fail": (failure) => local.take(failure),
    "circuits.reset": (address) => local.reset(address),
  });

  /** Changes a breaker on the node that owns it. */
  async function change<C extends "circuits.trip" | "circuits.reset">(
    call: C,
    args: Args<C>,
  ): Promise<CircuitStatus> {
    const host = nodes.remoteHostOf(args[0]);
    const circuit = await nodes.askOwner(host, call, args);
    // Cache the result, so that the caller sees its change before the next gossip.
    if (host !== undefined) gossip.noteCircuit(host, circuit);
    return circuit;
  }

  return {
    forward(sector: number, failure: CircuitFailure): void {
      const host = nodes.remoteHostOf(sectorAddress(sector));
      if (host === undefined || !nodes.joined.status().connected) return;
      nodes.ask(host, "circuits.fail", [failure]).catch(() => {});
    },

    tick(isLeader: boolean): void {
      const others = gossip.circuits();
      const open = others.filter(({ level, state }) => level === "sector" && state === "OPEN");
      local.setElsewhere(open.length);
      local.follow(isLeader ? undefined : others.find(({ level }) => level === "global"));
    },

    list(): readonly CircuitStatus[] {
      return [...local.list(), ...gossip.circuits()];
    },

    state(address: string): CircuitStatus {
      const own = local.state(address);
      return gossip.circuits().find(({ target }) => target === own.target) ?? own;
    },

    trip: (address, reason) => change("circuits.trip", [address, reason]),
    reset: (address) => change("circuits.reset", [address]),
  };
}
