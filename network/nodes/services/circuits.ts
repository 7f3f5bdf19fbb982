import type { CircuitStatus, Circuits } from "../../../api/services/circuit-api.ts";
import type { CircuitFailure } from "../../../api/services/circuit-failure.ts";
import { sectorAddress } from "../../../coordination/topology/address.ts";
import type { MeshCircuits } from "../../../supervisors/safeguards/circuits.ts";
import type { Gossip } from "../gateway/gossip.ts";
import type { Args } from "./calls.ts";
import type { NodeClient } from "./node-client.ts";

/**
 * The circuit breakers of all nodes. A sector's breaker is on the node that runs it, and the global breaker is on the
 * orchestrator's node. Their states are gossiped, so that every node blocks traffic to open ones.
 */
export class DistributedCircuits implements Circuits {
  readonly #local: MeshCircuits;
  readonly #gossip: Gossip;
  readonly #nodes: NodeClient;

  constructor(local: MeshCircuits, nodes: NodeClient, gossip: Gossip) {
    this.#local = local;
    this.#gossip = gossip;
    this.#nodes = nodes;
    nodes.handle({
      "circuits.trip": (address, reason) => local.trip(address, reason),
      "circuits.fail": (failure) => local.take(failure),
      "circuits.reset": (address) => local.reset(address),
    });
  }

  /** See `Peers.reportFailure`. If the sector's host is missing or unreachable, the failure is not the agents' fault. */
  forward(sector: number, failure: CircuitFailure): void {
    const host = this.#nodes.remoteHostOf(sectorAddress(sector));
    if (host === undefined || !this.#nodes.joined.status().connected) return;
    this.#nodes.ask(host, "circuits.fail", [failure]).catch(() => {});
  }

  /** Applies the other nodes' breaker states, about once a second. `isLeader`: this node controls the global breaker. */
  tick(isLeader: boolean): void {
    const others = this.#gossip.circuits();
    const open = others.filter(({ level, state }) => level === "sector" && state === "OPEN");
    this.#local.setElsewhere(open.length);
    this.#local.follow(isLeader ? undefined : others.find(({ level }) => level === "global"));
  }

  list(): readonly CircuitStatus[] {
    return [...this.#local.list(), ...this.#gossip.circuits()];
  }

  state(address: string): CircuitStatus {
    const local = this.#local.state(address);
    return this.#gossip.circuits().find(({ target }) => target === local.target) ?? local;
  }

  trip(address: string, reason?: string): Promise<CircuitStatus> {
    return this.#change("circuits.trip", [address, reason]);
  }

  reset(address: string): Promise<CircuitStatus> {
    return this.#change("circuits.reset", [address]);
  }

  /** Changes a breaker on the node that owns it. */
  async #change<C extends "circuits.trip" | "circuits.reset">(
    call: C,
    args: Args<C>,
  ): Promise<CircuitStatus> {
    const host = this.#nodes.remoteHostOf(args[0]);
    const circuit = await this.#nodes.askOwner(host, call, args);
    // Cache the result, so that the caller sees its change before the next gossip.
    if (host !== undefined) this.#gossip.noteCircuit(host, circuit);
    return circuit;
  }
}
